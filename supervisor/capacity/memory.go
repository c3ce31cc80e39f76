package capacity

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"
)

// Memory is how a service uses memory, by the record.
type Memory struct {
	// NotShared: each instance takes the same memory however many there are and however
	// much they have to do, so that more of them free none.
	NotShared bool `json:"not_shared,omitempty"`
	// Use is the mean share of their limit that instances use now.
	Use float64 `json:"use,omitempty"`
	// Leaks are the instances whose memory grows with their age.
	Leaks []Leak `json:"leaks,omitempty"`
}

// WithFootprints adds the footprints of the latest minutes to what the record shows, both by
// service. It changes neither.
func WithFootprints(recorded, latest map[string]Memory) map[string]Memory {
	all := map[string]Memory{}
	maps.Copy(all, recorded)
	for name, m := range latest {
		m.Leaks = recorded[name].Leaks
		all[name] = m
	}
	return all
}

// Leak is an instance whose memory grows with its age, at any load.
type Leak struct {
	// ID and Name are those of the instance.
	ID   string `json:"id"`
	Name string `json:"name"`
	// Use is the share of its limit, PerHour what it grows by in an hour.
	Use     float64 `json:"use"`
	PerHour float64 `json:"per_hour"`
}

// Left is the time until the limit is reached.
func (l Leak) Left() time.Duration {
	return time.Duration(max(0, 1-l.Use) / l.PerHour * float64(time.Hour))
}

const (
	// settledOver is the time that a moment is averaged over before memory is compared:
	// what requests hold is held for a while.
	settledOver = 10 * time.Minute
	// comparedFrom is how many of these are compared at the least.
	comparedFrom = 18
	// varied is how many times as much work an instance must have had at times for its
	// memory to tell anything, and idle the CPU use that is no work.
	varied = 1.3
	idle   = .05
	// same is the part of memory that may differ all the same.
	same = .05
)

// NotShared says whether each instance takes the same memory, however many there are and
// however much they have to do. It is false where the record does not prove it: where
// instances have always had as much to do.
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
	if work(busy) < idle || work(busy) < varied*work(quiet) || busy.Memory > (1+same)*quiet.Memory {
		return false
	}
	few, many := by(func(m Moment) float64 { return m.Instances })
	return many.Instances < varied*few.Instances || many.Memory >= (1-same)*few.Memory
}

// LatestMemory is the mean share of their limit that instances have used lately; 0 where it is
// not known.
func (l Load) LatestMemory() float64 {
	all := l.settled()
	if len(all) == 0 {
		return 0
	}
	return all[len(all)-1].Memory
}

// work is that of one instance.
func work(m Moment) float64 { return m.CPU / m.Instances }

// settled are the means over settledOver of which all is known.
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
	// leakBlocks are the equal parts of an instance's life whose lowest use of memory is
	// compared: what a garbage collector frees now and then does not count.
	leakBlocks = 8
	// leakAge is the shortest life that says anything.
	leakAge = 40 * time.Minute
	// leakGrowth is the share of the limit that must have been added.
	leakGrowth = .1
	// leakFrom is the use from which on it matters. Until then a cache may turn out to fill up.
	leakFrom = .75
	// steadily is the part of a constant growth that the later half must have had: a cache
	// that fills grows ever more slowly.
	steadily = .9
	// atOnce is the part of it that one step may have: a heap that makes room for a peak
	// grows at once, and stays.
	atOnce = .4
	// risen is how far the load may be above its mean. Memory that follows a rising load is
	// none that leaks.
	risen = 1.2
	// unsteady is how far, relative to its mean, the load must have gone up and down for the
	// part of the memory to be known that goes with it.
	unsteady = .05
)

// NearLimit is the share of its limit from which on an instance that leaks is replaced.
const NearLimit = .9

// LeakOf looks whether the memory of an instance grows with its age, at any load. Uses
// are since it serves, in steps of a length: the shares of its limits of CPU and memory.
func LeakOf(step time.Duration, cpu, memory []float64) (l Leak, leaks bool) {
	memory = memory[:min(len(cpu), len(memory))]
	n := len(memory) / leakBlocks
	if time.Duration(len(memory))*step < leakAge || n == 0 {
		return l, false
	}
	// The first part is the start: pools and caches fill.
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
	// Memory that follows a load which has risen is none that leaks.
	if lowest[leakBlocks-1] < leakFrom || !growsSteadily(lowest[1:]) || !growsSteadily(apartFrom(load[1:], lowest[1:])) {
		return l, false
	}
	const last, middle = leakBlocks - 1, leakBlocks / 2
	l.Use = lowest[last]
	l.PerHour = (lowest[last] - lowest[middle]) / (time.Duration((last-middle)*n) * step).Hours()
	return l, true
}

// growsSteadily says whether memory has always grown, neither ever more slowly nor at once.
func growsSteadily(memory []float64) bool {
	last, middle := len(memory)-1, len(memory)/2
	grown, later, largest := memory[last]-memory[0], memory[last]-memory[middle], 0.
	for n := 1; n <= last; n++ {
		if memory[n] <= memory[n-1] {
			return false
		}
		largest = max(largest, memory[n]-memory[n-1])
	}
	return grown >= leakGrowth && later >= steadily*grown*float64(last-middle)/float64(last) && largest <= atOnce*grown
}

// apartFrom is the memory without the part of it that goes up and down with the load, as far
// as the load has risen. Where it did nothing else, all of the growth may be of the load.
func apartFrom(load, memory []float64) []float64 {
	mean := 0.
	for _, x := range load {
		mean += x / float64(len(load))
	}
	if load[len(load)-1] <= risen*mean {
		return memory
	}
	aside, loads := detrended(memory), detrended(load)
	var together, alone float64
	for n := range loads {
		together += aside[n] * loads[n]
		alone += loads[n] * loads[n]
	}
	own := make([]float64, len(memory))
	if math.Sqrt(alone/float64(len(load))) < unsteady*mean {
		return own
	}
	for n := range own {
		own[n] = memory[n] - max(0, together/alone)*(load[n]-mean)
	}
	return own
}

// detrended are figures without their straight line over time.
func detrended(all []float64) []float64 {
	middle, mean := float64(len(all)-1)/2, 0.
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
