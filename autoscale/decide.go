package autoscale

import (
	"fmt"
	"slices"
	"time"
)

const (
	// saturation is the CPU utilization at which the limit hides the demand.
	// Utilization is a mean over time and instances, so it rarely reaches 1.
	saturation = 0.9
	// throttledThreshold is the fraction of throttled scheduling periods that also
	// indicates saturation.
	throttledThreshold = 0.5
	// overloadHeadroom is the fraction of the scale-out threshold that the
	// remaining instances may reach after scaling in.
	overloadHeadroom = 0.9
)

// Decide returns the number of instances the service should have. It is a pure
// function; see the package documentation for its rules. The result is at least
// 1 unless an operator holds the service at 0.
//
// It makes a few passes over Policy.Span of frames.
func Decide(input Input) Decision {
	c := consider(input)
	c.byLoad()
	c.foresee()
	c.limitByConnections()
	c.describe()
	if c.Hold != nil {
		c.d.To = c.d.Wanted
		c.d.Limits = nil
		c.d.Until = time.Time{}
		c.d.limit(ReasonOperator, *c.Hold)
		c.d.Reason = ReasonOperator
	}
	return c.d
}

// evaluation is the working state of one decision.
type evaluation struct {
	Input
	d Decision
	h history
	// out and in are the sums over the newest scale-out and scale-in windows.
	out, in    sums
	queues     queues
	capacity   capacity
	demand     demand
	throughput throughput
	// byMemory is the usage in cores at which memory limits an instance, or 0.
	byMemory float64
	// bands holds the operator's thresholds that apply.
	bands Bands
	// min and max are the bounds, normalized so that max ≥ min ≥ 1.
	min, max int
	// modeled is set if the model votes, fresh if the newest frame is not stale,
	// and patient if the scale-in cooldown is the default.
	modeled, fresh, patient bool
}

func consider(input Input) evaluation {
	c := evaluation{Input: input}
	c.Policy = c.Policy.resolved()
	c.modeled, c.bands = c.Policy.modeled(), c.Policy.thresholds()
	if c.MemoryNotShared {
		// Memory that does not depend on the count is only shown, if it is all there is.
		if c.bands[Memory] = (Band{}); c.modeled || c.bands != (Bands{}) {
			c.Policy.Bands[Memory] = Band{}
		}
	}
	if c.modeled && c.Policy.Bands[CPU] == (Band{}) {
		c.Policy.Bands[CPU] = defaultBands()[CPU]
	}
	c.patient = c.Policy.In.Cooldown == defaultInCooldown
	c.Policy.In = c.Policy.In.atPaceOf(tightness(c.timeToReturn()))
	c.min, c.max = c.Scheduled.within(c.Policy)
	c.d = Decision{
		At:   c.Now,
		From: c.Desired, Wanted: c.Desired, To: c.Desired,
		Ready: c.Ready, Starting: c.Starting, TimeToServe: c.TimeToServe, Scheduled: c.Scheduled,
		Parked: c.Parked, TimeToStart: c.TimeToStart,
		Missing: c.Ready,
	}
	c.h = historyUntil(c.Now, c.Frames, c.Policy)
	c.fresh = len(c.h.frames) > 0 && c.Now.Sub(c.h.newest().At) <= staleAfter(c.Policy.SampleEvery)
	if c.fresh {
		newest := c.h.newest()
		c.d.Counted = newest.Counted
		c.d.Missing = newest.Missing
		c.d.Warming = newest.Warming
		c.d.Blind = newest.Blind && c.Policy.OfService()
		c.h.frames = c.h.last(input.Policy.Span())
		c.queues = queuesOf(c.h)
		c.capacity, c.demand = c.queues.capacity(c.UsableCores, c.OfHost[CPU]), c.queues.demand(c.TimeToServe)
		c.throughput = c.queues.throughput(c.UsableRequests)
		if c.modeled && !c.OfHost[Memory] {
			c.byMemory = c.h.byMemory()
		}
		if !c.modeled && c.capacity.usable < oneCore {
			// An operator's CPU threshold is a fraction of the limit, unless the
			// application has too few threads to reach it.
			c.capacity.usable = 0
		}
	}
	c.measure(c.capacity.usable)
	return c
}

// measure sums the windows, with CPU utilization relative to the given number
// of cores. If cores is 0, it is relative to the instances' limit.
func (c *evaluation) measure(cores float64) {
	if c.fresh {
		if cores > 0 {
			c.h.frames = c.h.last(max(c.Policy.Out.span(), c.Policy.In.span()))
			c.h = c.h.against(cores)
		}
		c.out = c.h.sum(out, c.Policy.Out.Window)
		c.in = c.h.sum(in, c.Policy.In.Window)
	}
	blind := c.fresh && slices.ContainsFunc(c.h.last(max(c.Policy.In.Window, c.Policy.Out.Window)), func(f Frame) bool { return f.Blind })
	for m, band := range c.Policy.Bands {
		if band != (Band{}) {
			c.d.Measures[m] = Measure{Out: c.out.utilisation(Metric(m)), In: c.in.utilisation(Metric(m)), Band: band, OfHost: c.OfHost[m]}
			if blind && !Metric(m).OfInstance() {
				c.d.Measures[m].Out = c.h.measured(Metric(m), c.Policy.Out.Window, c.d.Measures[m].Out)
				c.d.Measures[m].In = c.h.measured(Metric(m), c.Policy.In.Window, c.d.Measures[m].Out)
			}
		}
	}
	if c.Policy.Bands[CPU] != (Band{}) {
		c.d.Measures[CPU].Cores = cores
	}
}

// byLoad decides from the load alone, ignoring any operator hold.
func (c *evaluation) byLoad() {
	tooFewFrames := c.out.frames < 2 && (c.capacity.queueFrom < 0 || len(c.h.frames) < 2)
	switch killed := c.killedByLoad(); {
	case c.Desired < c.min:
		c.d.limit(ReasonAtMin, c.min)
		c.d.Reason = ReasonAtMin
	case c.Desired > c.max:
		c.d.limit(ReasonAtMax, c.max)
		c.d.Reason = ReasonAtMax
	case killed > 0:
		c.scaleOutForKills(killed)
	case c.Ready == 0 && c.Starting > 0, c.Ready > 0 && c.d.Warming > 0 && c.d.Counted+c.d.Missing == 0:
		c.d.hold(ReasonWarmingUp)
	case c.Ready == 0 || c.d.Counted == 0 || tooFewFrames:
		c.d.hold(ReasonMetricsMissing)
	default:
		if votes := c.votesOut(); len(votes) > 0 {
			c.scaleOut(votes)
		} else {
			c.shrink()
		}
		c.diagnose()
	}
}

// votesOut returns the votes for more instances than are ready.
func (c *evaluation) votesOut() (votes []vote) {
	if c.modeled {
		if v := c.modelOut(); v.wanted > min(c.Ready, c.Desired) {
			votes = append(votes, v)
		}
	}
	for m, band := range c.bands {
		if band == (Band{}) {
			continue
		}
		if v, over := c.thresholdOut(Metric(m)); over {
			votes = append(votes, v)
		}
	}
	if v, waits := c.queueOut(); waits && !slices.ContainsFunc(votes, func(v vote) bool { return v.wanted > c.Desired }) {
		votes = append(votes, v)
	}
	if n := c.testCount(); n > min(c.Ready, c.Desired) {
		formula := fmt.Sprintf("%d + 1 = %d", n-1, n)
		votes = append(votes, vote{wanted: n, stood: n, metric: byTest, formula: formula, futile: c.futileFor(CPU)})
	}
	return votes
}

// queueOut returns the model's vote for a service with thresholds whose requests wait, because its instances can
// be full below any threshold.
func (c *evaluation) queueOut() (v vote, waits bool) {
	from, last := c.capacity.queueFrom, len(c.queues.frames)-1
	if c.modeled || from < 0 || !(c.lasting() || c.queues.isSurge(from, last)) {
		return v, false
	}
	v = c.modelOut()
	return v, v.wanted > min(c.Ready, c.Desired)
}

// testCount returns Frame.TestCount if that has been set for the time that a scale-out requires, and otherwise 0.
func (c *evaluation) testCount() int {
	isExplained := func(f Frame) bool { return f.TestCount == 0 }
	if c.Policy.Bands[CPU] == (Band{}) || slices.ContainsFunc(c.h.last(c.Policy.Out.span()), isExplained) {
		return 0
	}
	return c.h.newest().TestCount
}

// shrink decides if nothing calls for more instances. The model and all
// thresholds must agree to scale in.
func (c *evaluation) shrink() {
	var v vote
	if c.modeled {
		v = c.modelIn()
	} else if c.throughput.usable > 0 {
		// The thresholds alone would bring back the queue that has shown this capacity.
		v = c.inByRequests()
	}
	switch {
	case c.modeled && (c.d.Blind || c.queues.turnedBlind()):
		c.d.hold(ReasonMetricsMissing)
	case v.wanted >= c.Desired && c.Desired > c.min:
		c.d.Metric = v.metric
		c.d.Formula = v.formula
		c.d.Arriving = v.arriving
		c.d.Basis.Serves = v.serves
		c.d.Reason = ReasonWithinBand
	case c.bands == Bands{}:
		c.scaleIn(v, ReasonSurplus)
	default:
		c.shrinkByThresholds(v)
	}
}

// shrinkByThresholds scales in as far as the thresholds and the model's vote,
// which may be zero, allow.
func (c *evaluation) shrinkByThresholds(model vote) {
	if most := c.capacity.proven; c.OfHost[CPU] && c.capacity.usable == 0 && most > 0 && most <= 1.1 && c.h.newest().CPUs > 0 {
		// There is no CPU limit and no instance has used more than one core, so
		// the application may be single-threaded.
		c.measure(1)
	}
	below := c.below(&c.in)
	before := c.d
	v := c.thresholdIn(below)
	stood := max(v.stood, model.stood)
	if model.wanted > v.wanted {
		v = model
	}
	if v.stood = stood; below {
		c.scaleIn(v, ReasonBelowThreshold)
	} else if c.scaleIn(v, ReasonSurplus); !c.d.Changes() {
		c.d = before
		c.withinBand()
	}
}

// diagnose replaces the reason if more instances do not help.
func (c *evaluation) diagnose() {
	switch {
	case !c.modeled && c.bands == Bands{} && c.d.Metric != ByModel:
		c.d.Reason, c.d.Metric, c.d.Until = ReasonMemoryNotShared, Memory.String(), time.Time{}
	case c.d.Changes() || c.d.Reason == ReasonHostFull:
	case c.HostsFull && c.lasting() && c.d.Wanted <= c.Desired:
		c.d.Reason = ReasonHostFull
		c.d.Until = time.Time{}
	case c.futileFor(CPU) == ReasonBottleneck:
		c.d.Reason = ReasonBottleneck
		c.d.Until = time.Time{}
	case c.d.Wanted <= c.Desired && c.unmet() && c.d.missedObjective() != "":
		c.d.Reason = ReasonLatencyUnmet
		c.d.Until = time.Time{}
	}
}
