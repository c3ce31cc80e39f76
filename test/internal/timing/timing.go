// Package timing times commands beside their floors, for the tables of benchmarks.md.
package timing

import (
	"fmt"
	"slices"
	"time"
)

// Row is a command and its floor.
type Row struct {
	Name string
	// Ours runs the command. Floor does the least that the same job needs, with other tools.
	Ours, Floor func()
	// Before runs ahead of each of those, and is not timed. It may be nil.
	Before func()
	// Waits is the time that the settings ask the command to wait.
	Waits time.Duration
}

// Result has the times of a Row.
type Result struct {
	Row
	// took has the command's durations in ascending order, and least is the floor's median.
	took  []time.Duration
	least time.Duration
}

// Run runs the command and its floor in turns.
func (row Row) Run(rounds int) Result {
	duration := func(run func()) time.Duration {
		if row.Before != nil {
			row.Before()
		}
		start := time.Now()
		run()
		return time.Since(start)
	}
	var ours, floors []time.Duration
	for range rounds {
		floors = append(floors, duration(row.Floor))
		ours = append(ours, duration(row.Ours))
	}
	slices.Sort(ours)
	slices.Sort(floors)
	return Result{row, ours, floors[len(floors)/2]}
}

func (r Result) median() time.Duration { return r.took[len(r.took)/2] }

// OfTarget returns the median as a fraction of 1.5 times the floor, plus two seconds and the waits.
func (r Result) OfTarget() float64 {
	return r.median().Seconds() / (r.least*3/2 + 2*time.Second + r.Waits).Seconds()
}

// String returns the row for benchmarks.md.
func (r Result) String() string {
	return fmt.Sprintf("| %s | %.2f (%.2f to %.2f), %.2f, %.2f |",
		r.Name, r.median().Seconds(), r.took[0].Seconds(), r.took[len(r.took)-1].Seconds(), r.least.Seconds(), r.OfTarget())
}
