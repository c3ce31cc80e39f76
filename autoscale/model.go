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

// size returns the count for a load in cores, and its formula.
func (c *evaluation) size(load float64, timeToServe time.Duration) (int, string) {
	per := c.perInstance()
	margin := c.demand.margin(load, &c.queues.history, or(timeToServe, assumedTimeToServe)+noticeAfter) / per
	load /= per
	n := staff(load+margin, cmp.Or(c.demand.cost/per, assumedCost))
	text := fmt.Sprintf("erlang(load %.2f + margin %.2f)", load, margin)
	if more := c.forObjective(n); more > 0 {
		n = n + more
		text = fmt.Sprintf("%s + %d for latency", text, more)
	}
	return n, text
}

// arriving returns the load for scaling out, in cores, and the lowest such load
// in Out.Stabilization.
func (c *evaluation) arriving() (now, stood float64) {
	window := 1
	if c.Policy.Out.Window != defaultOutWindow(c.h.every) {
		window = c.h.count(c.Policy.Out.Window)
	}
	now, _ = c.demand.extremes(window, 0)
	stood, _ = c.demand.extremes(window, int(c.Policy.Out.Stabilization/c.h.every))
	return now, stood
}

// byThroughput returns the load in cores that the arriving requests amount to at the rate that a full instance
// serves, or 0 unless the instances are full far below their CPU limit. Such an instance spends much of its CPU
// time on accepting the requests that it queues, so its usage overstates what it can serve.
func (c *evaluation) byThroughput() float64 {
	// Above this fraction of the limit, the usage is the better measure, because it also holds for an uneven load.
	const mostlyWaiting = 0.25
	waits := c.capacity.usable > 0 && c.capacity.usable < mostlyWaiting*c.capacity.limit
	if !waits || !c.lasting() || c.capacity.carried < leastRequests {
		return 0
	}
	// The first frame of a queue is partly from before it, and carried follows slowly.
	last, frames := len(c.queues.frames)-1, c.h.count(queueProof)-1
	served := 0.0
	for i := range frames {
		served += c.queues.finished(last-i) / float64(frames)
	}
	return c.queues.newest().Use[Requests] / max(served, c.capacity.carried) * c.perInstance()
}

// backlog returns the instances that the queue occupies once new instances
// serve. A request stays with the instance that got it, so new instances can
// only relieve the others of new requests.
func (c *evaluation) backlog(load float64) float64 {
	from, newest := c.capacity.queueFrom, c.queues.newest()
	if from < 0 || (!newest.AtLimit() && c.queues.standing(from, len(c.queues.frames)-1)) {
		return 0
	}
	before := &c.queues.frames[max(0, from-c.h.count(queueProof))]
	isSurge := c.queues.isSurge(from)
	isPaused := newest.ready() <= before.ready() && newest.cores() < before.cores()/2
	if isPaused && !isSurge && newest.At.Sub(before.At) < pauseFor {
		// The instances wait for something else, such as a lock.
		return 0
	}
	holders := c.queues.frames[from].ready()
	if newest.AtLimit() {
		holders = newest.Counted
	}
	if isProven := c.lasting() || isSurge; isProven && !newest.AtLimit() && c.capacity.usable == 0 {
		// The capacity is unknown, so try whether more instances help: twice as many, or enough for the
		// arriving requests at the rate that an instance has carried. That rate may be far below its capacity.
		const mostGrowth = 4
		more := float64(holders)
		if c.capacity.carried >= leastRequests {
			enough := math.Floor(newest.Use[Requests] / c.capacity.carried)
			more = max(more, min(enough, mostGrowth*more))
		}
		return max(0, float64(holders)+more-load)
	}
	pile := c.queues.waiting(len(c.queues.frames)-1) * c.demand.cost / c.perInstance()
	clearIn := min(max(time.Second, c.TimeToServe), verdictAfter).Seconds()
	return min(max(float64(holders), load), pile/clearIn+max(0, load-float64(newest.ready())))
}

// lasting reports whether requests have queued for too long for a hiccup.
func (c *evaluation) lasting() bool {
	return c.capacity.queueFrom >= 0 && len(c.queues.frames)-c.capacity.queueFrom >= c.h.count(queueProof)
}

// modelOut returns the count that the model needs now.
func (c *evaluation) modelOut() vote {
	now, stood := c.arriving()
	now = max(now, c.byThroughput())
	v := vote{metric: ByModel, arriving: now / c.perInstance(), futile: c.futileFor(CPU), exact: true}
	v.wanted, v.formula = c.size(now, c.TimeToServe)
	full := c.out.utilisation(CPU) >= saturation
	v.saturated = full || c.capacity.queueFrom >= 0
	if backlog := c.backlog(v.arriving); instances(v.arriving+backlog, 1) > v.wanted {
		v.wanted, v.formula = instances(v.arriving+backlog, 1), fmt.Sprintf("ceil(load %.2f + queue %.2f)", v.arriving, backlog)
	}
	if served := c.served(); full && c.demand.cost == 0 && 2*served > v.wanted {
		// The limit hides the load, and no request rate reveals it.
		v.wanted = 2 * served
		v.formula = fmt.Sprintf("2 × %d", served)
		v.exact = false
	}
	v.formula += fmt.Sprintf(" = %d", v.wanted)
	if v.stood = v.wanted; c.Policy.Out.Stabilization > 0 {
		v.stood, _ = c.size(stood, c.TimeToServe)
	}
	return v
}

// modelIn returns the count that the highest load of the scale-in period needs.
func (c *evaluation) modelIn() vote {
	_, high := c.demand.extremes(1, c.h.count(c.Policy.In.span()))
	v := vote{metric: ByModel, arriving: c.demand.levels[len(c.demand.levels)-1] / c.perInstance()}
	v.wanted, v.formula = c.size(high, c.timeToReturn())
	// An instance may saturate anywhere above the usage that it has shown,
	// unless that is less than one request at a time and its memory is ample.
	// Approach that in steps.
	safe := cmp.Or(c.oneAtATime(), 1)
	if c.byMemory == 0 && !c.OfHost[Memory] && c.queues.newest().Use[Memory] > ampleMemory {
		safe = 0
	}
	proven := c.capacity.proven - c.demand.idle
	safe = max(safe, unprovenStep*min(proven, cmp.Or(c.capacity.carried*c.demand.cost, proven)))
	if c.capacity.usable == 0 && safe > 0 && safe < nearLimit*c.capacity.limit {
		if n := min(instances(high, safe), c.Desired-1); n > v.wanted {
			v.wanted = n
			v.formula = fmt.Sprintf("min(ceil(%.2f cores / %.2f proven), %d − 1)", high, safe, c.Desired)
		}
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
