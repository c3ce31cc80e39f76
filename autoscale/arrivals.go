package autoscale

import (
	"math"
	"slices"
	"time"
)

const (
	// learnedFrom is how many frames below saturation it takes to know what a
	// request costs.
	learnedFrom = 10
	// teaches is the use of CPU from which a frame says what a request costs: what
	// an idle instance uses by itself would count as theirs.
	teaches = 0.1
	// soonest is the least time in which a pile of requests is to be answered.
	soonest = time.Second
	// longWait is a wait in a queue that is too long.
	longWait = 500 * time.Millisecond
	// riseHolds is how far ahead a rise of two seconds is believed, where new instances
	// serve at once. A longer trend is believed for trendHolds times as long as it
	// has been there.
	riseHolds  = 2 * time.Second
	trendHolds = 2
	// usualFrom to usualTo is the time before the newest frame that shows how much the load
	// varies from one frame to the next.
	usualFrom, usualTo = time.Minute, 8 * time.Second
)

// demand is the CPU that the requests of clients need, in instances' worth.
type demand struct {
	// arriving is for those that arrive; piled for those that wait already, if
	// they were to be answered within a second.
	arriving, piled float64
	// cost is that of one request a second.
	cost float64
	// chance is how much the load differs from one frame to the next without a reason.
	chance float64
}

// backlog is what it takes to answer the pile that there will be when instances
// serve that are started now. Who has waited for that long is answered within
// the same time again, so a slow start does not order for one moment more than
// could ever be of use.
func (d demand) backlog(ready int, timeToServe time.Duration) float64 {
	until := timeToServe.Seconds()
	pile := d.piled + max(0, d.arriving-float64(ready))*until
	return pile / max(soonest.Seconds(), until)
}

// stands reports whether requests will still wait for long in a second from now. Where clients
// give up, or send their next request only after an answer, a pile stops growing however much
// they want: what arrives then seems to fit.
func (d demand) stands(ready int) bool {
	const proof = 3
	left := d.piled - max(0, float64(ready)-d.arriving)*soonest.Seconds()
	return left-proof*d.chance > longWait.Seconds()*float64(ready)
}

// demand is what the clients ask for in the newest window; false where that is
// not known. At saturation the use of CPU only says what is served. What
// arrives besides piles up in flight, or is missing from there where a pile is
// being answered. The cost of a request is what the span has taught.
func (h history) demand(window, span time.Duration) (demand, bool) {
	cost, ok := h.costOfRequest(span)
	if !ok {
		return demand{}, false
	}
	frames := h.last(window + h.every)
	first, last := &frames[0], h.newest()
	took := last.At.Sub(first.At)
	if took <= 0 {
		return demand{}, false
	}
	busy := 0.0
	for i := range frames[1:] {
		f := &frames[1+i]
		if f.Blind {
			return demand{}, false
		}
		busy += served(&frames[i], f)
	}
	busy /= float64(len(frames) - 1)
	growth := (last.Use[InFlight] - first.Use[InFlight]) / took.Seconds()
	return demand{
		arriving: max(0, busy+cost*growth),
		piled:    max(0, cost*last.Use[InFlight]-h.usualLatency(span)*busy),
		cost:     cost,
		chance:   max(cost*math.Sqrt(last.Use[Requests]), h.variation(cost)),
	}, true
}

// withoutPiles is the history of a span without the CPU that went to requests which had waited:
// they do not come again. Nor does it have instances that had just joined use any.
func (h history) withoutPiles(span time.Duration) history {
	cost, known := h.costOfRequest(span)
	if !known {
		return h
	}
	frames := slices.Clone(h.last(span + h.every))
	for n := len(frames) - 1; n > 0; n-- {
		f, before := &frames[n], &frames[n-1]
		load := min(served(before, f), arrived(before, f, cost))
		if load < f.busy() && !f.Blind && !before.Blind {
			f.Use[CPU] = max(0, load) / float64(f.ready())
		}
	}
	h.frames = frames
	return h
}

// variation is the standard deviation of the load from one frame to the next, before the
// newest ones, which may be the beginning of something else.
func (h history) variation(cost float64) float64 {
	frames := h.last(usualFrom)
	sum, n, was := 0.0, 0, 0.0
	for i := 1; i < len(frames)-int(usualTo/h.every); i++ {
		load := arrived(&frames[i-1], &frames[i], cost)
		if i > 1 {
			sum += (load - was) * (load - was) / 2
			n++
		}
		was = load
	}
	return math.Sqrt(sum / float64(max(1, n)))
}

// served is the CPU that was in use between two frames. Instances that have joined by the
// second one had nothing to do before.
func served(before, f *Frame) float64 {
	return float64(min(before.ready(), f.ready())) * f.Use[CPU]
}

// arrived is the load that came between two frames: what was served, and what has piled up.
func arrived(before, f *Frame, cost float64) float64 {
	return served(before, f) + cost*(f.Use[InFlight]-before.Use[InFlight])/max(f.At.Sub(before.At).Seconds(), epsilon)
}

// rise is what comes on top of that if the load goes on rising as it has for two seconds.
// Where new instances serve at once, it is better to have too many of them, as they leave soon.
func (h history) rise(d demand, tight float64) float64 {
	frames := h.last(2*time.Second + 2*h.every)
	middle := (len(frames) - 2) / 2
	if middle < 1 {
		return 0
	}
	first, second := arrived(&frames[0], &frames[1], d.cost), arrived(&frames[middle], &frames[middle+1], d.cost)
	return tight * riseHolds.Seconds() * max(0, min(second-first, d.arriving-second)-d.chance)
}

// ahead is what will arrive by the time that instances serve which are started now, if the
// load goes on rising as it does: the longer it has, the longer it is believed to.
func (h history) ahead(d demand, timeToServe time.Duration) float64 {
	most := d.arriving
	for _, over := range [...]time.Duration{5 * time.Second, 10 * time.Second, 20 * time.Second} {
		most = max(most, d.arriving+h.trend(d, over)*min(timeToServe, trendHolds*over).Seconds())
	}
	return most
}

// trend is by how much the load has risen in a second, over some time. What rose the most in
// two neighbouring parts of it is left out, as that may be a step, of which a sample has seen
// a part.
func (h history) trend(d demand, over time.Duration) float64 {
	const parts = 4
	frames := h.last(max(over, (parts+1)*h.every))
	last := len(frames) - 1
	if last < parts {
		return 0
	}
	before, load, rose, step := &frames[0], frames[0].busy(), 0.0, 0.0
	for part := 1; part <= parts; part++ {
		f, then := &frames[last*part/parts], d.arriving
		took := f.At.Sub(before.At).Seconds()
		if took <= 0 {
			return 0
		}
		if part < parts {
			then = f.busy() + d.cost*max(0, f.Use[InFlight]-before.Use[InFlight])/took
		}
		step = max(step, rose+then-load)
		before, load, rose = f, then, then-load
	}
	took := h.newest().At.Sub(frames[0].At).Seconds() * (parts - 2) / parts
	return max(0, d.arriving-frames[0].busy()-step) / took
}

// costOfRequest is the CPU time of a request in instances' worth, learned from
// the frames in which the limit hid nothing.
func (h history) costOfRequest(span time.Duration) (float64, bool) {
	learned, busy, requests := 0, 0.0, 0.0
	frames := h.last(span)
	for i := range frames {
		f := &frames[i]
		if !f.typical() {
			continue
		}
		learned++
		busy += f.busy()
		requests += f.Use[Requests]
	}
	if learned < learnedFrom || busy <= 0 {
		return 0, false
	}
	return busy / requests, true
}

// usualLatency is for how many seconds a request is in flight where it does not wait for the
// CPU, by Little's law. What waits for a database or for news needs no more instances.
func (h history) usualLatency(span time.Duration) float64 {
	inFlight, requests := 0.0, 0.0
	frames := h.last(span)
	for i := range frames {
		if f := &frames[i]; f.typical() {
			inFlight += f.Use[InFlight]
			requests += f.Use[Requests]
		}
	}
	return inFlight / max(requests, epsilon)
}

// typical reports whether a frame shows what requests take where no limit holds them up.
func (f *Frame) typical() bool {
	return !f.Blind && f.Counted > 0 && f.Use[Requests] > 0 && f.Use[CPU] >= teaches && !f.AtLimit()
}

// busy is the CPU in use, in instances' worth. Those that were not measured are
// taken to have as many requests as the others.
func (f *Frame) busy() float64 { return float64(f.ready()) * f.Use[CPU] }
