package e2e_test

import (
	"cmp"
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

// timed is the result of a timing.
type timed struct {
	timing
	// took has the command's durations in ascending order, and least is the floor's median.
	took  []time.Duration
	least time.Duration
}

// run runs the command and its floor in turns.
func (row timing) run() timed {
	duration := func(run func()) time.Duration {
		start := time.Now()
		run()
		return time.Since(start)
	}
	var ours, floors []time.Duration
	for range *commandRounds {
		floors = append(floors, duration(row.floor))
		ours = append(ours, duration(row.ours))
	}
	slices.Sort(ours)
	slices.Sort(floors)
	return timed{row, ours, floors[len(floors)/2]}
}

func (t timed) median() time.Duration { return t.took[len(t.took)/2] }

// ofTarget returns the median as a fraction of 1.5 times the floor, plus two seconds and the waits.
func (t timed) ofTarget() float64 {
	return t.median().Seconds() / (t.least*3/2 + 2*time.Second + t.waits).Seconds()
}

// String returns the row for benchmarks.md.
func (t timed) String() string {
	return fmt.Sprintf("| %s | %.2f (%.2f to %.2f) | %.2f | %.2f |",
		t.name, t.median().Seconds(), t.took[0].Seconds(), t.took[len(t.took)-1].Seconds(), t.least.Seconds(), t.ofTarget())
}

// measure prints the row.
func (row timing) measure(b *testing.B) {
	b.Helper()
	fmt.Println(row.run())
}

// measureSlowest prints the row that comes closest to its target. With -v, it prints the others too.
func measureSlowest(group string, rows []timing) {
	var all []timed
	for _, row := range rows {
		all = append(all, row.run())
		if testing.Verbose() {
			fmt.Println("  ", all[len(all)-1])
		}
	}
	slowest := slices.MaxFunc(all, func(a, b timed) int { return cmp.Compare(a.ofTarget(), b.ofTarget()) })
	slowest.name = fmt.Sprintf("Slowest of %d %s: %s", len(rows), group, slowest.name)
	fmt.Println(slowest)
}

// BenchmarkCommands times each command beside its floor, on a usual project and on one that is ten times as large.
func BenchmarkCommands(b *testing.B) {
	for _, size := range []int{1, 10} {
		b.Run(fmt.Sprint("size=", size), func(b *testing.B) {
			r := newCommandRig(b, size)
			for _, group := range []struct {
				name string
				run  func()
			}{
				{"queries", r.timeQueries}, {"api", r.timeAPI}, {"ui", r.timeWebUI}, {"streams", r.timeStreams},
				{"releases", r.timeReleases}, {"instances", r.timeInstances}, {"project", r.timeProject},
			} {
				b.Run(group.name, func(b *testing.B) {
					parent := r.t
					defer func() { r.t = parent }()
					r.t = b
					group.run()
					r.reportMemory(b)
				})
			}
		})
	}
	b.Run("data", timeDataCommands)
}
