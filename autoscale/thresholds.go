package autoscale

import (
	"math"
	"time"
)

// target returns the utilization that scaling on m aims for: the middle of the
// band or, for a fast-starting service, halfway from there to the upper
// threshold.
func (b Band) target(timeToServe time.Duration) float64 {
	middle := (b.Above + b.Below) / 2
	return middle + tightness(timeToServe)*(b.Above-middle)/2
}

// thresholdOut returns the count that m calls for, and whether m is above its
// threshold over the newest Out.Window.
func (c *evaluation) thresholdOut(m Metric) (vote, bool) {
	band, use := c.bands[m], c.out.utilisation(m)
	over := use > band.Above+epsilon
	v := vote{metric: m.String(), futile: c.futileFor(m), exact: m == Requests}
	if m == CPU {
		// A CPU that is full and throttled counts as above any threshold.
		full := use >= saturation-epsilon
		throttled := c.throttled() >= throttledThreshold-epsilon
		strained := full || throttled
		v.saturated = (full && throttled) || (over && strained)
	}
	if !over && !v.saturated {
		return v, false
	}
	f := formula{members: c.out.meanMembers(m), use: use, target: band.target(c.TimeToServe)}
	if m.OfInstance() {
		f.silent = c.d.Missing
	}
	f.result = instances(c.out.meanLoad(m), f.target) + f.silent
	now, _ := c.arriving(c.demand)
	last := len(c.queues.frames) - 1
	rate := c.h.newest().Use[Requests]
	draining := c.queues.waiting(last) < c.queues.waiting(last-1)
	served := c.d.Counted
	if use >= saturation-epsilon {
		served = c.served()
	}
	switch load := now / c.perInstance(); {
	case m == Requests && rate > band.Above*float64(c.Desired)+epsilon:
		// Requests are counted on arrival, so the newest rate needs no averaging.
		if v.urgent = true; c.Policy.Out.Window == defaultOutWindow(c.h.every) && rate > c.out.meanLoad(m) {
			f = formula{arriving: true, members: rate, use: 1, target: f.target, result: instances(rate, f.target)}
		}
	case v.saturated && c.demand.cost > 0 && !c.d.Blind && c.capacity.queueFrom >= 0:
		v.arriving = load
		v.exact = true
		load = max(load, (load+c.backlog(load, c.byCPU()))*f.target)
		f = formula{arriving: true, members: load, use: 1, target: f.target, result: instances(load, f.target)}
	case v.saturated && !draining && 2*served+f.silent > f.result:
		f.doubled, f.result = served, 2*served+f.silent
	}
	v.wanted, v.stood, v.formula = f.result, f.result, f.String()
	if p := c.Policy.Out; p.Stabilization > 0 {
		// Evaluate past load against the current instances. A saturated CPU may
		// sit at a threshold that it cannot cross.
		line := band.Above + epsilon
		if m == CPU {
			line = min(line, saturation)
		}
		v.stood = 0
		if low := c.h.sweep(out, p.Window, p.Stabilization).low[m]; low > line*c.out.meanMembers(m) {
			v.stood = instances(low, f.target) + f.silent
		}
	}
	return v, true
}

// throttled returns the mean throttling over the newest Out.Window, counting
// missing instances as 0.
func (c *evaluation) throttled() float64 {
	sum := 0.0
	for _, f := range c.h.last(c.Policy.Out.Window) {
		sum += float64(f.Counted) * f.Throttled
	}
	return sum / float64(c.out.members)
}

// served returns the number of instances that served throughout the newest
// Out.Window, excluding missing ones. Warming instances are included: if the
// others are still saturated, those were not enough.
func (c *evaluation) served() int {
	n := math.MaxInt
	for _, f := range c.h.last(c.Policy.Out.Window) {
		n = min(n, f.Counted+f.Warming)
	}
	return max(n, c.d.Counted)
}

// below reports whether all metrics in s are below their lower thresholds.
func (c *evaluation) below(s *sums) bool {
	for m, band := range c.bands {
		if band != (Band{}) && !(s.utilisation(Metric(m)) < band.Below-epsilon) {
			return false
		}
	}
	return true
}

// thresholdIn returns the count that the thresholds call for over the newest
// In.Window. Below the lower thresholds, it is at least one less than the current
// count. Within the band, only a surplus counts: the slower instances start,
// the lower the utilization must be, down to the lower threshold.
func (c *evaluation) thresholdIn(below bool) vote {
	target := func(b Band) float64 {
		if below {
			return b.target(c.timeToReturn())
		}
		return b.Below + tightness(c.timeToReturn())*(b.target(c.timeToReturn())-b.Below)
	}
	var v vote
	best := formula{result: -1}
	for m := range metrics {
		if b := c.bands[m]; b != (Band{}) && instances(c.in.meanLoad(m), target(b)) > best.result {
			best = formula{members: c.in.meanMembers(m), use: c.in.utilisation(m), target: target(b), result: instances(c.in.meanLoad(m), target(b))}
			v.metric = m.String()
		}
	}
	if best.result < 1 {
		best.atLeastOne = true
		best.result = 1
	}
	if below && c.Desired > 1 && best.result >= c.Desired {
		best.oneFewerThan = c.Desired
		best.result = c.Desired - 1
	}
	v.wanted, v.stood, v.formula = best.result, best.result, best.String()
	if v.wanted >= c.Desired || c.Desired <= c.min {
		return v
	}
	high := c.h.sweep(in, c.Policy.In.Window, c.Policy.In.Stabilization).high
	stayedBelow := true
	for m, b := range c.bands {
		if b != (Band{}) {
			// Evaluate past load against the current count.
			stayedBelow = stayedBelow && high[m]/float64(c.Desired) < b.Below-epsilon
			v.stood = max(v.stood, instances(high[m], target(b)))
		}
	}
	if stayedBelow {
		v.stood = min(v.stood, c.Desired-1)
	}
	return v
}

// carriers returns the smallest count that carries the highest load of any
// Out.Window in the scale-in period below the upper thresholds.
func (c *evaluation) carriers() vote {
	window := c.Policy.Out.Window
	peaks := c.h.sweep(in, window, max(0, c.Policy.In.span()-window)).high
	v := vote{wanted: 1 + c.unready()}
	worst := -1.0
	for m, b := range c.bands {
		if line := overloadHeadroom * b.Above; line > 0 && peaks[m]/line > worst {
			worst = peaks[m] / line
			v = vote{wanted: max(1, instances(peaks[m], line)) + c.unready(), metric: Metric(m).String(),
				formula: overloadFormula(peaks[m], c.Desired-1-c.unready(), line)}
		}
	}
	return v
}

// withinBand completes a decision for which no threshold calls for a change. It
// names the metric that most limits scaling in. If the measured instances alone
// would be below the band, the reason is ReasonMetricsMissing.
func (c *evaluation) withinBand() {
	most := -1.0
	for m := range metrics {
		if b := c.bands[m]; b != (Band{}) {
			if use := max(c.out.utilisation(m), c.in.utilisation(m)) / b.target(c.timeToReturn()); use > most {
				c.d.Metric = m.String()
				most = use
			}
		}
	}
	var measured sums
	missing := false
	for _, f := range c.h.last(c.Policy.In.Window) {
		unmeasured := f.Missing > 0 || (f.Blind && c.Policy.OfService())
		missing = missing || unmeasured
		f.Missing = 0
		f.Blind = false
		measured.add(out, &f, &c.h.full)
	}
	if c.d.Reason = ReasonWithinBand; missing && c.below(&measured) {
		c.d.Reason = ReasonMetricsMissing
	}
}
