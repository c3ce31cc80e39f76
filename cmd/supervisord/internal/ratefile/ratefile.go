// Package ratefile reads request rates from a CSV file, as written by scripts,
// spreadsheets and monitoring tools. It rejects a file that has more than one
// plausible meaning.
package ratefile

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
)

const (
	// maxSize is the maximum size of a file in bytes.
	maxSize = 64 << 20
	// maxSeconds is the maximum time that a file covers.
	maxSeconds = 7 * 24 * 3600
)

var (
	errTooLong = errors.New("the file covers more than a week")
	errEmpty   = errors.New("the file contains no values")
)

// Rates is the content of a file.
type Rates struct {
	// PerSecond has the request rate of each second, oldest first.
	PerSecond []float64
	// Missing is the total duration of empty values and of gaps between rows. A
	// gap has the last rate before it or, at the start, the first rate.
	Missing time.Duration
}

// Read reads a file with a column of request rates and an optional time column.
// Without a time column, each row is one second.
func Read(r io.Reader) (Rates, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxSize+1))
	if err != nil {
		return Rates{}, err
	}
	if len(data) > maxSize {
		return Rates{}, errors.New("the file exceeds the size limit of 64 MiB")
	}
	if data = text.Decode(data); slices.Contains(data, 0) {
		return Rates{}, errors.New("the file is not text: save it as CSV in UTF-8")
	}
	t, err := readTable(text.EndLines(data))
	if err != nil {
		return Rates{}, err
	}
	rates, err := numbers(t.rates, t.comma, "requests per second")
	if err != nil {
		return Rates{}, err
	}
	per := period(t.rateName)
	if t.times == nil {
		return untimed(t, rates, per)
	}
	times, err := seconds(t.times, t.timeName, t.comma)
	if err != nil {
		return Rates{}, err
	}
	var points []point
	for i, rate := range rates {
		points = append(points, point{t.rates[i].line, times[i], rate / cmp.Or(per, 1)})
	}
	step, err := order(points)
	if err != nil {
		return Rates{}, err
	}
	if per == 0 && step > 1.5 && countName.MatchString(t.rateName) {
		return Rates{}, fmt.Errorf("rows are %s apart, so %q can be a total or a rate: name the column requests_per_second, requests_per_minute or requests_per_hour",
			duration(step), t.rateName)
	}
	return resample(points, step)
}

// untimed returns the rates of a file that has no time column.
func untimed(t table, rates []float64, per float64) (Rates, error) {
	if per > 1 {
		return Rates{}, fmt.Errorf("the time between the rows of %q is unknown: add a time column", t.rateName)
	}
	if i := slices.IndexFunc(rates, math.IsNaN); i >= 0 {
		return Rates{}, t.rates[i].unexpected("requests per second")
	}
	return Rates{PerSecond: rates}, nil
}

var (
	countName  = regexp.MustCompile(`(?i)req|count|hits|total|views`)
	periodName = regexp.MustCompile(`(?i)(?:per|/)[ _-]?(\d*)[ _-]?([smhd])|\b[rq]p([smh])\b|(rate)`)
)

// period returns the seconds that a column's values refer to, or 0 if its name
// does not specify them.
func period(name string) float64 {
	m := periodName.FindStringSubmatch(words(name))
	if m == nil {
		return 0
	}
	n, _ := parseNumber(cmp.Or(m[1], "1"), '.')
	return n * map[string]float64{"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400}[m[2]+m[3]]
}

// point is a row with its time in seconds.
type point struct {
	line     int
	at, rate float64
}

// order sorts points by time and returns the median time between them.
func order(points []point) (step float64, err error) {
	if len(points) == 0 {
		return 0, errEmpty
	}
	slices.SortStableFunc(points, func(a, b point) int { return cmp.Compare(a.at, b.at) })
	var steps []float64
	for i, p := range points[1:] {
		if p.at == points[i].at {
			return 0, fmt.Errorf("lines %d and %d have the same time: expected one row for each time, with the total of all instances", points[i].line, p.line)
		}
		steps = append(steps, p.at-points[i].at)
	}
	if len(steps) == 0 {
		return 1, nil
	}
	slices.Sort(steps)
	if step = steps[(len(steps)-1)/2]; step < 0.9 {
		return 0, errors.New("rows are less than a second apart: expected at most one row per second, with times in seconds or formatted as dates, not as a spreadsheet's day numbers")
	}
	return step, nil
}

// resample returns one rate per second. A row lasts until the next row, and the
// last row lasts one step.
func resample(points []point, step float64) (Rates, error) {
	var out Rates
	known := slices.IndexFunc(points, func(p point) bool { return !math.IsNaN(p.rate) })
	if known < 0 {
		return out, errEmpty
	}
	for i, p := range points {
		end := p.at + step
		if i+1 < len(points) {
			end = points[i+1].at
		}
		until := math.Round(end - points[0].at)
		if until > maxSeconds+step || step > maxSeconds {
			return Rates{}, errTooLong
		}
		if math.IsNaN(p.rate) {
			out.Missing += duration(end - p.at)
		} else if known = i; end-p.at > 1.5*step {
			out.Missing += duration(end - p.at - step)
		}
		for len(out.PerSecond) < min(int(until), maxSeconds) {
			out.PerSecond = append(out.PerSecond, points[known].rate)
		}
	}
	return out, nil
}

func duration(seconds float64) time.Duration { return time.Duration(math.Round(seconds)) * time.Second }
