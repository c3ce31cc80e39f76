package autoscale

import (
	"cmp"
	"math"
	"slices"
	"time"
)

const (
	// flat is the fraction by which CPU usage may vary while instances are
	// saturated.
	flat = 0.25
	// nearLimit is the fraction of the CPU limit above which a queue is
	// attributed to that limit.
	nearLimit = 0.8
	// ampleMemory is the fraction of the memory limit up to which memory is no
	// concern.
	ampleMemory = 0.5
	// oneCore is the least usage that counts as a saturated thread. It must last
	// for oneCoreFor if requests are not measured.
	oneCore    = 0.9
	oneCoreFor = 15 * time.Second
	// idleRate is the requests per second up to which an instance counts as idle.
	idleRate = 1
	// guessFor is how long an unconfirmed capacity applies.
	guessFor = 3 * time.Minute
	// While a capacity determines the count, it is retested by raising it by
	// usableDrift per hour, or by inheritedDrift after a deploy.
	usableDrift, inheritedDrift = 0.15, 2
)

// Estimate is the confirmed capacity of an instance, in the unit that was full when requests queued. A single
// thread uses one of eight cores, and four workers that mostly wait for a database serve 20 requests per second.
type Estimate struct {
	// Cores is 0 if there is no evidence of a capacity below the CPU limit.
	Cores float64 `json:"cores,omitzero"`
	// Requests is the requests per second, or 0 if there is no evidence of a limit other than the CPU.
	Requests float64 `json:"requests,omitzero"`
	// Inherited is set if the evidence is from an earlier version of the service.
	Inherited bool `json:"inherited,omitzero"`
}

// After returns the estimate updated with the newest of a service's frames. ofHost
// is set if the instances have no CPU limit.
func (e Estimate) After(p Policy, frames []Frame, ofHost bool) Estimate {
	if len(frames) == 0 {
		return e
	}
	h := historyUntil(frames[len(frames)-1].At, frames, p.resolved())
	h.frames = h.last(p.Span())
	q := queuesOf(h)
	c, t := q.capacity(e.Cores, ofHost), q.throughput(e.Requests)
	switch {
	case t.measured && !c.measured:
		return Estimate{Requests: t.confirmed}
	case c.measured || c.confirmed+t.confirmed == 0:
		return Estimate{Cores: c.confirmed, Requests: t.confirmed}
	}
	drift := usableDrift
	if e.Inherited {
		drift = inheritedDrift
	}
	e.Cores, e.Requests = c.confirmed, t.confirmed
	if f := h.newest(); f.ready() > p.Min {
		factor := 1 + drift*h.every.Hours()
		if f.cores() > e.Cores/2 {
			e.Cores *= factor
		}
		if f.Use[Requests] > e.Requests*float64(f.ready())/2 {
			e.Requests *= factor
		}
	}
	return e
}

// capacity is what the frames show about the cores that one instance can use.
type capacity struct {
	// limit is the CPU limit, or the host's cores. usable is the usage at which
	// requests queue, or 0 if none below the limit is known: a recent guess, or
	// else confirmed. proven is the highest sustained usage, which fades with age.
	limit, usable, confirmed, proven float64
	// measured is set if the frames hold the evidence for confirmed.
	measured bool
	// queueFrom is the first frame of the current queue, or -1 if there is none.
	queueFrom int
	// queuedAt is when requests had last been queueing for queueProof.
	queuedAt time.Time
}

// capacity learns from each queue in the history, starting with the cores that
// were confirmed before.
func (q *queues) capacity(before float64, ofHost bool) capacity {
	c := capacity{limit: 1, confirmed: before, queueFrom: -1}
	weight := min(0.5, float64(q.every)/float64(queueProof))
	fade := 1 - float64(q.every)/float64(modelSpan)
	var sustained, guess, earlier float64
	// tested is set once instances were added. Without that, a full host or database looks the same.
	var futile, evident, tested bool
	var single, guessed int
	for i := range q.frames {
		f := &q.frames[i]
		c.limit = cmp.Or(f.CPUs, c.limit)
		sustained += weight * (f.cores() - sustained)
		c.proven = max(fade*c.proven, sustained)
		if single++; !f.singleThreaded(ofHost) {
			single = 0
		} else if single >= q.count(oneCoreFor) && sustained >= oneCore {
			guess = 1
			guessed = i
			evident = ofHost
			tested = true
		}
		testing := guess > 0 || c.queueFrom >= 0
		tested = tested || (testing && f.ready() > q.frames[max(0, i-1)].ready())
		if q.waiting(i) == 0 {
			if evident && tested && guess > 0 {
				c.confirmed = guess
				c.measured = true
			}
			c.queueFrom = -1
			futile = false
			evident = false
		} else if c.queueFrom < 0 {
			if c.queueFrom = i; i-guessed > q.count(time.Minute) {
				earlier = guess
			}
		} else if (i+1-c.queueFrom)%q.count(queueProof) == 0 {
			c.queuedAt = f.At
			if futile = futile || q.stuck(c.queueFrom, i); futile {
				guess = 0
			} else if cores, sure := q.plateau(c.queueFrom, i, c.proven, earlier); cores > 0 {
				guess = cores
				guessed = i
				evident = sure
			}
		}
		guess, c.confirmed = c.unrefuted(guess, sustained), c.unrefuted(c.confirmed, sustained)
	}
	if c.usable = c.confirmed; guess > 0 && len(q.frames)-guessed <= q.count(guessFor) {
		c.usable = guess
	}
	return c
}

// unrefuted returns cores, or 0 if instances use more or their limit explains the queue.
func (c *capacity) unrefuted(cores, usage float64) float64 {
	if usage > (1+flat)*cores || cores > nearLimit*c.limit {
		return 0
	}
	return cores
}

// singleThreaded reports whether instances whose requests are not measured use one
// core. A higher CPU limit suggests more threads, so the usage must then match closely.
func (f *Frame) singleThreaded(ofHost bool) bool {
	cores := f.cores()
	roughlyOne := cores >= 1-flat && cores <= 1.05
	closeToOne := cores >= 0.98 && cores <= 1.02
	near := (ofHost && roughlyOne) || closeToOne
	return near && f.Use[Requests] == 0 && !f.Blind && f.CPUs > 0
}

// plateau returns the usage of an instance during the queue in the frames [from, i],
// or 0 if that is no capacity. evident is set if the instances were the limit: they
// did more than before, extra requests explain the queue, and it piled up, was in an accept
// queue, or returned at an earlier guess. A slow dependency needs no extra requests.
func (q *queues) plateau(from, i int, proven, earlier float64) (cores float64, evident bool) {
	f := &q.frames[i]
	to := min(i+1, from+q.count(time.Minute))
	cores, n := q.steady(from, to, func(f *Frame) int { return f.Counted })
	// The capacity of instances that mostly wait is their throughput, if that is measured. Without requests, those
	// in flight at an idle service are long polls or downloads.
	waits := cores < busyThread && f.Use[Requests] > 0
	idle := f.Queued == 0 && cores < leastCPU
	if n < q.count(queueProof) || waits || idle || q.standing(from, i) || cores < (1-flat)*proven {
		return 0, false
	}
	_, n = q.steady(from, to, (*Frame).ready)
	last := from + n - 1
	piled := q.waiting(last)-q.waiting(from+min(n/3, q.count(queueProof))) > chance*math.Sqrt(q.frames[last].Use[InFlight])
	start := max(0, from-q.count(time.Minute))
	before, _ := q.steady(start, from, func(*Frame) int { return 0 })
	extra := (q.rate(from, last+1) - q.rate(start, from)) * float64(n*q.frames[from].ready()) * q.every.Seconds()
	rose := before > 0 && cores > before && extra > (1-flat)*q.waiting(last)
	again := cores > 1.05*before && math.Abs(cores-earlier) < flat*earlier
	backedUp := q.frames[last].Queued > float64(f.ready())
	return max(cores, proven), rose && (piled || again || backedUp)
}

// rate returns the mean requests per second of an instance in the frames [from, to).
func (h *history) rate(from, to int) (mean float64) {
	for i := from; i < to; i++ {
		mean += h.frames[i].Use[Requests] / float64(max(1, h.frames[i].ready())*(to-from))
	}
	return mean
}

// finished returns the requests per second that an instance finished in frame i.
func (h *history) finished(i int) float64 {
	f := &h.frames[i]
	growth := (f.Use[InFlight] - h.frames[max(0, i-1)].Use[InFlight]) / h.every.Seconds()
	return max(0, f.Use[Requests]-max(0, growth)) / float64(max(1, f.ready()))
}

// line accumulates a least-squares fit.
type line struct{ n, x, y, xx, xy, yy float64 }

func (l *line) add(x, y float64) {
	l.n, l.x, l.y, l.xx, l.xy, l.yy = l.n+1, l.x+x, l.y+y, l.xx+x*x, l.xy+x*y, l.yy+y*y
}

// fit returns the line. ok is set if it rises and explains most of the variance.
func (l *line) fit() (intercept, slope float64, ok bool) {
	const leastFit = 0.7
	xx := l.xx - l.x*l.x/l.n
	xy := l.xy - l.x*l.y/l.n
	yy := l.yy - l.y*l.y/l.n
	return (l.y - xy/xx*l.x) / l.n, xy / xx, xy > epsilon && xy*xy >= leastFit*xx*yy
}

// byMemory returns the cores that an instance uses when its memory is nearly
// full, or 0 if memory is ample or does not follow the load. It fits a line to
// the frames. A fixed footprint, a leak and a heap that never shrinks do not fit.
func (h *history) byMemory() float64 {
	const full = 0.9
	l := line{}
	most := 0.0
	for i := range h.frames {
		if f := &h.frames[i]; f.Counted > 0 && f.Warming == 0 {
			l.add(f.cores(), f.Use[Memory])
			most = max(most, f.Use[Memory])
		}
	}
	// Memory that is nearly full at a low load is mostly a footprint.
	if base, slope, ok := l.fit(); ok && most > ampleMemory && int(l.n) >= h.count(leastSpan) && base < full-flat {
		return (full - base) / slope
	}
	return 0
}

// idleCores returns the usage of an instance without requests, or 0 if the frames do
// not show it. It fits the rate to the usage, so that noise lowers the result.
func (q *queues) idleCores() float64 {
	var l line
	for i := range q.frames {
		if f := &q.frames[i]; f.Counted > 0 && f.Warming == 0 && !f.Blind && !f.AtLimit() && q.waiting(i) == 0 {
			l.add(f.cores(), f.Use[Requests]/float64(f.ready()))
		}
	}
	if rate, slope, ok := l.fit(); ok && int(l.n) >= q.count(leastSpan) {
		return max(0, -rate/slope)
	}
	return 0
}

// against returns the history with CPU utilization relative to the given number
// of cores.
func (h history) against(cores float64) history {
	h.frames = slices.Clone(h.frames)
	for n := range h.frames {
		f := &h.frames[n]
		f.Use[CPU] = min(1, f.cores()/cores)
		f.CPUs = cores
	}
	return h
}
