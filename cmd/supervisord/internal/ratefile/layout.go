package ratefile

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// kind classifies a cell.
type kind int

const (
	label kind = iota
	number
	moment
)

var (
	numberForm = regexp.MustCompile(`^[-+]?[.,]?\d[\d.,'’ \x{a0}\x{202f}]*([eE][-+]?\d+)?$`)
	momentForm = regexp.MustCompile(`\d:\d\d|^\d{1,4}[-/]\d\d?[-/]\d|^\d\d?\.\d\d?\.\d{2,4}$|^\d\d?[- ][A-Za-z]{3,9}[- ]\d+$|^[A-Za-z]{3,9} \d\d?, \d{4}$`)
)

func kindOf(cell string) kind {
	switch {
	case momentForm.MatchString(cell):
		return moment
	case numberForm.MatchString(cell):
		return number
	}
	return label
}

// layout describes the rows and columns of a file.
type layout struct {
	// header is empty if the file has none. data has the first data rows.
	header row
	data   []row
	// kinds has the kind that most cells of each column have.
	kinds []kind
	// rate is the rate column. time has no column, one column, or a date column
	// and a time-of-day column.
	rate int
	time []int
}

// layoutOf finds the header and the data below any title rows.
func layoutOf(data []byte, comma rune) (layout, error) {
	first, err := sample(data, comma)
	if err != nil {
		return layout{}, err
	}
	l := layout{kinds: columnKinds(first)}
	all := len(slices.DeleteFunc(slices.Clone(l.kinds), func(k kind) bool { return k == label }))
	start := slices.IndexFunc(first, func(r row) bool { return l.matches(r) == all })
	if start < 0 || all == 0 {
		return l, errEmpty
	}
	// A row that matches in part is data with a missing or invalid value.
	for start > 0 && l.matches(first[start-1]) > 0 {
		start--
	}
	if l.data = first[start:]; start > 0 {
		l.header = first[start-1]
	}
	return l, nil
}

// columnKinds returns each column's kind, judged by the rows that contain data. A
// column is text if less than half of these rows have a number or time in it.
func columnKinds(rows []row) []kind {
	rows = slices.DeleteFunc(slices.Clone(rows), func(r row) bool {
		return !slices.ContainsFunc(r.cells, func(cell string) bool { return kindOf(cell) != label })
	})
	widths := map[int]int{}
	width := 0
	for _, r := range rows {
		if widths[len(r.cells)]++; widths[len(r.cells)] >= widths[width] {
			width = len(r.cells)
		}
	}
	kinds := make([]kind, width)
	for column := range kinds {
		var count [moment + 1]int
		for _, r := range rows {
			count[kindOf(r.at(column))]++
		}
		for _, k := range []kind{number, moment} {
			if 2*count[k] >= len(rows) {
				kinds[column] = k
			}
		}
	}
	return kinds
}

// matches counts the numbers and times that a row has in the expected columns.
func (l layout) matches(r row) int {
	n := 0
	for column, k := range l.kinds {
		if k != label && kindOf(r.at(column)) == k {
			n++
		}
	}
	return n
}

var (
	rateName = regexp.MustCompile(`\b([rq]p[smh]|reqs?|requests?|hits)\b`)
	loadName = regexp.MustCompile(`\b(rate|load|count|value|traffic)\b`)
	timeName = regexp.MustCompile(`^(unix |epoch |elapsed |utc )?(t|ts|time|timestamp|date|datetime|epoch|unix|elapsed|offset|ms|secs?|seconds?|mins?|minutes?|hours?|days?)\b`)
	wordGap  = regexp.MustCompile(`([a-z])([A-Z])|_`)
)

// words returns a column name in lowercase, with spaces between its words.
func words(name string) string {
	return strings.TrimSpace(strings.ToLower(wordGap.ReplaceAllString(name, "$1 $2")))
}

// choose selects the time and rate columns.
func (l *layout) choose() error {
	var numeric []int
	for column, k := range l.kinds {
		switch name := words(l.header.at(column)); {
		case k == moment:
			l.time = append(l.time, column)
		case k == number && timeName.MatchString(name) && !rateName.MatchString(name) && l.time == nil && !slices.Contains(l.kinds, moment):
			l.time = []int{column}
		case k == number:
			numeric = append(numeric, column)
		}
	}
	if len(l.time) > 1 && strings.Contains(l.data[0].at(l.time[0]), ":") {
		l.time = l.time[:1]
	}
	candidates := numeric
	for _, pattern := range []*regexp.Regexp{loadName, rateName} {
		if named := slices.DeleteFunc(slices.Clone(numeric), func(c int) bool { return !pattern.MatchString(words(l.header.at(c))) }); len(named) > 0 {
			candidates = named
		}
	}
	if i := slices.IndexFunc(numeric, l.counts); l.time == nil && len(numeric) > 1 && i >= 0 && !slices.Equal(candidates, numeric[i:i+1]) {
		l.time = []int{numeric[i]}
		candidates = slices.DeleteFunc(slices.Clone(candidates), func(c int) bool { return c == l.time[0] })
	}
	switch {
	case len(candidates) == 1:
		l.rate = candidates[0]
		return nil
	case len(candidates) == 0:
		return fmt.Errorf("line %d: no column has numbers of requests", l.data[0].line)
	case len(l.header.cells) < 2 && len(l.kinds) == 2:
		return fmt.Errorf(`line %d: %q and %q can be two columns or the parts of one number: add the header "time,requests_per_second" or "requests_per_second"`,
			l.data[0].line, l.data[0].at(0), l.data[0].at(1))
	}
	return fmt.Errorf("line %d: %d columns can be the load: name only one of them requests_per_second in a header, or remove the others",
		cmp.Or(l.header.line, l.data[0].line), len(candidates))
}

// counts reports whether a column looks like a clock: it has at least three
// values, they only rise or only fall, and nearly all steps are the same.
func (l layout) counts(column int) bool {
	steps := map[float64]int{}
	most := 0.0
	for i, r := range l.data[1:] {
		before, ok1 := parseNumber(l.data[i].at(column), '.')
		now, ok2 := parseNumber(r.at(column), '.')
		if !ok1 || !ok2 {
			continue
		}
		step := now - before
		if step == 0 || step*most < 0 {
			return false
		}
		if steps[step]++; steps[step] > steps[most] {
			most = step
		}
	}
	return steps[most] >= 2 && 3*steps[most] >= 2*(len(l.data)-1)
}
