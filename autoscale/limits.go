package autoscale

import "time"

// vote is the count that the model or a threshold calls for.
type vote struct {
	// wanted is the count for the current load, and stood the count for the
	// entire stabilization period.
	wanted, stood   int
	metric, formula string
	// arriving is the load in fully used instances, or 0 if it was not used.
	arriving float64
	// serves is the requests per second of a fully used instance, or 0 if the load is CPU usage.
	serves float64
	// handled is Basis.Handled.
	handled float64
	// saturated is set if the instances are full, urgent if even the desired
	// count is above a threshold, and exact if wanted is no guess.
	saturated, urgent, exact bool
	// futile is the reason why more instances would not help, or "".
	futile Reason
}

func (d *Decision) adopt(v vote) {
	d.Wanted = v.wanted
	d.To = v.wanted
	d.Metric = v.metric
	d.Formula = v.formula
	d.Arriving = v.arriving
	d.Basis.Serves, d.Basis.Handled = v.serves, v.handled
}

// futileFor returns the reason why more instances would not help metric m, or
// "" if they would. On full hosts, they add no CPU, but they do add memory.
func (c *evaluation) futileFor(m Metric) Reason {
	switch {
	case m != Memory && c.HostsFull:
		return ReasonHostFull
	case (m == CPU || m == InFlight) && c.capacity.queueFrom >= 0 && c.isStuck():
		return ReasonBottleneck
	}
	return ""
}

// isStuck reports whether added instances have not helped the current queue.
func (c *evaluation) isStuck() bool {
	if o := &c.throughput.current; o.isOfRequests() {
		return o.isFutile
	}
	return c.queues.stuck(c.capacity.queueFrom, len(c.queues.frames)-1)
}

// scaleOut follows the largest vote that can help, subject to the policy.
func (c *evaluation) scaleOut(votes []vote) {
	d := &c.d
	v := votes[0]
	urgent := false
	stood := c.Desired
	for _, o := range votes {
		helps := o.futile == ""
		helped := v.futile == ""
		larger := helps == helped && o.wanted > v.wanted
		if (helps && !helped) || larger {
			v = o
		}
		urgent = urgent || o.saturated || o.urgent
		stood = max(stood, o.stood)
	}
	d.adopt(v)
	p := c.Policy.Out
	if p.Stabilization > 0 && !c.h.covers(out, p.span()) {
		stood = c.Desired
	}
	// The default cooldown lets the last scale-out take effect, so it applies
	// only while instances are starting and the others are not saturated.
	coming := c.Starting > 0 || d.Warming > 0 || c.Ready < c.Desired
	until := c.LastOut.Add(p.Cooldown)
	cooldownApplies := p.Cooldown > defaultOutCooldown || (coming && !urgent)
	// The first sample of a queue may be a burst. Docker starts no more than startable instances before the next.
	const startable = 3
	isFirstSample := v.serves > 0 && c.capacity.queueFrom == len(c.queues.frames)-1
	switch {
	case v.wanted <= c.Desired:
		d.hold(ReasonWarmingUp)
	case v.futile != "":
		d.hold(v.futile)
	case d.limit(ReasonStabilizing, min(d.To, stood)):
		d.Reason = ReasonStabilizing
	case d.limit(ReasonAtMax, min(d.To, c.max)):
		d.Reason = ReasonAtMax
	case isFirstSample && d.limit(ReasonMaxStep, min(d.To, max(c.Desired, c.Ready+max(startable, c.Ready)))):
		d.hold(ReasonWarmingUp)
	case c.Now.Before(until) && cooldownApplies:
		d.hold(ReasonCooldown)
		d.Until = until
	default:
		// The default step limits only guesses.
		if !v.exact || p.MaxStep != defaultOutStep() {
			d.limit(ReasonMaxStep, min(d.To, d.From+p.MaxStep.from(d.From)))
		}
		if d.Reason = ReasonAboveThreshold; v.saturated {
			d.Reason = ReasonSaturated
		}
	}
}

// scaleIn follows a vote for fewer instances, subject to the policy. reason is
// the reason if the count changes.
func (c *evaluation) scaleIn(v vote, reason Reason) {
	d := &c.d
	v.wanted = min(max(1, v.wanted), c.Desired)
	d.adopt(v)
	scalesOnCPU := c.modeled || (c.bands[CPU] != Band{} && !c.Policy.OfService())
	switch {
	case d.limit(ReasonAtMin, max(d.To, c.min)):
		d.Reason = ReasonAtMin
	case c.Rolling:
		d.hold(ReasonDeploying)
	case c.HostsFull && scalesOnCPU:
		// Usage may be low because the instances are starved of CPU.
		d.hold(ReasonHostFull)
	case c.capacity.queueFrom >= 0:
		d.hold(ReasonQueueing)
	case !c.h.covers(in, c.Policy.In.span()) || v.stood >= c.Desired, c.recentlyKilled(), c.mayHideLoad(),
		c.Now.Sub(c.capacity.queuedAt) < min(time.Minute, c.Policy.In.span()):
		d.hold(ReasonStabilizing)
	default:
		d.limit(ReasonStabilizing, max(d.To, v.stood))
		c.pace(reason)
	}
}

// mayHideLoad reports whether the CPU usage that is being ignored may still turn out to be load.
func (c *evaluation) mayHideLoad() bool {
	f := c.h.newest()
	return c.testCount() > 0 || (f.OwnCPU > 0 && f.OwnCPU+f.Use[CPU] >= saturation)
}

// pace applies the overload check, the cooldown and the step to a scale-in.
func (c *evaluation) pace(reason Reason) {
	d := &c.d
	if c.bands != (Bands{}) {
		if v := c.carriers(); d.limit(ReasonWouldOverload, max(d.To, min(v.wanted, d.From))) {
			d.Reason = ReasonWouldOverload
			d.Metric = v.metric
			d.Formula = v.formula
			return
		}
	}
	cooldown := c.Policy.In.Cooldown
	if c.patient {
		// Every change costs starts and reloads, while a small surplus costs
		// little: wait 32s to remove one of two, and 160s for one of ten.
		const ofAll = 16 * time.Second
		cooldown = max(cooldown, ofAll*time.Duration(d.From)/time.Duration(d.From-d.To))
	}
	last := c.LastOut
	if c.LastIn.After(last) {
		last = c.LastIn
	}
	if until := last.Add(cooldown); c.Now.Before(until) {
		d.hold(ReasonCooldown)
		d.Until = until
		return
	}
	d.limit(ReasonMaxStep, max(d.To, d.From-c.Policy.In.MaxStep.from(d.From)))
	d.Reason = reason
}

// limitByConnections cuts a scale-out to what a database has connections for. If the database has run out of them,
// it also undoes recent scale-outs. The minimum takes precedence.
func (c *evaluation) limitByConnections() {
	most := max(c.Connections.Instances, c.Desired)
	if c.Connections.Exhausted {
		most = min(c.Desired, max(c.Connections.Instances, c.fewestRecently()))
	}
	if most = max(most, c.min); c.Connections.Database != "" && c.d.To > most {
		if c.d.Basis.Connections = c.Connections; c.d.limit(ReasonConnections, most) || c.d.To < c.d.From {
			c.d.Reason = ReasonConnections
		}
	}
}

// fewestRecently returns the lowest count in the history.
func (c *evaluation) fewestRecently() int {
	fewest := c.Desired
	for i := range c.queues.frames {
		if n := c.queues.frames[i].ready(); n > 0 {
			fewest = min(fewest, n)
		}
	}
	return fewest
}

// unready returns the number of desired instances that are not serving. They
// are no capacity, because the removed instances may be serving ones.
func (c *evaluation) unready() int { return max(0, c.Desired-c.Ready) }

// A service counts as fast-starting up to a time to serve of tightUntil, and as
// slow-starting at slackFrom or more.
const tightUntil, slackFrom = 2 * time.Second, 30 * time.Second

// tightness returns 1 for a fast-starting service, and 0 for a slow-starting one
// or if the time is unknown. It interpolates linearly in between.
func tightness(timeToServe time.Duration) float64 {
	return min(1, max(0, float64(slackFrom-or(timeToServe, slackFrom))/float64(slackFrom-tightUntil)))
}

// atPaceOf returns the scale-in pace with its defaults adjusted for the given
// tightness: a fast-starting service can get a removed instance back in time.
// Values set by an operator are unchanged.
func (p Pace) atPaceOf(tight float64) Pace {
	between := func(slack, tightest time.Duration) time.Duration {
		return slack - time.Duration(tight*float64(slack-tightest)).Round(time.Second)
	}
	if p.Stabilization == defaultInStabilization {
		p.Stabilization = between(p.Stabilization, 30*time.Second)
	}
	if p.Cooldown == defaultInCooldown {
		p.Cooldown = between(p.Cooldown, 10*time.Second)
	}
	if p.MaxStep == defaultInStep() {
		p.MaxStep.Fraction += tight * (1 - p.MaxStep.Fraction)
	}
	return p
}
