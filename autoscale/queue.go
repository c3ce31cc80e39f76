package autoscale

import (
	"math"
	"slices"
	"time"
)

const (
	// queueDelay is the extra time per request at which requests count as
	// queueing.
	queueDelay = 100 * time.Millisecond
	// chance is the number of standard deviations that count as random.
	chance = 3
	// queueProof is how long a queue must last to reveal a limit. Requests in
	// flight may be counted only every 3s, and one count can be a hiccup.
	queueProof = 4 * time.Second
	// surgeRise is the factor by which the request rate rises in a surge.
	surgeRise = 1.5
	// verdictAfter is how long added instances get to raise the throughput.
	verdictAfter = 5 * time.Second
)

// queues finds the requests that wait in a history.
type queues struct {
	history
	// usual is the time in seconds that a request is in flight if it does not
	// queue, or +Inf if unknown.
	usual float64
	// usualP50 is the median latency at that time, or 0 if unknown.
	usualP50 float64
	// waits holds the requests that queue in each frame.
	waits []float64
	// countsResponses is set if the frames have Served.
	countsResponses bool
	// hasBursts is set if a queue has started like a surge, but had stopped growing by its second frame.
	hasBursts bool
}

func queuesOf(h history) queues {
	q := queues{history: h, usual: math.Inf(1), waits: make([]float64, len(h.frames))}
	q.findUsual()
	// long is the number of long requests, such as polls. slowest is the highest recent p95 latency without a queue.
	var long, slowest float64
	// longBefore is long without the previous frame.
	var longBefore float64
	fade := min(1, float64(h.every)/float64(time.Minute))
	for i := range h.frames {
		f := &h.frames[i]
		q.countsResponses = q.countsResponses || f.Served > 0
		excess, least := q.excess(f)
		hasRisen := f.Use[Requests] > surgeRise*h.frames[max(0, i-h.count(queueProof))].Use[Requests]
		if hasRisen && f.Use[LatencyP95] > slowest+2*queueDelay.Seconds() {
			// The latency confirms a queue, whose first responses were still quick, so only chance needs ruling out.
			long, least = min(long, longBefore), min(least, queueDelay.Seconds()*f.Use[Requests]+chance*math.Sqrt(q.usual*f.Use[Requests]+1))
		}
		if longBefore = long; q.isQuick(f, slowest) {
			// Requests that queue would delay the others.
			long = max(long, excess)
		}
		switch {
		case f.OwnCPU+h.frames[max(0, i-1)].OwnCPU > 0:
			// The requests wait for a task that new instances would run too.
		case f.Queued > queueDelay.Seconds()*f.Use[Requests]+float64(f.ready()):
			q.waits[i] = max(f.Queued, excess-long)
		case excess-long > least+chance*math.Sqrt(long):
			q.waits[i] = excess - long
		default:
			slowest = max((1-fade)*slowest, f.Use[LatencyP95])
		}
		long -= fade * max(0, long-max(0, excess))
	}
	for i := 1; i < len(h.frames)-1 && !q.hasBursts; i++ {
		q.hasBursts = q.isBurst(i)
	}
	return q
}

// isBurst reports whether a surge seemed to start in frame i, and the same instances had caught up with it a frame later.
func (q *queues) isBurst(i int) bool {
	isSameCount := q.frames[i+1].ready() == q.frames[i].ready()
	return q.waiting(i-1) == 0 && q.waiting(i+1) < q.waiting(i) && isSameCount && q.isOutrun(i, i)
}

// findUsual applies Little's law to stretches of frames that are long enough to
// average out chance, and takes the lowest latency as the usual one.
func (q *queues) findUsual() {
	const leastFrames, leastInFlight = 5, 100
	var inFlight, requests, medians float64
	n := 0
	for i := range q.frames {
		f := &q.frames[i]
		if f.Blind {
			continue
		}
		mean := inFlight / float64(max(1, n))
		isJump := f.Use[InFlight] > 2*mean+chance*math.Sqrt(mean+1)
		hasRisen := requests > 0 && f.Use[Requests] > surgeRise*requests/float64(n)
		if isJump && hasRisen && n >= leastFrames && math.IsInf(q.usual, 1) {
			// A surge would spoil the only stretch there is. It is short, so chance may have lowered its count.
			q.usual, q.usualP50 = (inFlight+math.Sqrt(inFlight)+1)/requests, medians/requests
		}
		inFlight += f.Use[InFlight]
		requests += f.Use[Requests]
		medians += f.Use[LatencyP50] * f.Use[Requests]
		n++
		last := i == len(q.frames)-1 && math.IsInf(q.usual, 1)
		longEnough := n >= leastFrames && inFlight >= leastInFlight
		if requests > 0 && (last || longEnough) {
			if inFlight/requests < q.usual {
				q.usual, q.usualP50 = inFlight/requests, medians/requests
			}
			inFlight, requests, medians, n = 0, 0, 0, 0
		}
	}
}

// excess returns the requests in flight beyond those that the usual latency explains, and the least
// excess that chance cannot explain.
func (q *queues) excess(f *Frame) (excess, least float64) {
	if f.Blind || math.IsInf(q.usual, 1) {
		return 0, 0
	}
	expected := q.usual * f.Use[Requests]
	return f.Use[InFlight] - expected, max(expected, queueDelay.Seconds()*f.Use[Requests]) + chance*math.Sqrt(expected+1)
}

// isQuick reports whether a frame has responses, and they are no slower than without a queue.
func (q *queues) isQuick(f *Frame, slowest float64) bool {
	delay := queueDelay.Seconds()
	isServing := f.Served > 0 && f.Use[LatencyP50] > 0 && f.Queued == 0 && !f.AtLimit()
	return isServing && f.Use[LatencyP50] < (1+flat)*q.usualP50+delay && f.Use[LatencyP95] < slowest+delay
}

// waiting returns the number of requests that queue in frame i, or 0 if chance or long requests can explain them.
func (q *queues) waiting(i int) float64 { return q.waits[i] }

// served returns the service's responses per second in frame i.
func (q *queues) served(i int) float64 {
	if q.countsResponses {
		return q.frames[i].Served
	}
	return q.finished(i) * float64(q.frames[i].ready())
}

// servedEach returns the responses per second of the busiest instances in frame i.
func (q *queues) servedEach(i int) float64 {
	if q.countsResponses {
		return q.frames[i].ServedEach
	}
	return q.finished(i)
}

// isSurge reports whether the queue in the frames [from, i] is a surge rather than a hiccup. In its first frame,
// a surge looks like a burst. That frame counts only until there is a second, and only if the service has had no bursts.
func (q *queues) isSurge(from, i int) bool {
	isProven := from < i || (i == len(q.frames)-1 && !q.hasBursts)
	return isProven && q.isOutrun(from, i)
}

// isOutrun reports whether more requests explain the queue in the frames [from, i]: it grows, requests arrive
// much faster than before, and the instances still serve. A lock stops the responses.
func (q *queues) isOutrun(from, i int) bool {
	calm := from - q.count(queueProof)
	if calm <= 0 || q.waiting(i) <= q.waiting(i-1) {
		return false
	}
	f, usual := &q.frames[i], q.rate(max(0, calm-q.count(time.Minute)), calm)
	hasRisen := f.Use[Requests] > surgeRise*usual*float64(q.frames[from].ready())
	isSlower := f.Use[LatencyP95] > q.frames[calm].Use[LatencyP95]+queueDelay.Seconds()
	isServing := q.finished(i)+q.finished(i-1) > usual
	if q.countsResponses {
		isServing = q.servedSince(from, i) > (1-flat)*usual
	}
	return hasRisen && isServing && (isSlower || f.Queued > max(float64(f.ready()), q.waiting(i)/2))
}

// isPaused reports whether the instances do half as much in frame i as before the queue that has just
// started in frame from. They then wait for something else, such as a lock.
func (q *queues) isPaused(from, i int) bool {
	calm := max(0, from-q.count(queueProof))
	before, f := &q.frames[calm], &q.frames[i]
	if f.ready() > before.ready() || f.At.Sub(before.At) >= pauseFor || q.isSurge(from, i) {
		return false
	}
	if before.Use[Requests] == 0 {
		return f.cores() < before.cores()/2
	}
	usual := q.rate(max(0, calm-q.count(time.Minute)), calm+1)
	// The queue outlasts the pause, so the first responses afterward do not show a capacity either.
	var latest, mean float64
	for n := from; n <= i; n++ {
		latest = min(q.servedSince(from, n), q.finished(n))
		mean += latest / float64(i-from+1)
	}
	return min(latest, mean) < usual/2
}

// turnedBlind reports whether requests were counted earlier in the history but are not
// now, which may hide a queue. An nginx that is full has that effect.
func (h *history) turnedBlind() bool {
	return h.newest().Blind && slices.ContainsFunc(h.frames, func(f Frame) bool { return !f.Blind })
}

// count returns the number of frames in d, and at least 2.
func (h *history) count(d time.Duration) int { return max(2, int(d/h.every)) }

// cores returns the CPU usage of an instance in cores, or as a fraction of its
// limit if the frame has no core count.
func (f *Frame) cores() float64 {
	if f.CPUs > 0 {
		return f.Use[CPU] * f.CPUs
	}
	return f.Use[CPU]
}

// steady returns the mean usage of an instance in the frames [from, to), up to
// the first change of the count, and the number of frames in that mean.
func (h *history) steady(from, to int, count func(*Frame) int) (cores float64, n int) {
	for i := from; i < to && h.frames[i].Counted > 0 && count(&h.frames[i]) == count(&h.frames[from]); i++ {
		cores += h.frames[i].cores()
		n++
	}
	return cores / float64(max(1, n)), n
}

// stuck reports whether the queue that started in frame from has outlasted a
// scale-out in frame i, and the added instances have added almost no throughput.
func (q *queues) stuck(from, i int) bool {
	const leastGain, shrunk = 0.25, 0.8
	n := q.count(verdictAfter)
	f := &q.frames[i]
	before := q.frames[from].ready()
	then := i + 1 - n
	if then <= from || f.ready() <= before || f.Warming > 0 || f.AtLimit() || q.waiting(i) < shrunk*q.waiting(then) {
		return false
	}
	was, _ := q.steady(from, then, (*Frame).ready)
	is, frames := q.steady(then, i+1, (*Frame).ready)
	return frames == n && is*float64(f.ready()) < was*(float64(before)+leastGain*float64(f.ready()-before))
}

// standing reports whether a queue that seems to start in frame from is much
// older: the history is too short to show its start, or about as many requests
// were in flight well before.
func (q *queues) standing(from, i int) bool {
	before := from - q.count(time.Minute)
	f := &q.frames[i]
	if before < 0 {
		return len(q.frames) > q.count(modelSpan-time.Minute)
	}
	return f.Queued == 0 && f.Use[InFlight] < 1.5*q.frames[before].Use[InFlight]
}
