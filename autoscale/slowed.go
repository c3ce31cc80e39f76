package autoscale

import "time"

// HasSlowed reports whether the service seems to need more instances because each does less than before, rather than
// because it gets more requests. If its instances also wait for cores on full hosts, more of them would not help.
func (in Input) HasSlowed() bool {
	// tolerance allows for the noise in a rate of responses.
	const tolerance = 0.1
	c := consider(in)
	if !c.fresh || c.queues.newest().AtLimit() {
		return false
	}
	t, o := c.throughput, c.throughput.current
	if o.frames == 0 {
		// The queue may return, and its rate says little until then.
		return t.usable != t.confirmed
	}
	isYoung := c.h.newest().At.Sub(c.h.frames[0].At) < in.Policy.Span()-lateFrames*c.h.every
	if isYoung && o.from < c.h.count(leastSpan) {
		// The history has no calm period to compare with.
		return false
	}
	if o.from == 0 {
		// The queue has outlasted the history.
		return true
	}
	return !c.h.hasRisenAt(o.from) && o.mean < (1-tolerance)*max(o.carried, c.queues.rate(0, o.from))
}

// hasRisenAt reports whether requests have arrived much faster since frame i, which is not the first, than before it.
func (h *history) hasRisenAt(i int) bool {
	mean := func(frames []Frame) (rate float64) {
		for n := range frames {
			rate += frames[n].Use[Requests] / float64(len(frames))
		}
		return rate
	}
	calm := max(1, i-h.count(queueProof))
	return mean(h.frames[i:]) > surgeRise*mean(h.frames[max(0, calm-h.count(time.Minute)):calm])
}
