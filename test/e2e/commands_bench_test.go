package e2e_test

import (
	"cmp"
	"flag"
	"fmt"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/test/internal/timing"
)

var commandRounds = flag.Int("commands.rounds", 3, "the number of times that BenchmarkCommands runs each command and its floor")

// measure prints a row.
func measure(row timing.Row) { fmt.Println(row.Run(*commandRounds)) }

// measureSlowest prints the row that comes closest to its target. With -v, it prints the others too.
func measureSlowest(group string, rows []timing.Row) {
	var all []timing.Result
	for _, row := range rows {
		all = append(all, row.Run(*commandRounds))
		if testing.Verbose() {
			fmt.Println("  ", all[len(all)-1])
		}
	}
	slowest := slices.MaxFunc(all, func(a, b timing.Result) int { return cmp.Compare(a.OfTarget(), b.OfTarget()) })
	slowest.Name = fmt.Sprintf("Slowest of %d %s: %s", len(rows), group, slowest.Name)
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
				{"releases", r.timeReleases}, {"instances", r.timeInstances}, {"trials", r.timeTrials},
				{"changes", r.timeChanges}, {"project", r.timeProject}, {"adoption", r.timeAdoption},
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
