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
)

// OwnUsage finds the CPU that each instance uses regardless of requests, such as for a periodic task or a cache that it fills.
// More instances do not lower that usage, so it is no load. It applies only to a service whose requests are
// counted. The zero value has seen no frames.
//
// Usage that rises without more requests is ignored for 30s, unless the requests in flight account for it. It may
// then add one instance. If that lowers the usage, or if requests queue while the instances serve, it is load.
type OwnUsage struct {
	// cores and requests are the service's usual usage and request rate, and inFlight its usual requests in flight.
	cores, requests, inFlight float64
	frames                    int
	// lasted is the duration of the current rise, and queued the duration of a queue in it.
	lasted, queued time.Duration
	test           usageTest
	// ownFor is the duration of the longest rise that was tested in vain, or 0.
	ownFor time.Duration
}

// usageTest compares the highest usage of an instance in a rise with that after an instance was added.
type usageTest struct {
	count         int
	before, after float64
	measured      time.Duration
}

// Mark records the next frame. It moves the instances' own usage from Use to OwnCPU, and may set TestCount.
func (u *OwnUsage) Mark(p Policy, f *Frame) {
	if f.Counted == 0 || f.Blind {
		return
	}
	p = p.WithDefaults()
	if u.frames == 0 {
		u.accept(f)
		if f.Served > 0 {
			// A request uses at most one core while it is in flight.
			u.cores = min(u.cores, max(f.Use[InFlight], f.Use[Requests]*f.Use[LatencyP95]))
		}
	}
	if !u.hasRisen(f, p.SampleEvery) {
		u.endRise()
		u.learn(f, p.SampleEvery)
		return
	}
	u.follow(f, p.SampleEvery)
	isKnown := u.ownFor > 0 && u.lasted <= 2*u.ownFor+taskFor
	isAdded := u.test.count > 0 && f.ready() > u.test.count
	isOverdue := !isKnown && !isAdded && u.lasted > taskFor
	isHigh := f.Use[CPU] > cmp.Or(p.Bands[CPU].Above, defaultBands()[CPU].Above)
	if u.isLoad(f) || (isOverdue && !isHigh) {
		*u = OwnUsage{}
		u.accept(f)
		return
	}
	if isHigh && !isKnown && !isAdded && (isOverdue || u.isInFlight(f)) {
		u.test = usageTest{count: f.ready(), before: max(u.test.before, f.cores())}
	}
	if u.test.count > 0 && !isKnown {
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

// isQueueing reports whether requests wait for instances that serve. A task that blocks them would block new ones too.
func (u *OwnUsage) isQueueing(f *Frame) bool {
	isServing := f.Served > flat*f.Use[Requests] || u.lasted > taskFor
	waiting := f.Use[InFlight] - 2*u.inFlight - queueDelay.Seconds()*f.Use[Requests]
	return isServing && waiting > float64(f.ready())+chance*math.Sqrt(u.inFlight+1)
}

// follow records a frame of the current rise.
func (u *OwnUsage) follow(f *Frame, every time.Duration) {
	u.lasted += every
	if u.queued += every; !u.isQueueing(f) {
		u.queued = 0
	}
	if t := &u.test; t.count > 0 && f.Counted > t.count {
		t.after, t.measured = max(t.after, f.cores()), t.measured+every
	}
	if u.test.measured > 0 && !u.test.isLower() {
		u.ownFor = max(u.ownFor, u.lasted)
	}
}

// isLoad reports whether more instances help. Unless requests account for the usage, it may be lower only because
// the new instance is the last one that warms up.
func (u *OwnUsage) isLoad(f *Frame) bool {
	proof := taskFor + taskFor/2
	if u.isInFlight(f) {
		proof = queueProof
	}
	return u.queued > queueProof || (u.test.measured > proof && u.test.isLower())
}

// isLower reports whether the usage fell by at least half as much as shared work would have.
func (t usageTest) isLower() bool { return t.after < t.before*(1-0.5/float64(t.count+1)) }

func (u *OwnUsage) endRise() {
	if u.test.count > 0 {
		u.ownFor = max(u.ownFor, u.lasted)
	}
	u.lasted, u.queued, u.test = 0, 0, usageTest{}
}
