package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
)

// dayContestants returns each runtime with default settings, and with the thresholds of the example.
func dayContestants(b *testing.B, dir string) (all []*contestant) {
	for _, c := range runtimeApps(b, dir) {
		limited := *c
		limited.name, limited.keys = c.name+"-thresholds", exampleThresholds
		all = append(all, c, &limited)
	}
	for n, c := range all {
		// Concurrent tasks and starts would measure the host instead of the rule.
		c.delay = 12 * n
		c.app = strings.Replace(c.app, "PGHOST:", fmt.Sprintf("TASK_AT: %d, PGHOST:", 10*n), 1)
	}
	return all
}

// runtimesDay takes services through an idle period, a peak, ten minutes of steady load and another idle period.
// While they are idle, each instance fills its CPU for 5 s every minute. It prints each period's results, and plots
// the highest count of every 10 s.
func runtimesDay(b *testing.B) {
	const idle, peak, steady = 0.1, 3, 1.5
	level := func(load float64, seconds int) []float64 { return slices.Repeat([]float64{load}, seconds) }
	for b.Loop() {
		dir := b.TempDir()
		all := dayContestants(b, dir)
		s := contest(b, all, fmt.Sprintf(runtimesDatabase, dbtest.PostgresImage(b), dir))
		begun := time.Now()
		for _, period := range []struct {
			name string
			load []float64
		}{
			{"Idle", level(idle, 125)},
			{"The peak and the first minute of steady load", slices.Concat(level(idle, 1), level(peak, 20), level(steady, 60+all[len(all)-1].delay))},
			{"Steady load", level(steady, 540)},
			{"Idle again", level(idle, 150)},
		} {
			task := filepath.Join(dir, "task")
			if err := os.RemoveAll(task); err != nil {
				b.Fatal(err)
			}
			if strings.HasPrefix(period.name, "Idle") {
				if err := os.WriteFile(task, nil, 0o644); err != nil {
					b.Fatal(err)
				}
			}
			s.play(all, begun, period.load, 1)
			fmt.Printf("\n%s:", period.name)
			standings(b, all)
		}
		s.close()
		for _, c := range all {
			fmt.Printf("%-20s", c.name)
			for counts := range slices.Chunk(c.counts, 10) {
				fmt.Print(strconv.FormatInt(int64(slices.Max(counts)), 16))
			}
			fmt.Println()
		}
	}
}
