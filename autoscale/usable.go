package autoscale

import (
	"math"
	"slices"
	"time"
)

const (
	// soonFull is the time over which a steep pile of requests proves that instances are
	// full, slowlyFull over which a slow one does, or a steady use of one core.
	soonFull   = 3 * time.Second
	slowlyFull = 15 * time.Second
	// flat is how far from its mean the use of CPU may be at a plateau, as a part of it.
	flat = 0.25
	// piling is the least part of the requests that stays unanswered.
	piling = 0.05
	// ofThread is how far below one core the use of a full thread may be measured. Half of
	// that is left for readings above it: a thread cannot use more.
	ofThread = 0.1
)

// UsableCores is how many cores an instance can use, learned from the newest recorded
// frames of a service; 0 where nothing says that it is less than its limit or its host
// allows. Before is what was learned from earlier frames.
//
// An application with one thread is full at one core of eight. Then its use of CPU stays
// where it is while requests pile up. Where requests are not measured, a steady use of one
// core is taken for that.
func UsableCores(before float64, p Policy, frames []Frame) float64 {
	if len(frames) == 0 {
		return before
	}
	usable, _ := historyUntil(frames[len(frames)-1].At, frames, p.resolved()).usable(before, p.windows())
	return usable
}

// usable is UsableCores for the frames of a span. The most is what instances have used in
// it at any time.
func (h history) usable(before float64, span time.Duration) (usable, most float64) {
	if cpus := h.newest().CPUs; cpus > 0 && cpus <= 1+ofThread {
		// Any application can use one core.
		return 0, 0
	}
	usable = before
	frames, one := h.last(span), thread{}
	short, long := max(2, int(soonFull/h.every)), int(slowlyFull/h.every)
	for n := range frames {
		if n > 0 {
			now := (frames[n-1].cores() + frames[n].cores()) / 2
			if most = max(most, now); now > (1+flat)*usable {
				usable = 0
			}
		}
		if one.full(&frames[n]) {
			usable = 1
		}
		for _, back := range [2]int{long, short} {
			if n < back || !piled(&frames[n-back], &frames[n]) {
				continue
			}
			if cores, ok := plateau(frames[n-back : n+1]); ok && cores >= (1-flat)*most {
				usable = cores
			}
		}
	}
	return usable, most
}

// piled says whether more requests wait at a frame than at one before, by more than their
// number varies by itself.
func piled(before, now *Frame) bool {
	more := now.Use[InFlight] - before.Use[InFlight]
	return more > 5*math.Sqrt(1+before.Use[InFlight]) && more > piling*now.Use[Requests]*now.At.Sub(before.At).Seconds()
}

// plateau is the mean use of an instance, in cores, over frames in which the same instances
// have used as much all the time and less than they may; false where they have not.
func plateau(frames []Frame) (cores float64, ok bool) {
	first := &frames[0]
	for n := range frames {
		f := &frames[n]
		if f.Counted == 0 || f.Blind || f.ready() != first.ready() || f.Use[CPU] >= saturation {
			return 0, false
		}
		cores += f.cores() / float64(len(frames))
	}
	for n := range frames {
		if math.Abs(frames[n].cores()-cores) > flat*cores {
			return 0, false
		}
	}
	return cores, first.CPUs == 0 || cores >= 1-ofThread
}

// thread watches for instances that use one core each and whose requests are not measured.
type thread struct {
	since time.Time
	sum   float64
	n     int
}

// full takes in the next frame. A load that varies would be above one core at times.
func (t *thread) full(f *Frame) bool {
	cores := f.cores()
	if f.CPUs == 0 || f.Counted == 0 || f.Use[Requests] > 0 || f.Use[InFlight] > 0 || f.Blind || cores > 1+ofThread/2 || cores < 1-flat {
		*t = thread{}
		return false
	}
	if t.n == 0 {
		t.since = f.At
	}
	t.sum, t.n = t.sum+cores, t.n+1
	return f.At.Sub(t.since) >= slowlyFull && t.sum >= (1-ofThread)*float64(t.n)
}

// cores is the use of an instance in cores, or in parts of its limit where the frame does
// not say how many these are.
func (f *Frame) cores() float64 {
	if f.CPUs > 0 {
		return f.Use[CPU] * f.CPUs
	}
	return f.Use[CPU]
}

// against is the history with a use of CPU that is a share of some cores.
func (h history) against(cores float64, span time.Duration) history {
	h.frames = slices.Clone(h.last(span + h.every))
	for n := range h.frames {
		f := &h.frames[n]
		f.Use[CPU] = min(1, f.cores()/cores)
		f.CPUs = cores
	}
	return h
}

const (
	// sameMemory is how far the use of memory may be from a footprint, as a part of it.
	sameMemory = 0.05
	// footprintGrowth is how many times as many instances must have left it unchanged, and
	// footprintFor for how long: clients take a while to reach the new ones.
	footprintGrowth = 1.5
	footprintFor    = 30 * time.Second
)

// Footprint learns from the frames of a service whether each instance takes the same memory
// however many there are. The zero value has seen no frame.
//
// Memory that follows the load falls with each growth, if only for a moment. A footprint does
// not. It is forgotten as soon as the use of memory changes.
//
// It remembers the state before a growth itself: new instances may warm up for longer than
// frames are kept.
type Footprint struct {
	// Use is the share of its memory limit that each instance takes; 0 where the frames prove
	// no footprint above the threshold.
	Use float64

	// before is what each of the fewest instances used, and grown since when enough more use as much.
	before float64
	fewest int
	grown  time.Time
}

// After is what is known after the next frame.
func (f Footprint) After(p Policy, next Frame) Footprint {
	line, use := p.Bands[Memory].Above, next.Use[Memory]
	same := func(as float64) bool { return math.Abs(use-as) <= sameMemory*as }
	switch {
	case line == 0:
		return Footprint{}
	case next.Counted == 0 || f.Use > 0 && same(f.Use):
		return f
	case use <= line:
		return Footprint{}
	case !same(f.before) || next.ready() <= f.fewest:
		return Footprint{before: use, fewest: next.ready()}
	case float64(next.Counted) < footprintGrowth*float64(f.fewest):
		f.grown = time.Time{}
	case f.grown.IsZero():
		f.grown = next.At
	case next.At.Sub(f.grown) >= min(footprintFor, p.Span()/2):
		return Footprint{Use: use}
	}
	return f
}
