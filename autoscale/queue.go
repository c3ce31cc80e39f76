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
	// verdictAfter is how long added instances get to raise the throughput.
	verdictAfter = 5 * time.Second
)

// queues finds the requests that wait in a history.
type queues struct {
	history
	// usual is the time in seconds that a request is in flight if it does not
	// queue, or +Inf if unknown.
	usual float64
}

// queuesOf applies Little's law to stretches of frames that are long enough to
// average out chance, and takes the lowest latency as the usual one.
func queuesOf(h history) queues {
	const leastFrames, leastInFlight = 5, 100
	q := queues{history: h, usual: math.Inf(1)}
	inFlight := 0.0
	requests := 0.0
	n := 0
	for i := range h.frames {
		f := &h.frames[i]
		if f.Blind {
			continue
		}
		inFlight = inFlight + f.Use[InFlight]
		requests = requests + f.Use[Requests]
		n = n + 1
		last := i == len(h.frames)-1 && math.IsInf(q.usual, 1)
		longEnough := n >= leastFrames && inFlight >= leastInFlight
		if requests > 0 && (last || longEnough) {
			q.usual = min(q.usual, inFlight/requests)
			inFlight = 0
			requests = 0
			n = 0
		}
	}
	return q
}

// waiting returns the number of requests that queue in frame i, or 0 if chance
// can explain them.
func (q *queues) waiting(i int) float64 {
	f := &q.frames[i]
	delayed := queueDelay.Seconds() * f.Use[Requests]
	if f.Queued > delayed+float64(f.ready()) {
		return f.Queued
	}
	if f.Blind || f.Use[InFlight] <= delayed || math.IsInf(q.usual, 1) {
		return 0
	}
	expected := q.usual * f.Use[Requests]
	if more := f.Use[InFlight] - expected; more > max(expected, delayed)+chance*math.Sqrt(expected+1) {
		return more
	}
	return 0
}

// isSurge reports whether more requests explain the queue that started in frame from, which is then
// no hiccup: they arrive much faster than before, and the instances still serve but make them wait.
// Long polls leave the other responses as quick as they were, and a lock stops them.
func (q *queues) isSurge(from int) bool {
	const leastRise = 1.5
	last, calm := len(q.frames)-1, from-q.count(queueProof)
	if calm <= 0 || from == last || q.waiting(last) <= q.waiting(last-1) {
		return false
	}
	f, usual := q.newest(), q.rate(max(0, calm-q.count(time.Minute)), calm)
	hasRisen := f.Use[Requests] > leastRise*usual*float64(q.frames[from].ready())
	isSlower := f.Use[LatencyP95] > q.frames[calm].Use[LatencyP95]+queueDelay.Seconds()
	isServing := q.finished(last)+q.finished(last-1) > usual
	return hasRisen && isServing && (isSlower || f.Queued > float64(f.ready()))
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
