package capacity

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"
)

// Memory describes a service's recorded memory behavior.
type Memory struct {
	// NotShared reports whether memory per instance is independent of the
	// instance count and the load, so that scaling out does not reduce it.
	NotShared bool `json:"not_shared,omitempty"`
	// Use is the instances' current mean usage as a fraction of their limit.
	Use float64 `json:"use,omitempty"`
	// Leaks lists the instances whose memory grows with their age.
	Leaks []Leak `json:"leaks,omitempty"`
}

// WithFootprints merges the memory footprints of the last few minutes into the
// recorded data. Both maps are keyed by service, and neither is modified.
func WithFootprints(recorded, latest map[string]Memory) map[string]Memory {
	all := map[string]Memory{}
	maps.Copy(all, recorded)
	for name, m := range latest {
		m.Leaks = recorded[name].Leaks
		all[name] = m
	}
	return all
}

// Leak describes an instance whose memory grows with its age, regardless of
// load.
type Leak struct {
	// ID and Name identify the instance.
	ID   string `json:"id"`
	Name string `json:"name"`
	// Use is the fraction of the memory limit in use, and PerHour is its growth
	// per hour.
	Use     float64 `json:"use"`
	PerHour float64 `json:"per_hour"`
}

// Left returns the time until the limit is reached.
func (l Leak) Left() time.Duration {
	return time.Duration(max(0, 1-l.Use) / l.PerHour * float64(time.Hour))
}

const (
	// settledOver is the window over which samples are averaged before memory
	// is compared, because memory used by requests is not freed immediately.
	settledOver = 10 * time.Minute
	// comparedFrom is the minimum number of windows to compare.
	comparedFrom = 18
	// varied is the factor by which the work per instance must have varied for
	// a memory comparison to be meaningful. idle is the CPU usage that counts
	// as no work.
	varied = 1.3
	idle   = .05
	// memoryTolerance is the relative difference within which memory counts as unchanged.
	memoryTolerance = .05
)

// NotShared reports whether memory per instance is independent of the instance
// count and the load. It returns false if the data is inconclusive because the
// work per instance never varied.
func (l Load) NotShared() bool {
	all := l.settled()
	if len(all) < comparedFrom {
		return false
	}
	third := len(all) / 3
	by := func(figure func(Moment) float64) (low, high Moment) {
		slices.SortFunc(all, func(a, b Moment) int { return cmp.Compare(figure(a), figure(b)) })
		return meanOf(all[:third]), meanOf(all[len(all)-third:])
	}
	quiet, busy := by(work)
	if work(busy) < idle || work(busy) < varied*work(quiet) || busy.Memory > (1+memoryTolerance)*quiet.Memory {
		return false
	}
	few, many := by(func(m Moment) float64 { return m.Instances })
	return many.Instances < varied*few.Instances || many.Memory >= (1-memoryTolerance)*few.Memory
}

// LatestMemory returns the instances' recent mean memory usage as a fraction of
// their limit, or 0 if it is unknown.
func (l Load) LatestMemory() float64 {
	all := l.settled()
	if len(all) == 0 {
		return 0
	}
	return all[len(all)-1].Memory
}

// work returns the CPU work per instance.
func work(m Moment) float64 { return m.CPU / m.Instances }

// settled returns the mean of each settledOver window that has complete data.
func (l Load) settled() []Moment {
	n := max(1, int(settledOver/max(l.Step, time.Second)))
	var out []Moment
	for begin := 0; begin+n <= len(l.Moments); begin += n {
		if m := meanOf(l.Moments[begin : begin+n]); m.CPU >= 0 && m.Memory > 0 && m.Instances > 0 {
			out = append(out, m)
		}
	}
	return out
}

func meanOf(all []Moment) (mean Moment) {
	n := float64(len(all))
	for _, m := range all {
		mean.CPU += m.CPU / n
		mean.Memory += m.Memory / n
		mean.Instances += m.Instances / n
	}
	return mean
}

const (
	// leakBlocks is the number of equal blocks into which an instance's life is
	// divided. Comparing each block's minimum memory usage ignores what a
	// garbage collector frees periodically.
	leakBlocks = 8
	// leakAge is the minimum instance age for leak detection.
	leakAge = 16 * time.Minute
	// Until the age collectedBy, a growth of up to mostGarbage of the limit may still await its first collection.
	collectedBy = 40 * time.Minute
	mostGarbage = .5
	// leakGrowth is the minimum growth, as a fraction of the limit.
	leakGrowth = .1
	// leakFrom is the minimum usage at which a leak is reported. Below it, the
	// growth may be a cache filling up.
	leakFrom = .75
	// minLateGrowth is the minimum growth in the second half, as a fraction of
	// linear growth. A filling cache grows more and more slowly.
	minLateGrowth = .9
	// maxBlockGrowth is the maximum fraction of the growth in a single block. A heap
	// that expands for a peak grows in one jump and then stays flat.
	maxBlockGrowth = .4
	// maxLoadRise is the maximum ratio of the latest load to the mean load. Memory
	// that follows a rising load is not a leak.
	maxLoadRise = 1.2
	// minLoadFluctuation is the minimum load fluctuation, relative to the mean, needed to
	// estimate the load-dependent part of the memory.
	minLoadFluctuation = .05
)

// NearLimit is the fraction of its memory limit at which a leaking instance is
// replaced.
const NearLimit = .9

// LeakOf reports whether an instance's memory grows with its age, regardless of
// load. The cpu and memory slices hold the usage at each step since the
// instance began serving, as fractions of its limits.
func LeakOf(step time.Duration, cpu, memory []float64) (l Leak, leaks bool) {
	memory = memory[:min(len(cpu), len(memory))]
	n := len(memory) / leakBlocks
	if time.Duration(len(memory))*step < leakAge || n == 0 {
		return l, false
	}
	// The first block is ignored: pools and caches fill during startup.
	var lowest, load [leakBlocks]float64
	from := len(memory) - n*leakBlocks
	for b := range leakBlocks {
		lowest[b] = math.Inf(1)
		for i := from + b*n; i < from+(b+1)*n; i++ {
			if !math.IsNaN(memory[i]) && !math.IsNaN(cpu[i]) {
				lowest[b] = min(lowest[b], memory[i])
				load[b] += cpu[i] / float64(n)
			}
		}
		if math.IsInf(lowest[b], 1) {
			return l, false
		}
	}
	// Memory that follows a rising load is not a leak.
	if !growsSteadily(lowest[1:]) || !growsSteadily(withoutLoadEffect(load[1:], lowest[1:])) {
		return l, false
	}
	const last, middle = leakBlocks - 1, leakBlocks / 2
	l.PerHour = (lowest[last] - lowest[middle]) / (time.Duration((last-middle)*n) * step).Hours()
	// The lowest value of a block is as old as the block, so add what has leaked since each value.
	l.Use = 1
	for i, use := range memory[len(memory)-n:] {
		if !math.IsNaN(use) {
			l.Use = min(l.Use, use+l.PerHour*(time.Duration(n-i)*step).Hours())
		}
	}
	young := time.Duration(len(memory))*step < collectedBy
	mayBeGarbage := young && l.Use-lowest[0] < mostGarbage && l.Use < NearLimit
	if l.Use < leakFrom || mayBeGarbage {
		return Leak{}, false
	}
	return l, true
}

// growsSteadily reports whether memory grew at every step, without leveling off
// or jumping.
func growsSteadily(memory []float64) bool {
	last := len(memory) - 1
	middle := len(memory) / 2
	grown := memory[last] - memory[0]
	later := memory[last] - memory[middle]
	largest := 0.
	for n := 1; n <= last; n++ {
		if memory[n] <= memory[n-1] {
			return false
		}
		largest = max(largest, memory[n]-memory[n-1])
	}
	return grown >= leakGrowth && later >= minLateGrowth*grown*float64(last-middle)/float64(last) && largest <= maxBlockGrowth*grown
}

// withoutLoadEffect returns memory minus the part that correlates with load, if the
// load has risen. If the load only rose and never fluctuated, all growth is
// attributed to the load.
func withoutLoadEffect(load, memory []float64) []float64 {
	mean := 0.
	for _, x := range load {
		mean += x / float64(len(load))
	}
	if load[len(load)-1] <= maxLoadRise*mean {
		return memory
	}
	aside := detrended(memory)
	loads := detrended(load)
	var together, alone float64
	for n := range loads {
		together += aside[n] * loads[n]
		alone += loads[n] * loads[n]
	}
	own := make([]float64, len(memory))
	if math.Sqrt(alone/float64(len(load))) < minLoadFluctuation*mean {
		return own
	}
	for n := range own {
		own[n] = memory[n] - max(0, together/alone)*(load[n]-mean)
	}
	return own
}

// detrended returns the values with their linear trend removed.
func detrended(all []float64) []float64 {
	middle := float64(len(all)-1) / 2
	mean := 0.
	for _, x := range all {
		mean += x / float64(len(all))
	}
	var rise, square float64
	for n, x := range all {
		at := float64(n) - middle
		rise += at * (x - mean)
		square += at * at
	}
	out := make([]float64, len(all))
	for n, x := range all {
		out[n] = x - mean - rise/square*(float64(n)-middle)
	}
	return out
}
