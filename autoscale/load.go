package autoscale

import (
	"math"
	"slices"
	"time"
)

const (
	// costOver is the period over which the cost of a request is averaged. It is
	// known after leastCostFrames frames.
	costOver        = 30 * time.Second
	leastCostFrames = 5
	// A frame shows the cost of a request only if an instance gets
	// leastRequests per second or uses leastCPU. Otherwise the usage of an idle
	// instance would be attributed to requests.
	leastRequests, leastCPU = 3, 0.1
	// assumedCost stands in for an unknown cost, in seconds.
	assumedCost = 0.02
	// smoothOver is the period over which the load is averaged unless it jumps.
	smoothOver = 4 * time.Second
)

// demand is the load that arrives at a service, in cores.
type demand struct {
	// levels holds the load in each frame.
	levels []float64
	// cost is the CPU time of a request in seconds, or 0 if unknown.
	cost float64
	// idle is the usage of an instance without requests, which is no load.
	idle float64
}

// demand estimates the arriving load. It equals the CPU usage while instances
// keep up. While requests queue, usage shows only what is served, so the load
// is the request rate times the cost of a request before the queue. The same
// applies while new instances may still be spending CPU on their start.
func (q *queues) demand(timeToServe time.Duration) demand {
	d := demand{levels: make([]float64, len(q.frames)), idle: q.idleCores()}
	every := q.every.Seconds()
	keep := 1 - min(0.1, every/costOver.Seconds())
	weight := min(0.5, every/smoothOver.Seconds())
	var cpu, requests, level, previous, waited float64
	learned := 0
	warmAfter := q.count(timeToServe)
	for i := range q.frames {
		f := &q.frames[i]
		// Unmeasured instances count like the others, and those that just joined as idle.
		busy := max(0, f.cores()-d.idle)
		load := busy * float64(min(f.ready(), q.frames[max(0, i-1)].ready()))
		waiting := q.waiting(i)
		rate := f.Use[Requests]
		counted := d.cost > 0 && !f.Blind && rate > 0
		warm := min(f.ready()-f.Warming, q.frames[max(0, i-warmAfter)].ready())
		switch {
		case f.Counted == 0:
			load = level
		case counted && waiting > waited && f.AtLimit() && warm == f.ready():
			load = max(d.cost*rate, load+d.cost*(waiting-waited)/every)
		case counted && waiting+waited > 0:
			load = d.cost * rate
		case counted && warm < f.ready():
			load = min(load, max(d.cost*rate, busy*float64(warm)))
		case waiting+waited == 0 && f.showsCost():
			cpu = keep*cpu + load
			requests = keep*requests + rate
			if learned++; learned >= leastCostFrames {
				d.cost = cpu / requests
			}
			if learned == leastCostFrames {
				// Without a cost, the earlier levels may include a backlog.
				level = min(level, load)
				for n := range i {
					d.levels[n] = level
				}
			}
		}
		// A jump needs a queue or a second sample as proof.
		proven := min(load, previous)
		queueIsProof := waiting > 0 && (waited == 0 || f.AtLimit())
		if i == 0 || queueIsProof {
			proven = load
		}
		cost := max(d.cost, assumedCost/4)
		if more := proven - level; more > 0 && (i == 0 || more*more > chance*chance*cost*max(level, cost)/every) {
			level = proven
		} else if counted && waiting < waited && load < level {
			// The queue is shrinking, so the jump that caused it is over.
			level = load
		} else {
			level += weight * (load - level)
		}
		d.levels[i] = level
		previous = load
		waited = waiting
	}
	return d
}

func (f *Frame) showsCost() bool {
	rate := f.Use[Requests]
	reliable := !f.Blind && !f.AtLimit() && f.Warming == 0
	busyEnough := rate >= leastRequests*float64(f.ready()) || f.Use[CPU] >= leastCPU
	return reliable && rate > 0 && busyEnough
}

const (
	// riseFactor is the multiple of the typical rise that the margin covers. A
	// history counts as at least riseOver long, so that one early rise is not
	// taken as typical.
	riseFactor, riseOver = 5, 2 * time.Minute
	// peakFor is how long a peak is remembered unless it recurs.
	peakFor = 6 * time.Minute
	// abovePeak is how far the margin may reach beyond the highest load so far.
	abovePeak = 1.05
	// A load is rising if it exceeds its peak of the trendOver before. The rise is expected to
	// continue until instances serve, and for trendLag more, because averages trail it.
	trendOver, trendLag = 30 * time.Second, 15 * time.Second
	// slowLeast is the least margin of a slow-starting service, as a fraction of the load.
	// Faster services get proportionally less.
	slowLeast = 0.15
)

// peak returns the highest load that may recur, and for how much longer it counts. A
// peak is forgotten after peakFor, unless it is one of several separate bursts.
func (d demand) peak(h *history) (float64, time.Duration) {
	span := peakFor
	top := slices.Max(d.levels)
	quiet := true
	first := len(d.levels)
	for i, level := range d.levels {
		if quiet = quiet || level < top/8; quiet && level > top/4 {
			if quiet, first = false, min(first, i); i-first > h.count(riseOver) {
				span = modelSpan
			}
		}
	}
	levels := d.levels[max(0, len(d.levels)-h.count(span)):]
	peak := slices.Max(levels)
	return peak, span - time.Duration(len(levels)-slices.Index(levels, peak))*h.every
}

// margin returns the capacity to hold in addition to load until more instances
// can serve. It covers the rises that were typical within that time, up to
// little beyond the recent peak, and a rise that is in progress.
func (d demand) margin(load float64, h *history, reaction time.Duration) float64 {
	last := len(d.levels) - 1
	frames := h.count(reaction)
	var squares, step, before, rateBefore float64
	first := last - frames - h.count(trendOver)
	for i, level := range d.levels {
		if rise := level - d.levels[max(0, i-frames)]; rise > 0 {
			squares += rise * rise
		}
		if i > max(0, last-frames) {
			step = max(step, level-d.levels[i-1])
		} else if i >= first {
			before = max(before, level)
			rateBefore = max(rateBefore, h.frames[i].Use[Requests])
		}
	}
	typical := math.Sqrt(squares / float64(max(h.count(riseOver), last)))
	now := d.levels[last]
	slow := min(1, float64(reaction)/float64(slackFrom+noticeAfter))
	// A single step is no trend. Neither is the idle or startup CPU of added instances.
	rise := now - before - step
	if rate := h.newest().Use[Requests]; rate > 0 {
		rise = min(rise, now*(1-rateBefore/rate))
	}
	ahead := min(now, rise*float64(reaction+trendLag)/float64(reaction))
	peak, _ := d.peak(h)
	return max(slowLeast*slow*load, min(riseFactor*typical, abovePeak*peak-load), min(now, load)+ahead-load)
}

// extremes returns the lowest and highest mean load of the windows of the given
// number of frames that end in the newest period frames.
func (d demand) extremes(window, period int) (low, high float64) {
	levels := d.levels[max(0, len(d.levels)-window-period):]
	window = min(window, len(levels))
	low, sum := math.Inf(1), 0.0
	for i, level := range levels {
		if sum += level; i >= window {
			sum -= levels[i-window]
		}
		if i >= window-1 {
			low = min(low, sum/float64(window))
			high = max(high, sum/float64(window))
		}
	}
	return low, high
}
