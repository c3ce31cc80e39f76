package overload

import (
	"cmp"
	"math"
)

const (
	// crowdTolerance is the seconds by which the heavy requests may delay the others.
	crowdTolerance = 0.5
	// excuseFactor is the multiple of an excused delay that is tolerated too, and excuseMemory the seconds
	// over which the excuse fades while requests wait.
	excuseFactor, excuseMemory = 1.5, 20
)

// crowd limits the heavy requests for the sake of the others, which are its measurement.
type crowd struct {
	crowdLimit
	// late is the fraction of the other requests that are late.
	late mean
	// clients are those of the heavy requests, and usual is their usual latency, or 0.
	clients       clients
	usual         mean
	others, heavy presence
	// endedAt is the time of the latest end of any request, and servedAt that of another one while most are late.
	endedAt, servedAt float64
}

type crowdLimit struct {
	// value is 0 while there is no limit.
	value float64
	sample
	// cutAt is the time since which the delay is too long, or 0. peak has the longest delay from before the
	// cut took effect, and peakRate the highest throughput since the delay was last short.
	cutAt    float64
	peak     sample
	peakRate float64
	// excused is a delay that has another cause, because it did not fall after a cut.
	// isCertain is set if it stayed although the instances did nearly no heavy work. No request is then held.
	excused               float64
	hasExcused, isCertain bool
}

// sample describes the other requests that have just ended.
type sample struct {
	at float64
	// delay is the seconds beyond their latency without a queue.
	delay, latency, sentAt mean
	// level is the number of heavy requests that were open when they were sent. Of those, they have overtaken some.
	level, overtaken mean
}

// presence has the time of the latest request of a kind, and their rate at that time.
type presence struct{ at, rate float64 }

func (p presence) isGone(now float64) bool { return now-p.at > crowdTolerance+several/max(1, p.rate) }

func (c *crowd) decide(in step) {
	c.observe(in)
	// The clients of a burst that is over must not wait longer than they would in the instances.
	isOver := c.heavy.isGone(in.now) && !c.clients.areLeaving()
	if isOver || c.isStalled(in) || c.others.isGone(in.now) {
		c.crowdLimit = crowdLimit{}
	} else if open := in.total.Heavy.Open; c.value > 0 || (c.late > most && open > 1) || (c.late > 1-most && open > several) {
		c.measure(in)
		c.reviewExcuse(in)
		c.adjust(in.total)
	}
}

func (c *crowd) observe(in step) {
	c.late.add(in.Others.Late/(in.Others.Late+in.Others.Timely), in.Others.Late+in.Others.Timely)
	c.usual.add(in.Heavy.Usual/in.Heavy.Timed, in.Heavy.Timed*several)
	c.clients.record(in.Heavy, in.total.Heavy.Held)
	if others := in.total.Others; in.Others.Timed+in.Others.Late > 0 {
		c.others = presence{in.now, max(others.Timed, others.Late)}
	}
	if in.Heavy.Arrived > 0 {
		c.heavy = presence{in.now, in.total.Heavy.Arrived}
	}
	if all := in.all(); all.Answered+all.Left > 0 || c.endedAt == 0 {
		c.endedAt = in.now
	}
	if in.Others.Answered+in.all().Left > 0 || c.late < most || c.servedAt == 0 {
		c.servedAt = in.now
	}
}

// isStalled reports whether the other requests wait for something else than the heavy ones. They do if none of
// many gets a response, or no request at all, for longer than a heavy one takes.
func (c *crowd) isStalled(in step) bool {
	longest, since := float64(stuck), c.endedAt
	if in.total.Heavy.Open > 1 {
		longest += cmp.Or(float64(c.usual), several)
	}
	if in.total.Others.Open > several {
		since = c.servedAt
	}
	return in.now-since > longest
}

func (c *crowd) areOthersTimely(now float64) bool { return now-c.others.at < stuck && c.late < most }

// measure adds the other requests that have ended to the sample, which averages about half a second.
func (c *crowd) measure(in step) {
	ended, rates := in.Others, in.total.Others
	if ended.Timed == 0 {
		// If the others are rare, the limit must rise between them.
		if rates.Open == 0 && in.now-c.at > fresh {
			c.delay, c.overtaken = 0, max(0, c.overtaken)
		}
		if rates.Open == 0 && in.total.Heavy.Held > 0 && c.sentAt > 0 && c.delay < noDelay {
			c.overtaken += (max(0, c.overtaken) + 1) * mean(in.elapsed*(excuseFactor-1))
		}
		return
	}
	took, usual := ended.Took/ended.Timed, ended.Usual/ended.Timed
	count := max(ended.Timed*min(1, few/(rates.Answered*crowdTolerance)), few*(in.now-c.at-1))
	hasBacklog := (c.late > 1-most && rates.Open > 0) || rates.Open > 1+rates.Arrived*crowdTolerance
	if c.sentAt == 0 || (took-usual < noDelay && !hasBacklog) {
		count = math.Inf(1)
	}
	c.at = in.now
	then, now := in.before(took), in.before(0)
	c.delay.add(took-usual, count)
	c.latency.add(usual, count)
	c.sentAt.add(in.now-took, count)
	c.level.add(then.open, count)
	// A quick response may come from the only instance with a free worker. So a level counts only once it has
	// lasted long enough for the requests in the other instances to become late.
	c.overtaken.add(min(then.open-(now.ended-then.ended), in.before(crowdTolerance).open), count)
}

func (c *crowd) tolerated() float64 { return crowdTolerance + excuseFactor*c.excused }

// reviewExcuse excuses a delay that a cut has not shortened. An excuse that may be wrong fades.
func (c *crowd) reviewExcuse(in step) {
	heavy, others := in.total.Heavy, in.total.Others
	delay, since := float64(c.delay), float64(c.sentAt)-c.cutAt
	c.excused = max(0, min(c.excused, delay))
	if heavy.Held > 0 && !c.isCertain {
		c.excused *= math.Exp(-in.elapsed / excuseMemory)
	}
	// The cut has yet to work if the others are catching up, if the instances work on heavy requests whose
	// clients have left, or if heavy requests that share a CPU take long to end.
	isPending := others.Answered > rise*others.Arrived || (heavy.Left > heavy.Answered && since < excuseMemory) ||
		(c.hasExcused && c.level > fall*c.peak.level && float64(c.level) > c.value+in.total.hosts)
	// Without heavy requests in the instances, there is no backlog of theirs to wait for.
	isEmpty := float64(c.level) < in.total.hosts+1 && c.clients.leaving == 0
	hasStayed := c.delay > aim*c.peak.delay
	hasFailed := (hasStayed && since > 1+float64(c.peak.delay)) || (isEmpty && since > stuck && (hasStayed || since > several))
	switch {
	case delay <= aim*c.tolerated() || (delay <= c.tolerated() && c.hasExcused):
		c.cutAt = 0
	case c.cutAt == 0:
		c.cutAt, c.peak = in.now, c.sample
	case since < 1:
		c.peak.delay, c.peak.level = max(c.peak.delay, c.delay), max(c.peak.level, c.level)
	case hasFailed && !isPending:
		c.excused, c.hasExcused, c.cutAt = delay, true, 0
		c.isCertain = isEmpty || (delay > excuseFactor*crowdTolerance && heavy.Answered+few*in.total.all().Left < c.peakRate/few)
	}
}

// adjust applies Little's law: the instances work on the overtaken requests at the same time, and they
// complete more in each second of the tolerated delay.
func (c *crowd) adjust(total load) {
	heavy, all := total.Heavy, total.all()
	overtaken, rate, isExcused := max(0, float64(c.overtaken)), heavy.Answered, c.excused > crowdTolerance/2
	c.peakRate = max(c.peakRate, rate)
	switch {
	case c.cutAt > 0:
	case isExcused && c.isCertain:
		overtaken = heavy.demand()
	case isExcused && c.usual == 0:
		// No heavy request has ended yet, so their throughput adds nothing.
		overtaken *= 2
	case isExcused:
		overtaken, rate = excuseFactor*overtaken, c.peakRate
	case c.delay < crowdTolerance/2:
		overtaken, c.peakRate = rise*overtaken, rate
	}
	c.value = overtaken + rate*(float64(c.latency)+aim*c.tolerated()) + 1
	if heavy.Left > heavy.Answered && c.late > most && !isExcused {
		c.value *= heavy.Answered / heavy.Left
	}
	// If the others are far too late, their own backlog needs the workers.
	c.value = max(1, c.value*min(1, 2-float64(c.delay)/c.tolerated()))
	// A short queue is not worth a change of the order.
	if heavy.demand() < heavy.Answered*fullTolerance && all.demand() < all.Answered*fullTolerance {
		c.value = max(c.value, heavy.Answered*fullTolerance)
	}
}
