package autoscale

import (
	"cmp"
	"fmt"
	"math"
	"time"
)

const (
	// acceptedWait is the time in seconds that at most lateShare of the requests
	// should wait for an instance.
	acceptedWait, lateShare = 0.2, 0.01
	// lightLoad is the utilization up to which one instance suffices. For slow requests, the
	// formula would add a second instance at 14%.
	lightLoad = 0.45
	// noticeAfter is the time it takes to notice a rise. assumedTimeToServe
	// applies until a start has been measured.
	noticeAfter, assumedTimeToServe = 3 * time.Second, 10 * time.Second
	// pauseFor is how long instances may stall before more are tried.
	pauseFor = 20 * time.Second
	// unprovenStep is the factor by which a scale-in may raise the usage of an
	// instance above what it has handled.
	unprovenStep = 1.15
	// objectiveHeadroom is the most that a latency objective adds, as a fraction
	// of the count. It is reached if objectiveMissed of the frames miss the
	// objective. If hopeless of the frames in hopelessAfter do, nothing is added.
	objectiveHeadroom, objectiveMissed = 0.4, 0.25
	hopeless, hopelessAfter            = 0.9, 2 * time.Minute
)

// staff returns the fewest instances at which few requests wait long, by the
// Erlang C formula. One request keeps an instance busy for takes seconds.
func staff(load, takes float64) int {
	const most = 1 << 16
	if load <= lightLoad {
		return 1
	}
	wait := max(acceptedWait, 3*takes)
	blocked := 1.0
	for n := 1.0; n < most; n++ {
		blocked = load * blocked / (n + load*blocked)
		if load <= saturation*n && blocked/(1-load/n*(1-blocked))*math.Exp(-(n-load)*wait/takes) < lateShare {
			return int(n)
		}
	}
	return most
}

// perInstance returns the cores that a fully used instance stands for.
func (c *evaluation) perInstance() float64 {
	cores := cmp.Or(c.capacity.usable, c.capacity.limit)
	cores = max(cores, min(c.capacity.limit, (1-flat)*c.oneAtATime()))
	cores = min(cores, cmp.Or(c.byMemory, cores))
	return max(cores-c.demand.idle, cores/10)
}

// oneAtATime returns the usage of an instance that serves one request after another,
// which every instance can do, or 0 if it is unknown.
func (c *evaluation) oneAtATime() float64 {
	if c.queues.usual <= c.demand.cost {
		return 0
	}
	return c.demand.cost / c.queues.usual
}

// scale is a unit in which the model measures load and capacity.
type scale struct {
	demand demand
	// per is the load of a fully used instance, and takes the seconds for which one request occupies it, or 0.
	per, takes float64
	// serves is per if the unit is requests per second, and 0 if it is cores.
	serves float64
}

func (c *evaluation) byCPU() scale {
	per := c.perInstance()
	return scale{demand: c.demand, per: per, takes: c.demand.cost / per}
}

// byRequests requires a known throughput.
func (c *evaluation) byRequests() scale {
	rate := c.throughput.usable
	return scale{demand: c.queues.arrivals(), per: rate, takes: 1 / rate, serves: rate}
}

// size returns the count for a load, and its formula.
func (c *evaluation) size(s scale, load float64, timeToServe time.Duration) (int, string) {
	margin := s.demand.margin(load, &c.queues.history, or(timeToServe, assumedTimeToServe)+noticeAfter) / s.per
	load /= s.per
	n := staff(load+margin, cmp.Or(s.takes, assumedCost))
	text := fmt.Sprintf("erlang(load %.2f + margin %.2f)", load, margin)
	if more := c.forObjective(n); more > 0 {
		n = n + more
		text = fmt.Sprintf("%s + %d for latency", text, more)
	}
	return n, text
}

// arriving returns the load for scaling out, and the lowest such load
// in Out.Stabilization.
func (c *evaluation) arriving(d demand) (now, stood float64) {
	window := 1
	if c.Policy.Out.Window != defaultOutWindow(c.h.every) {
		window = c.h.count(c.Policy.Out.Window)
	}
	now, _ = d.extremes(window, 0)
	stood, _ = d.extremes(window, int(c.Policy.Out.Stabilization/c.h.every))
	return now, stood
}

// backlog returns the instances that the queue occupies once new instances
// serve. A request stays with the instance that got it, so new instances can
// only relieve the others of new requests.
func (c *evaluation) backlog(load float64, s scale) float64 {
	from, last, newest := c.capacity.queueFrom, len(c.queues.frames)-1, c.queues.newest()
	if from < 0 || (!newest.AtLimit() && c.queues.standing(from, last)) || c.queues.isPaused(from, last) {
		return 0
	}
	holders := c.queues.frames[from].ready()
	if newest.AtLimit() {
		holders = newest.Counted
	}
	isUnknown := !newest.AtLimit() && c.capacity.usable == 0 && c.throughput.usable == 0
	if isUnknown && (c.lasting() || c.queues.isSurge(from, last)) {
		// Try whether twice as many instances help.
		return max(0, 2*float64(holders)-load)
	}
	pile := c.queues.waiting(last) * s.takes
	clearIn := min(max(time.Second, c.TimeToServe), verdictAfter).Seconds()
	return min(max(float64(holders), load), pile/clearIn+max(0, load-float64(newest.ready())))
}

// lasting reports whether requests have queued for too long for a hiccup.
func (c *evaluation) lasting() bool {
	return c.capacity.queueFrom >= 0 && len(c.queues.frames)-c.capacity.queueFrom >= c.h.count(queueProof)
}

// modelOut returns the count that the model needs now.
func (c *evaluation) modelOut() vote {
	v := c.outBy(c.byCPU())
	if served := c.served(); c.out.utilisation(CPU) >= saturation && c.demand.cost == 0 && 2*served > v.wanted {
		// The limit hides the load, and no request rate reveals it.
		v.wanted, v.formula, v.exact = 2*served, fmt.Sprintf("2 × %d = %d", served, 2*served), false
		if c.Policy.Out.Stabilization == 0 {
			v.stood = v.wanted
		}
	}
	if c.throughput.usable > 0 {
		if other := c.outBy(c.byRequests()); other.wanted >= v.wanted {
			other.stood = max(other.stood, v.stood)
			return other
		}
	}
	return v
}

func (c *evaluation) outBy(s scale) vote {
	now, stood := c.arriving(s.demand)
	v := vote{metric: ByModel, arriving: now / s.per, serves: s.serves, futile: c.futileFor(CPU), exact: true}
	v.wanted, v.formula = c.size(s, now, c.TimeToServe)
	v.saturated = c.out.utilisation(CPU) >= saturation || c.capacity.queueFrom >= 0
	if backlog := c.backlog(v.arriving, s); instances(v.arriving+backlog, 1) > v.wanted {
		v.wanted, v.formula = instances(v.arriving+backlog, 1), fmt.Sprintf("ceil(load %.2f + queue %.2f)", v.arriving, backlog)
	}
	v.formula += fmt.Sprintf(" = %d", v.wanted)
	if v.stood = v.wanted; c.Policy.Out.Stabilization > 0 {
		v.stood, _ = c.size(s, stood, c.TimeToServe)
	}
	return v
}

// inBy returns the count that the highest load of the scale-in period needs, and that load.
func (c *evaluation) inBy(s scale) (v vote, high float64) {
	_, high = s.demand.extremes(1, c.h.count(c.Policy.In.span()))
	v = vote{metric: ByModel, arriving: s.demand.levels[len(s.demand.levels)-1] / s.per, serves: s.serves}
	v.wanted, v.formula = c.size(s, high, c.timeToReturn())
	return v, high
}

// inByRequests returns the count that a known throughput needs for the scale-in period.
func (c *evaluation) inByRequests() vote {
	v, _ := c.inBy(c.byRequests())
	v.formula += fmt.Sprintf(" = %d", v.wanted)
	v.stood = v.wanted + c.unready()
	return v
}

// approach keeps a scale-in from giving an instance much more than it has handled, because it may be full anywhere
// above that. One request at a time is safe if its memory is ample. high is the load in cores.
func (c *evaluation) approach(v vote, high float64) vote {
	handled, safe, unit := c.capacity.proven-c.demand.idle, cmp.Or(c.oneAtATime(), 1), "cores"
	mostlyWaits := c.capacity.proven < min(busyThread, nearLimit*c.capacity.limit)
	byRequests := mostlyWaits && c.throughput.carried > 0 && c.queues.usual > 0
	if byRequests {
		_, high = c.queues.arrivals().extremes(1, c.h.count(c.Policy.In.span()))
		handled, safe, unit = c.throughput.carried, 1/c.queues.usual, "requests/s"
	} else if c.demand.cost > 0 && c.throughput.carried > 0 {
		// The usage may be that of a JIT compiler or a garbage collector.
		handled = min(handled, c.throughput.carried*c.demand.cost)
	}
	if c.byMemory == 0 && !c.OfHost[Memory] && c.queues.newest().Use[Memory] > ampleMemory {
		safe = 0
	}
	safe = max(safe, unprovenStep*handled)
	if !byRequests && (safe <= 0 || safe >= nearLimit*c.capacity.limit) {
		return v
	}
	if n := min(instances(high, safe), c.Desired-1); n > v.wanted {
		v.wanted = n
		v.formula = fmt.Sprintf("min(ceil(%.2f %s / %.2f proven), %d − 1)", high, unit, safe, c.Desired)
		if byRequests {
			v.handled = handled
		}
	}
	return v
}

// modelIn returns the count that the model needs for the scale-in period.
func (c *evaluation) modelIn() vote {
	v, high := c.inBy(c.byCPU())
	if c.throughput.usable > 0 {
		if other, _ := c.inBy(c.byRequests()); other.wanted >= v.wanted {
			v = other
		}
	} else if c.capacity.usable == 0 {
		v = c.approach(v, high)
	}
	// An instance without samples may be fully used.
	missing := 0
	for _, f := range c.h.last(c.Policy.In.span()) {
		missing = max(missing, f.Missing)
	}
	if missing > 0 {
		v.wanted, v.formula = v.wanted+missing, fmt.Sprintf("%s + %d", v.formula, missing)
	}
	v.formula += fmt.Sprintf(" = %d", v.wanted)
	v.stood = v.wanted + c.unready()
	return v
}

// missed returns the fraction of the frames with requests in the given period
// that miss a latency objective, and the number of frames that do.
func (c *evaluation) missed(period time.Duration) (share float64, frames int) {
	all := 0
	last := c.queues.last(period)
	for i := range last {
		measured := false
		over := false
		for m := LatencyP50; m <= LatencyP99; m++ {
			if goal := c.Policy.Bands[m].Above; goal > 0 && last[i].Use[m] > 0 {
				measured = true
				over = over || last[i].Use[m] > goal
			}
		}
		if measured {
			all++
		}
		if over {
			frames++
		}
	}
	return float64(frames) / float64(max(1, all)), frames
}

// unmet reports whether the latency objective has been missed for so long that
// the headroom added for it cannot have helped.
func (c *evaluation) unmet() bool {
	if !c.Policy.looks(Metric.isLatency) {
		return false
	}
	period := hopelessAfter + c.TimeToServe
	share, frames := c.missed(period)
	return share >= hopeless && frames >= c.h.count(period)*3/4
}

// forObjective returns the instances to add to n for the latency objective.
func (c *evaluation) forObjective(n int) int {
	if !c.Policy.looks(Metric.isLatency) || c.unmet() {
		return 0
	}
	share, _ := c.missed(modelSpan)
	more := int(math.Round(float64(n) * objectiveHeadroom * min(1, share/objectiveMissed)))
	if now, frames := c.missed(2 * queueProof); now == 1 && frames >= c.h.count(2*queueProof)*3/4 {
		return max(1, more)
	}
	return more
}
