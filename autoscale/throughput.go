package autoscale

import (
	"math"
	"time"
)

const (
	// responsesOver is the period over which a frame's responses are counted.
	responsesOver = 4 * time.Second
	// busyThread is the usage in cores from which the CPU may be what an instance is short of.
	busyThread = 0.75
	// mostGrowth is the factor by which one measurement may raise the count.
	mostGrowth = 5
	// quickAgainAfter is the time after a scale-out within which responses are quick again if that has ended their queue.
	quickAgainAfter = 20 * time.Second
)

// throughput is what the frames show about the requests per second that an instance can serve. It is the capacity of
// instances that are full while they mostly wait, such as a pool of workers. Their CPU usage is mostly noise.
type throughput struct {
	// usable is the rate at which requests queue, or 0 if none is known: a recent guess, or else confirmed.
	usable, confirmed float64
	// measured is set if the frames hold the evidence for confirmed.
	measured bool
	// carried is the highest rate that an instance has sustained, which fades with age.
	carried float64
	// current is the queue in the newest frame, or zero if there is none.
	current overload
}

// overload follows one queue from its first frame.
type overload struct {
	from, frames int
	// holders is the count at the start, and carried and confirmed are from before the start.
	holders            int
	carried, confirmed float64
	// unchanged counts the frames before instances were added, and cpuFull those of them with a full CPU.
	unchanged, cpuFull int
	// mean is the rate of a full instance so far. best is its highest value, because clients that leave lower it.
	mean, best float64
	// dip is the fraction by which the responses fell at the start, as they do if a dependency slows down.
	dip float64
	// atMost is the lowest rate per instance at which the queue did not shrink.
	atMost float64
	// The service gave responses per second with count instances, and at most responsesSince with more.
	count                     int
	responses, responsesSince float64
	addedAt                   int
	// isFutile is set while the added instances have not helped, and wasFutile from then on.
	isFutile, wasFutile bool
}

// throughput learns from each queue in the history, starting with the rate that was confirmed before.
func (q *queues) throughput(confirmed float64) throughput {
	t := throughput{confirmed: confirmed}
	weight := min(0.5, float64(q.every)/float64(costOver))
	fade := 1 - float64(q.every)/float64(modelSpan)
	var guess, sustained, latency float64
	// A guess is confirmed once the service is calm and as quick as usual with more than provenAt instances, unless that is 0.
	var guessed, provenAt int
	// addedAt is the latest scale-out, and quickAt the latest frame soon after one whose responses were quick.
	var addedAt, quickAt int
	for i := range q.frames {
		f, o := &q.frames[i], &t.current
		each := f.Use[Requests] / float64(max(1, f.ready()))
		if f.ready() > q.frames[max(0, i-1)].ready() {
			addedAt = i
		}
		if i-addedAt <= q.count(quickAgainAfter) && f.Use[LatencyP50] <= (1+2*flat)*q.usualP50 {
			quickAt = i
		}
		if q.waiting(i) > 0 {
			if o.frames == 0 {
				*o = overload{from: i, holders: f.ready(), carried: t.carried, confirmed: t.confirmed, atMost: math.Inf(1)}
			}
			o.add(q, i)
			if rate := o.capacity(q, i); rate > 0 || o.isFutile {
				guess, guessed, provenAt = rate, i, 0
			}
			continue
		}
		if o.frames > 0 && guessed >= o.from {
			if guess = atLeast(guess, each); guess > 0 && o.provesCapacity(q) {
				provenAt = o.holders
			}
		}
		if provenAt > 0 && f.ready() > provenAt && quickAt >= addedAt && i-guessed <= q.count(guessFor) {
			t.confirmed, t.measured, provenAt = guess, true, 0
		}
		*o = overload{}
		sustained += weight * (each - sustained)
		latency += weight * (f.Use[LatencyP50] - latency)
		t.carried = max(fade*t.carried, sustained)
		if isSlow := q.usualP50 > 0 && latency > (1+flat)*q.usualP50; isSlow && i-guessed <= q.count(guessFor) {
			// Slower requests keep their workers for longer, so a guess holds for as long as they are slow.
			guessed = max(guessed, i-q.count(guessFor)/2)
		}
		guess, t.confirmed = atLeast(guess, sustained), atLeast(t.confirmed, sustained)
	}
	if t.usable = t.confirmed; guess > 0 && len(q.frames)-guessed <= q.count(guessFor) {
		t.usable = guess
	}
	if o := &t.current; o.frames > 0 {
		// A lock or a dependency may have lowered the rate, so the next instances are a test.
		t.usable = atLeast(t.usable, q.newest().Use[Requests]/float64(mostGrowth*max(1, o.count)))
	}
	return t
}

// atLeast raises a known capacity to a rate that instances serve without a queue.
func atLeast(capacity, rate float64) float64 {
	if capacity == 0 {
		return 0
	}
	return max(capacity, rate)
}

// add records frame i, in which requests still queue.
func (o *overload) add(q *queues, i int) {
	f := &q.frames[i]
	o.frames++
	inMean := float64(max(1, o.frames+1-q.count(responsesOver)))
	o.mean += (q.servedSince(o.from, i) - o.mean) / inMean
	if o.frames <= q.count(responsesOver) {
		o.dip = max(o.dip, 1-q.servedEach(i)/q.rate(max(0, o.from-q.count(costOver)), max(1, o.from)))
	}
	if o.best = max(o.best, o.mean); inMean == 1 {
		o.best = o.mean
	}
	if f.ready() > q.frames[max(0, i-1)].ready() && o.frames > 1 {
		o.addedAt = i
	}
	if o.addedAt > 0 {
		o.judgeAdded(q, i)
		return
	}
	o.unchanged++
	if f.Use[CPU] >= saturation || f.cores() >= busyThread {
		o.cpuFull++
	}
	o.count, o.responses = f.ready(), o.best*float64(f.ready())
	if o.isLasting(q) && !o.shrinks(q, i) && !q.isPaused(o.from, i) {
		o.atMost = q.rate(o.from, i+1)
	}
}

// judgeAdded decides whether the added instances have helped, once they have had the time.
func (o *overload) judgeAdded(q *queues, i int) {
	const leastGain = 0.25
	f := &q.frames[i]
	o.responsesSince = max(o.responsesSince, q.served(i))
	o.isFutile = false
	if i-o.addedAt < q.count(verdictAfter) || f.Warming > 0 || f.ready() <= o.count || o.shrinks(q, i) {
		return
	}
	gain := leastGain * float64(f.ready()-o.count) / float64(max(1, o.count))
	if o.responsesSince < (1+gain)*o.responses {
		o.isFutile, o.wasFutile = true, true
		return
	}
	// They have helped, but are too few.
	o.count, o.responses = f.ready(), o.responsesSince
	o.atMost = min(o.atMost, f.Use[Requests]/float64(f.ready()))
}

// shrinks reports whether the queue is going away. A request stays with the instance that got it, so a long queue
// shrinks only as fast as its holders serve.
func (o *overload) shrinks(q *queues, i int) bool {
	const part = 0.2
	then := max(o.from, i-q.count(verdictAfter))
	drained := o.best * float64(o.holders) * float64(i-then) * q.every.Seconds()
	return q.waiting(then)-q.waiting(i) > min(part*q.waiting(then), drained/2)
}

func (o *overload) isLasting(q *queues) bool { return o.frames >= q.count(queueProof) }

// isOfRequests reports whether the queue is measured in requests, rather than in CPU usage.
func (o *overload) isOfRequests() bool {
	return o.frames > 0 && o.best > 0 && 2*o.cpuFull <= o.unchanged
}

// capacity returns the rate that an instance can serve according to the queue up to frame i, or 0 if it shows none.
func (o *overload) capacity(q *queues, i int) float64 {
	if !o.isOfRequests() || o.isFutile || q.standing(o.from, i) {
		return 0
	}
	rate := min(o.best, o.atMost)
	switch {
	case o.isLasting(q) && (o.addedAt > 0 || !q.isPaused(o.from, i)):
	case q.isSurge(o.from, i):
		rate = max(rate, o.carried, o.confirmed)
	default:
		return 0
	}
	return rate
}

// provesCapacity reports whether the instances were the limit of a queue that has ended: each got more requests
// than shortly before, and kept responding. A slow dependency needs no more requests, and interrupts the responses.
func (o *overload) provesCapacity(q *queues) bool {
	const leastRise = 1.1
	if o.wasFutile || !o.isOfRequests() || o.dip > flat {
		return false
	}
	rate, minute := q.rate(o.from, o.from+o.unchanged), q.count(time.Minute)
	byChance := math.Sqrt(rate / float64(max(1, o.holders)) / (responsesOver + time.Duration(o.unchanged)*q.every).Seconds())
	for end := o.from; end > max(0, o.from-q.count(guessFor)); end -= minute {
		if rate > leastRise*q.rate(max(0, end-minute), end)+byChance {
			return true
		}
	}
	return false
}

// servedSince returns the rate of a full instance in frame i. The responses of a queue's first frames are counted
// over a period that starts before the queue.
func (q *queues) servedSince(from, i int) float64 {
	// A queue shows only after it has grown for a while.
	calm := from - q.count(time.Second)
	if calm >= 0 {
		if usual := q.frames[calm].Use[InFlight]; q.frames[from-1].Use[InFlight] < usual+chance*math.Sqrt(usual+1) {
			// This one has grown within a frame.
			calm = from - 1
		}
	}
	part := float64(i-calm) / float64(q.count(responsesOver))
	if !q.countsResponses || calm < 0 || part >= 1 {
		return q.servedEach(i)
	}
	return max(0, q.servedEach(calm)+(q.servedEach(i)-q.servedEach(calm))/part)
}

// arrivals returns the demand in requests per second. It is a long average, unless the rate jumps.
func (q *queues) arrivals() demand {
	const averageOver = 15 * time.Second
	d := demand{levels: make([]float64, len(q.frames)), cost: 1}
	weight := min(0.5, float64(q.every)/float64(averageOver))
	level := 0.0
	for i := range q.frames {
		f := &q.frames[i]
		// A jump needs a queue or a second sample as proof.
		proven := f.Use[Requests]
		if q.waiting(i) == 0 {
			proven = min(proven, q.frames[max(0, i-1)].Use[Requests])
		}
		switch {
		case f.Blind && f.Use[Requests] < level:
		case proven > level+chance*math.Sqrt(proven/responsesOver.Seconds()):
			level = proven
		case q.waiting(i) > 0:
			level += min(0.5, float64(q.every)/float64(smoothOver)) * (f.Use[Requests] - level)
		default:
			level += max(weight, 1/float64(i+1)) * (f.Use[Requests] - level)
		}
		d.levels[i] = level
	}
	return d
}
