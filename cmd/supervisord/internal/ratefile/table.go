package ratefile

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strings"
)

const (
	// sampleRows is the number of rows that determine the layout.
	sampleRows = 200
	// maxLine is the maximum length of a line in bytes.
	maxLine = 16 << 10
)

// table has the columns of a file that matter. times is nil if the file has no
// time column.
type table struct {
	comma              rune
	timeName, rateName string
	times, rates       []cell
}

type cell struct {
	line int
	text string
}

func (c cell) unexpected(want string) error {
	return fmt.Errorf("line %d: %.60q: expected %s", c.line, c.text, want)
}

// row is a line without its trailing empty cells.
type row struct {
	line  int
	cells []string
}

func (r row) at(column int) string {
	if column < len(r.cells) {
		return r.cells[column]
	}
	return ""
}

// rows yields the rows that are not empty, comments or Markdown fences.
func rows(data []byte, comma rune) iter.Seq2[row, error] {
	return func(yield func(row, error) bool) {
		n := 0
		for line := range bytes.Lines(data) {
			n++
			if len(line) > maxLine {
				yield(row{}, fmt.Errorf("line %d exceeds the length limit of 16 KiB", n))
				return
			}
			cells, err := split(string(line), comma)
			if err != nil {
				yield(row{}, fmt.Errorf("line %d: %w", n, err))
				return
			}
			if len(cells) > 0 && !yield(row{n, cells}, nil) {
				return
			}
		}
	}
}

func split(line string, comma rune) (cells []string, err error) {
	switch {
	case strings.HasPrefix(line, "# ") || strings.HasPrefix(line, "```"):
	case comma == wholeLine:
		cells = []string{line}
	case comma == ' ':
		cells = strings.Fields(line)
	case !strings.Contains(line, `"`):
		cells = strings.Split(line, string(comma))
	default:
		r := csv.NewReader(strings.NewReader(strings.TrimSpace(line)))
		r.Comma = comma
		r.LazyQuotes = true
		r.TrimLeadingSpace = comma != '\t'
		if cells, err = r.Read(); err != nil && !errors.Is(err, io.EOF) {
			return nil, err
		}
	}
	for i := range cells {
		cells[i] = strings.TrimSpace(cells[i])
	}
	for len(cells) > 0 && cells[len(cells)-1] == "" {
		cells = cells[:len(cells)-1]
	}
	return cells, nil
}

// sample returns the first rows.
func sample(data []byte, comma rune) (first []row, err error) {
	for r, err := range rows(data, comma) {
		if err != nil {
			return nil, err
		}
		if first = append(first, r); len(first) == sampleRows {
			break
		}
	}
	return first, nil
}

const (
	// oneColumn is the delimiter of a file that has a single column.
	oneColumn = '\t'
	// wholeLine is the delimiter that leaves lines as they are.
	wholeLine = '\n'
)

// delimiter returns the first candidate that most rows contain. A comma comes
// late because it also occurs in numbers.
func delimiter(data []byte) (rune, error) {
	lines, err := sample(data, wholeLine)
	if err != nil {
		return 0, err
	}
	for _, comma := range "\t;|, " {
		n := 0
		for _, r := range lines {
			if strings.ContainsRune(r.cells[0], comma) {
				n++
			}
		}
		if 2*n > len(lines) {
			return comma, nil
		}
	}
	return oneColumn, nil
}

var summaryName = regexp.MustCompile(`(?i)^(total|sum|average|mean)s?:?$`)

// readTable finds the layout of a file and returns its time and rate columns.
func readTable(data []byte) (table, error) {
	comma, err := delimiter(data)
	if err != nil {
		return table{}, err
	}
	l, err := layoutOf(data, comma)
	if err == nil && comma == ',' && len(l.header.cells) == 1 && len(l.kinds) == 2 && rateName.MatchString(words(l.header.cells[0])) {
		// The header has one column, so the commas are part of the numbers.
		comma = oneColumn
		l, err = layoutOf(data, comma)
	}
	if err == nil {
		err = l.choose()
	}
	if err != nil {
		return table{}, err
	}
	return l.extract(data, comma)
}

func (l layout) extract(data []byte, comma rune) (table, error) {
	t := table{comma: comma, rateName: l.header.at(l.rate)}
	if len(l.time) > 0 {
		t.timeName = l.header.at(l.time[0])
	}
	for r, err := range rows(data, comma) {
		switch {
		case err != nil:
			return t, err
		case r.line < l.data[0].line || slices.Equal(r.cells, l.header.cells) || (summaryName.MatchString(r.cells[0]) && l.kinds[0] != label):
			continue
		case len(r.cells) > max(len(l.kinds), len(l.header.cells)) || (len(l.header.cells) > 1 && len(r.cells) > len(l.header.cells)):
			return t, fmt.Errorf("line %d has more values than the file has columns: write decimals with a point, and no thousands separators", r.line)
		case len(t.rates) > maxSeconds:
			return t, errTooLong
		}
		t.rates = append(t.rates, cell{r.line, r.at(l.rate)})
		if len(l.time) > 0 {
			at := r.at(l.time[0])
			if len(l.time) > 1 {
				at += " " + r.at(l.time[1])
			}
			t.times = append(t.times, cell{r.line, at})
		}
	}
	return t, nil
}
