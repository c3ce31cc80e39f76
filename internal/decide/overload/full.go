package overload

import "math"

const (
	// fullTolerance is the seconds that requests may wait in the instances of a full site. It keeps every worker busy.
	fullTolerance = 2
	// distrust is the seconds after a useless limit in which no other starts.
	distrust = 20
)

// full limits all requests of a site whose requests wait for each other.
//
// Late requests may also wait for a dependency, or for callers that bypass nginx. Holding would then cost
// throughput and leave them late. So a limit starts as a trial, and ends whenever it costs throughput.
type full struct {
	// value is 0 while there is no limit.
	value float64
	// late is the fraction of requests that are late, which most have been since lateAt. usual is their usual latency.
	late, usual mean
	lateAt      float64
	clients     clients
	// capacity is the throughput of some instances while requests are late.
	capacity, instances float64
	growth              growth
	// ghosts is the estimated number of requests on which the instances work although their clients have left.
	ghosts float64
	// missing counts the responses that the limit has cost.
	missing float64
	// trial is nil once the limit has proved itself.
	trial *trial
	// failedAt is the time at which a limit last proved useless, and failures their number since the trouble began.
	failedAt float64
	failures int
}

// trial counts the responses since a limit began, apart from the time in which ghosts took the capacity.
type trial struct {
	// isFree is set if most clients were giving up.
	isFree            bool
	seconds, answered float64
	// backlog is the number of open requests at the start.
	backlog float64
	// reachedAt is the time at which the open requests had fallen to the limit, and since counts the requests after that.
	reachedAt float64
	since     Counts
}

func (f *full) decide(in step, crowd *crowd) {
	f.observe(in)
	// The heavy requests may be long polls. They have their own limit if there are others.
	limited, exempt := in.total.all(), 0.0
	if !crowd.others.isGone(in.now) {
		limited, exempt = in.total.Others, in.total.Heavy.Open
	}
	if limited.Timed > 0 {
		f.usual = mean(limited.Usual / limited.Timed)
	}
	if crowd.value > 0 && in.total.Heavy.demand() > in.total.Others.demand() {
		f.value = 0
		return
	}
	if f.value == 0 && (crowd.areOthersTimely(in.now) || !f.startsTrial(in, crowd.value > 0)) {
		return
	}
	f.value = exempt + max(1, max(f.capacity, f.growth.expected)*(float64(f.usual)+f.delay()))
	if f.isUseless(in) {
		f.value, f.failedAt, f.failures = 0, in.now, f.failures+1
	}
}

func (f *full) observe(in step) {
	c, rates := in.all(), in.total.all()
	f.late.add(c.Late/(c.Late+c.Timely), c.Late+c.Timely)
	if f.lateAt == 0 && f.late > most {
		f.lateAt = in.now
	}
	f.clients.record(c, rates.Held)
	f.ghosts = max(0, f.ghosts+c.Left-max(0, fall*f.capacity-rates.Answered)*in.elapsed)
	if rates.Left < (1-aim)*rates.Answered && rates.Answered > fall*f.capacity {
		f.ghosts = 0
	}
	f.growth.observe(in, f.capacity)
	if in.Instances > 0 {
		f.capacity, f.instances = f.capacity*min(1, in.Instances/max(1, f.instances)), in.Instances
	}
	// A limit that followed a falling throughput would lower it further, so the capacity only rises.
	switch {
	case f.hasGhosts():
	case f.value == 0:
		f.capacity = max(rates.Answered, f.capacity*math.Exp(-in.elapsed/stuck))
	case f.growth.isRecent():
		f.capacity = max(f.capacity, rates.Answered)
	case f.trial == nil && rates.Answered > f.capacity:
		f.capacity += (rates.Answered - f.capacity) * in.elapsed / stuck
	}
}

func (f *full) hasGhosts() bool { return f.ghosts > f.capacity/few }

// isCatchingUp reports whether added instances work off a backlog whose clients still wait.
func (f *full) isCatchingUp() bool { return f.growth.isRecent() && !f.clients.areLeaving() }

// order returns Limits.Patience and Limits.Trial.
func (f *full) order() (patience float64, isTrial bool) {
	if f.isCatchingUp() {
		// The backlog is late anyway. In order of arrival, it would make the requests behind it late too.
		return calm, false
	}
	return f.clients.patienceLimit(), f.trial != nil
}

// delay is the seconds for which the limit lets requests wait in the instances.
func (f *full) delay() float64 {
	switch {
	case f.isCatchingUp(), f.trial != nil && !f.trial.isFree:
		return noDelay
	case f.clients.areLeaving():
		return min(fullTolerance, max(crowdTolerance, float64(f.clients.patience)/few))
	}
	return aim * fullTolerance
}

// startsTrial starts a trial in a surge that the responses do not follow, or once most clients give up on
// a site that was still responding. A trial holds all requests until the backlog is gone, so a surge must be new or mild.
func (f *full) startsTrial(in step, isCrowded bool) bool {
	rates, usual := in.total.all(), in.total.usual
	if f.late < most || in.total.Seconds < crowdTolerance {
		return false
	}
	arrived := rates.Arrived
	if isCrowded {
		arrived = in.total.Others.Arrived
	}
	isOutrun := arrived-rates.Answered > math.Sqrt(arrived) && arrived > rise*usual+2*math.Sqrt(usual)
	// A queue raises the throughput and a dependency lowers it, which a larger surge makes up for. A trial
	// on few responses would take too long.
	isSurge := isOutrun && rates.Answered > max(2*few, 2*usual*usual/arrived)
	isCheap := rates.Open < fullTolerance*rates.Answered || in.now-f.lateAt < fullTolerance
	isDeserted := f.clients.leaving > most && f.capacity > max(2, usual/few)
	if (isSurge && isCheap && f.failures == 0) || (isDeserted && (f.failures < 2 || in.now-f.failedAt > distrust)) {
		f.trial, f.missing = &trial{isFree: isDeserted, backlog: rates.Open}, 0
		if !isDeserted {
			f.capacity = rates.Answered
		}
		return true
	}
	return false
}

// isUseless reports whether the limit costs throughput, or has failed its trial.
func (f *full) isUseless(in step) bool {
	total := in.total.all()
	if f.trial != nil && (f.hasGhosts() || f.isCatchingUp()) {
		*f.trial = trial{isFree: f.trial.isFree, backlog: total.Open + f.capacity}
	}
	if f.hasGhosts() {
		return false
	}
	f.missing += fall*f.capacity*in.elapsed - in.all().Answered
	// Requests that share a CPU end in batches, so the responses may lead and lag by a part of the open requests.
	slack := total.Open/few + 2*math.Sqrt(f.capacity)
	if f.missing = max(-slack-f.capacity, f.missing); total.Held == 0 {
		f.missing = min(0, f.missing)
	}
	return f.missing > slack || (f.trial != nil && f.failsTrial(in))
}

// failsTrial reports whether requests are still late under the limit. If they were failing anyway, they need only succeed.
func (f *full) failsTrial(in step) bool {
	t, c := f.trial, in.all()
	t.seconds, t.answered = t.seconds+in.elapsed, t.answered+c.Answered
	f.capacity = max(f.capacity, t.answered/max(1, t.seconds))
	if t.reachedAt == 0 && in.total.all().Open < f.value+in.total.hosts+1 {
		t.reachedAt = in.now
	} else if t.reachedAt > 0 && in.now-t.reachedAt > f.delay()+float64(f.usual) {
		t.since = t.since.plus(c, 1)
	}
	good, bad := t.since.Timely, t.since.Late
	if t.isFree {
		good, bad = t.since.Answered, few*t.since.Left
	}
	if good > bad+several && (!t.isFree || good > 2*f.capacity) {
		f.trial = nil
	}
	isBypassed := t.reachedAt == 0 && t.answered > 2*t.backlog+several
	return isBypassed || bad > good+few+math.Sqrt(f.value)
}
