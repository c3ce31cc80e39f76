package arrivals

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"time"
)

// Result is a request and its outcome.
type Result struct {
	Request
	Address string
	// Start is the scheduled time, so Duration includes any delay of the generator.
	Start    time.Time
	Duration time.Duration
	// Status is 0 if no response arrived. Err is nil if the response was complete.
	Status int
	Err    error
}

// Harm returns "timeout", "broken", an error status, or "slow" if the response took longer than slow.
// It returns "" if the request was served well.
func (r Result) Harm(slow time.Duration) string {
	switch {
	case errors.Is(r.Err, context.DeadlineExceeded):
		return "timeout"
	case r.Err != nil:
		return "broken"
	case r.Status >= http.StatusBadRequest:
		return strconv.Itoa(r.Status)
	case r.Duration > slow:
		return "slow"
	}
	return ""
}

// Results are sorted by start time.
type Results []Result

// Split separates the requests that completed before a time from the others.
func (all Results) Split(at time.Time) (before, after Results) {
	for _, r := range all {
		if r.Start.Add(r.Duration).Before(at) {
			before = append(before, r)
		} else {
			after = append(after, r)
		}
	}
	return before, after
}

// Hurt returns the requests that have a Harm.
func (all Results) Hurt(slow time.Duration) Results {
	return slices.DeleteFunc(slices.Clone(all), func(r Result) bool { return r.Harm(slow) == "" })
}

// Summary describes the hurt requests in one line. Its times count from the first request.
func (all Results) Summary(slow time.Duration) string {
	hurt := all.Hurt(slow)
	text := fmt.Sprintf("%d of %d requests hurt", len(hurt), len(all))
	if len(hurt) == 0 {
		return text
	}
	kinds := map[string]int{}
	for _, r := range hurt {
		kinds[r.Harm(slow)]++
	}
	offset := func(r Result) float64 { return r.Start.Sub(all[0].Start).Seconds() }
	return fmt.Sprintf("%s from %.1fs to %.1fs: %v", text, offset(hurt[0]), offset(hurt[len(hurt)-1]), kinds)
}
