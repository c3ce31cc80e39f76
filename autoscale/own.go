package autoscale

import (
	"cmp"
	"math"
	"time"
)

const (
	// ownRise is the part of a core, or of a smaller limit, by which usage must exceed what the requests explain.
	ownRise = 0.15
	// taskFor is how long a periodic task or a warm-up is assumed to last.
	taskFor = 30 * time.Second
	// longestTask is the time after which a full CPU counts as load. A backlog of work fills an added instance too.
	longestTask = 2 * time.Minute
)

// OwnUsage finds the CPU that each instance uses regardless of requests, such as for a periodic task or a cache that it fills.
// More instances do not lower that usage, so it is no load. It applies only to a service whose requests are
// counted. The zero value has seen no frames.
//
// Usage that rises without more requests is ignored for 30s, unless the requests in flight account for it. It may
// then add one instance. It is load if that lowers it, if requests queue or keep accounting for it while the instances
// serve, or if it fills the CPU for two minutes.
type OwnUsage struct {
	// cores and requests are the service's usual usage and request rate, and inFlight its usual requests in flight.
	cores, requests, inFlight float64
	frames                    int
	// lasted is the duration of the current rise. queued and explained are the durations for which requests have
	// queued in it, and have been in flight to account for it.
	lasted, queued, explained time.Duration
	test                      usageTest
	// ownFor and ownCores are the longest duration and the highest usage of the rises that were tested in vain, or 0.
	ownFor   time.Duration
	ownCores float64
}

// usageTest compares the highest usage of an instance in a rise with that after an instance was added.
type usageTest struct {
	count         int
	before, after float64
	// wasFull and isFull are set if the CPU limit hides those values.
	wasFull, isFull bool
	measured        time.Duration
}

// Mark records the next frame. It moves the instances' own usage from Use to OwnCPU, and may set TestCount.
func (u *OwnUsage) Mark(p Policy, f *Frame) {
	if f.Counted == 0 || f.Blind {
		return
	}
	p = p.WithDefaults()
	if u.frames == 0 {
		u.accept(f)
	}
	if !u.hasRisen(f, p.SampleEvery) {
		u.endRise()
		u.learn(f, p.SampleEvery)
		return
	}
	u.follow(f, p.SampleEvery)
	isKnown := u.lasted <= 2*u.ownFor+taskFor && f.cores() <= unprovenStep*u.ownCores
	isAdded := u.test.count > 0 && f.ready() > u.test.count
	isOverdue := !isKnown && !isAdded && u.lasted > taskFor
	isHigh := f.Use[CPU] > cmp.Or(p.Bands[CPU].Above, defaultBands()[CPU].Above)
	if u.isLoad(f) || (isOverdue && !isHigh) {
		*u = OwnUsage{}
		u.accept(f)
		return
	}
	if isHigh && !isKnown && !isAdded && (isOverdue || u.isInFlight(f)) {
		u.test = usageTest{count: f.ready(), before: max(u.test.before, f.cores()), wasFull: f.AtLimit()}
	}
	if u.test.count > 0 && !isKnown && (isHigh || isAdded) {
		f.TestCount = u.test.count + 1
	}
	usual := min(f.Use[CPU], u.cores/float64(f.ready())/cmp.Or(f.CPUs, 1))
	f.OwnCPU, f.Use[CPU], f.Throttled = f.Use[CPU]-usual, usual, 0
}

func (u *OwnUsage) accept(f *Frame) {
	u.cores, u.requests, u.inFlight, u.frames = f.cores()*float64(f.ready()), f.Use[Requests], f.Use[InFlight], 1
}

func (u *OwnUsage) learn(f *Frame, every time.Duration) {
	u.frames++
	weight := max(1/float64(u.frames), min(1, float64(every)/float64(costOver)))
	u.cores += weight * (f.cores()*float64(f.ready()) - u.cores)
	u.requests += weight * (f.Use[Requests] - u.requests)
	u.inFlight += weight * (f.Use[InFlight] - u.inFlight)
}

// hasRisen reports whether the usage is clearly higher than usual, although the request rate is not.
func (u *OwnUsage) hasRisen(f *Frame, every time.Duration) bool {
	rate, usual := f.Use[Requests], max(u.requests, idleRate)
	if rate > (1+flat)*usual+chance*math.Sqrt(usual/responsesOver.Seconds())+idleRate {
		return false
	}
	// One sample can have far more requests than the rate shows.
	most := (max(rate, usual) + chance*math.Sqrt(usual/every.Seconds())) / usual
	return f.cores() > (1+flat)*most*u.cores/float64(f.ready())+ownRise*min(1, cmp.Or(f.CPUs, 1))
}

// isInFlight reports whether enough additional requests are in flight to use the additional CPU.
func (u *OwnUsage) isInFlight(f *Frame) bool {
	return f.Use[InFlight]-u.inFlight > (f.cores()*float64(f.ready())-u.cores)/2
}

// isQueueing reports whether requests wait for the instances.
func (u *OwnUsage) isQueueing(f *Frame) bool {
	waiting := f.Use[InFlight] - 2*u.inFlight - queueDelay.Seconds()*f.Use[Requests]
	return waiting > float64(f.ready())+chance*math.Sqrt(u.inFlight+1)
}

// follow records a frame of the current rise.
func (u *OwnUsage) follow(f *Frame, every time.Duration) {
	u.lasted += every
	// A task that blocks the instances would block new ones too.
	isServing := f.Served > flat*f.Use[Requests] || u.lasted > taskFor
	if u.queued += every; !isServing || !u.isQueueing(f) {
		u.queued = 0
	}
	if u.explained += every; !isServing || !u.isInFlight(f) {
		u.explained = 0
	}
	t := &u.test
	if t.count > 0 && f.Counted > t.count {
		t.after, t.isFull, t.measured = max(t.after, f.cores()), t.isFull || f.AtLimit(), t.measured+every
	}
	if t.measured > 0 && !t.isFull && !t.isLower() {
		u.remember()
	}
}

// remember records that the current rise is the instances' own.
func (u *OwnUsage) remember() {
	u.ownFor, u.ownCores = max(u.ownFor, u.lasted), max(u.ownCores, u.test.before)
}

// isLoad reports whether more instances may help. A lower usage needs time as proof, because the new instance may
// just be the last one that warms up.
func (u *OwnUsage) isLoad(f *Frame) bool {
	hasFallen := u.test.measured > taskFor+taskFor/2 && u.test.isLower()
	staysFull := f.AtLimit() && u.lasted > longestTask
	return u.queued > queueProof || u.explained > 2*queueProof || hasFallen || staysFull
}

// isLower reports whether the usage fell by at least half as much as shared work would have, or fell below the limit.
func (t usageTest) isLower() bool {
	return (t.wasFull && !t.isFull) || t.after < t.before*(1-0.5/float64(t.count+1))
}

func (u *OwnUsage) endRise() {
	if u.test.count > 0 {
		u.remember()
	}
	u.lasted, u.queued, u.explained, u.test = 0, 0, 0, usageTest{}
}
