package sample

import (
	"fmt"
	"math"
	"path/filepath"
	"testing"
	"time"
)

func TestCachesAreNoMemoryUsage(t *testing.T) {
	for _, l := range layouts {
		f := newFixture(t, l)
		s, now := f.sampler(Options{})
		f.set(1, counters{memory: 63, active: 44, inactive: 3, kernel: 10})
		one(t, s, *now, target(1))
		*now = now.Add(time.Second)
		if got, _ := one(t, s, *now, target(1)); got.MemoryBytes != 6 {
			t.Errorf("%s: got %d bytes, want 6", l.name, got.MemoryBytes)
		}
	}
}

func TestCPUOfAHealthCheck(t *testing.T) {
	// second holds percentages of the limit. visible is set if an added process runs at its end.
	type second struct {
		own, other int
		visible    bool
		want       float64
	}
	for name, seconds := range map[string][]second{
		"an idle worker":             {{0, 60, true, 60}, {1, 99, true, 99}, {0, 80, false, 80}, {1, 0, false, 0}},
		"between two readings":       {{5, 70, false, 70}},
		"a surge":                    {{100, 0, false, 0}},
		"a surge during a check":     {{0, 100, true, 100}, {50, 50, true, 0}},
		"a check during high load":   {{80, 0, false, 0}, {50, 50, true, 20}},
		"children without a wait":    {{1, 90, false, 90}, {1, 90, false, 0}, {1, 90, false, 0}},
		"a command past the timeout": {{0, 90, true, 90}, {0, 90, true, 90}, {0, 90, true, 0}},
	} {
		for _, l := range []layout{layouts[0], layouts[4]} {
			f := newFixture(t, l)
			s, now := f.sampler(Options{})
			checked := target(1)
			checked.CheckTimeout = time.Second
			own, total := 0, 0
			for n, at := range append([]second{{}}, seconds...) {
				own += at.own
				total += at.own + at.other
				f.set(1, counters{cpu: time.Duration(total) * clockTick, quota: 100000})
				f.write("proc/101/stat", "101 (init) S 7 0 0 0 0 0 0 0 0 0 3 3 0 0 20")
				f.write("proc/102/stat", fmt.Sprintf("102 (a) b) S 101 0 0 0 0 0 0 0 0 0 %d 0 %d 0 20", own/2, own-own/2))
				f.write("proc/103/stat", fmt.Sprintf("103 (check) R 7 0 0 0 0 0 0 0 0 0 %d 0 0 0 20", total-own))
				pids := "101\n102\n999\n"
				if at.visible {
					pids += "103\n"
				}
				f.write(filepath.Join("cgroup", fill(l.dirs[0], id(1)), "cgroup.procs"), pids)
				*now = now.Add(time.Second)
				if got, _ := one(t, s, *now, checked); math.Round(100*got.CheckCPU) != at.want {
					t.Errorf("%s, %s, second %d: got %.2f, want %g%%", name, l.name, n, got.CheckCPU, at.want)
				}
			}
		}
	}
}
