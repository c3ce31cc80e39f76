package capacity

import (
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"
)

// heap returns an instance's memory usage as a fraction of its limit at each
// second, given its CPU usage as work.
type heap func(second int, work float64) float64

// heaps returns named memory patterns: real leaks, and patterns that only
// resemble leaks.
func heaps(r *rand.Rand) map[string]struct {
	leaks bool
	heap
} {
	base, noise := .2+.3*r.Float64(), func() float64 { return .003 * r.NormFloat64() }
	var sawtooth, committed, filled, served, peak float64
	limit := .6 + .3*r.Float64()
	committed = base
	return map[string]struct {
		leaks bool
		heap
	}{
		"the same all the time": {false, func(int, float64) float64 { return base + noise() }},
		"follows the load":      {false, func(_ int, work float64) float64 { return base + .4*work + noise() }},
		"a garbage collector that frees every few minutes": {false, func(_ int, work float64) float64 {
			if sawtooth += (.0002 + .002*work) * r.Float64(); sawtooth > .4 {
				sawtooth = 0
			}
			return base + sawtooth
		}},
		"a heap that grows with its peaks and stays": {false, func(_ int, work float64) float64 {
			peak = max(peak, base+.5*work)
			committed = max(committed, min(limit, .1*math.Ceil(10*peak)))
			return committed + noise()
		}},
		"a cache that fills within an hour": {false, func(int, float64) float64 {
			filled += (limit - base - filled) / 1200
			return base + filled + noise()
		}},
		"a cache that fills with requests": {false, func(_ int, work float64) float64 {
			filled += (limit - base - filled) * work / 2000
			return base + filled + noise()
		}},
		"a leak with time": {true, func(second int, work float64) float64 {
			return min(1, base+.05*work+float64(second)/3600*.08+noise())
		}},
		"a leak with requests under a garbage collector": {true, func(_ int, work float64) float64 {
			served += work
			if sawtooth += .002 * work; sawtooth > .1 {
				sawtooth = 0
			}
			return min(1, base+sawtooth+served*.00004)
		}},
	}
}

// loads returns named CPU usage patterns for an instance over half a day.
// SUPERVISORD_TRACES names a directory of recorded request rates in CSV files
// with the columns timestamp_seconds,requests_per_second. Each one-hour trace
// is stretched and repeated.
func loads(t *testing.T, r *rand.Rand) map[string][]float64 {
	const half = 12 * 3600
	fill := func(f func(second int) float64) []float64 {
		out := make([]float64, half)
		for n := range out {
			out[n] = min(1, max(.01, f(n)*(1+.1*r.NormFloat64())))
		}
		return out
	}
	all := map[string][]float64{
		"steady": fill(func(int) float64 { return .5 }),
		"a day":  fill(func(n int) float64 { return .4 - .3*math.Cos(2*math.Pi*float64(n)/half) }),
		"peaks": fill(func(n int) float64 {
			if n%5400 < 600 {
				return .8
			}
			return .3
		}),
	}
	files, err := filepath.Glob(filepath.Join(os.Getenv("SUPERVISORD_TRACES"), "*.csv"))
	if err != nil || os.Getenv("SUPERVISORD_TRACES") == "" {
		return all
	}
	for _, file := range files {
		rates, most := readRates(t, file)
		all[filepath.Base(file)+" stretched"] = fill(func(n int) float64 { return .8 * rates[n*len(rates)/half] / most })
		all[filepath.Base(file)+" repeated"] = fill(func(n int) float64 { return .8 * rates[n%len(rates)] / most })
	}
	return all
}

func readRates(t *testing.T, file string) (rates []float64, most float64) {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for lines := csv.NewReader(f); ; {
		line, err := lines.Read()
		if errors.Is(err, io.EOF) {
			return rates, most
		}
		if err != nil {
			t.Fatal(err)
		}
		if rate, err := strconv.ParseFloat(line[1], 64); err == nil {
			rates, most = append(rates, rate), max(most, rate)
		}
	}
}

// perMinute returns per-minute means, as the daemon records them.
func perMinute(all []float64) []float64 {
	out := make([]float64, len(all)/60)
	for n := range out {
		for _, x := range all[60*n : 60*n+60] {
			out[n] += x / 60
		}
	}
	return out
}

// Each instance is checked every ten minutes of its life, as in the daemon. A
// leak must be detected before the limit is reached.
func TestMemoryLeakDetection(t *testing.T) {
	const seeds = 5
	looks, alarms, harmful, lives, known := 0, 0, 0, 0, 0
	for seed := range uint64(seeds) {
		all := loads(t, rand.New(rand.NewPCG(seed, 1)))
		for _, load := range slices.Sorted(maps.Keys(all)) {
			work := all[load]
			for _, kind := range slices.Sorted(maps.Keys(heaps(rand.New(rand.NewPCG(seed, 2))))) {
				h := heaps(rand.New(rand.NewPCG(seed, 2)))[kind]
				memory := make([]float64, len(work))
				for n := range work {
					memory[n] = h.heap(n, work[n])
				}
				cpu, use := perMinute(work), perMinute(memory)
				found := ""
				for minutes := 10; minutes <= len(use) && (minutes == 10 || use[minutes-2] < .97); minutes += 10 {
					looks++
					l, leaks := LeakOf(time.Minute, cpu[:minutes], use[:minutes])
					if !leaks {
						continue
					}
					if found = fmt.Sprintf("after %d minutes at %.2f, %.3f an hour", minutes, l.Use, l.PerHour); h.leaks {
						break
					}
					alarms++
					if l.Use >= NearLimit {
						harmful++
					}
				}
				if h.leaks {
					if lives++; found != "" {
						known++
					}
				}
				if h.leaks == (found == "") {
					t.Logf("seed %d, %s, %s: %q", seed, load, kind, found)
				}
			}
		}
	}
	t.Logf("%d of %d leaks are known in time; %d false alarms in %d looks, %d near the limit", known, lives, alarms, looks, harmful)
	if harmful > 0 || float64(alarms) > .0005*float64(looks) || float64(known) < .85*float64(lives) {
		t.Error("that is too few leaks, or too many false alarms")
	}
}

func TestMemoryThatInstancesDoNotShare(t *testing.T) {
	for _, tc := range []struct {
		name string
		// memory returns an instance's memory usage for a service load and
		// instance count.
		memory func(load, count float64) float64
		// steady is set if the work per instance is constant.
		steady bool
		want   bool
	}{
		{"each takes the same", func(float64, float64) float64 { return .85 }, false, true},
		{"each takes nearly the same", func(load, n float64) float64 { return .8 + .05*load/n }, false, true},
		{"what requests hold", func(load, n float64) float64 { return .3 + .6*load/n }, false, false},
		{"sessions that are spread over all", func(_, n float64) float64 { return 2 / n }, false, false},
		{"not proven", func(float64, float64) float64 { return .85 }, true, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			l := Load{Step: time.Minute}
			for n := range 24 * 60 {
				load := 5 - 3*math.Cos(2*math.Pi*float64(n)/1440)
				count := math.Max(6, math.Ceil(load/.65))
				if tc.steady {
					count = load / .6
				}
				l.Moments = append(l.Moments, Moment{CPU: load, Memory: tc.memory(load, count), Instances: count})
			}
			if got := l.NotShared(); got != tc.want {
				t.Errorf("not shared: %t", got)
			}
			l.Moments = l.Moments[:100]
			if l.NotShared() {
				t.Error("100 minutes are taken for a proof")
			}
		})
	}
}
