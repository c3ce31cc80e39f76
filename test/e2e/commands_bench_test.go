package e2e_test

import (
	"flag"
	"fmt"
	"slices"
	"testing"
	"time"
)

var commandRounds = flag.Int("commands.rounds", 3, "the number of times that BenchmarkCommands runs each command and its floor")

// timing is one row of BenchmarkCommands.
type timing struct {
	name string
	// ours runs the command. floor does the least that the same job needs, with other tools.
	ours, floor func()
	// waits is the time that the settings ask the command to wait.
	waits time.Duration
}

// measure runs the command and its floor in turns, and prints the row for benchmarks.md. The target is 1.5 times the
// floor, plus two seconds and the waits.
func (row timing) measure(b *testing.B) {
	b.Helper()
	timed := func(run func()) time.Duration {
		start := time.Now()
		run()
		return time.Since(start)
	}
	var ours, floors []time.Duration
	for range *commandRounds {
		floors = append(floors, timed(row.floor))
		ours = append(ours, timed(row.ours))
	}
	slices.Sort(ours)
	slices.Sort(floors)
	median, floor := ours[len(ours)/2], floors[len(floors)/2]
	target := floor*3/2 + 2*time.Second + row.waits
	fmt.Printf("| %s | %.2f (%.2f to %.2f) | %.2f | %.2f |\n",
		row.name, median.Seconds(), ours[0].Seconds(), ours[len(ours)-1].Seconds(), floor.Seconds(), median.Seconds()/target.Seconds())
}
