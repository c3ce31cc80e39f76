package autoscaletest

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

// Trial is a service under a load. What its instances cannot do at once waits in one
// queue; clients give up after 10 s.
type Trial struct {
	// Load is by second what arrives, in instances at full use.
	Load []float64
	// TimeToServe is how long a new instance takes.
	TimeToServe time.Duration
	// Park is for how long instances that leave stay paused, and Spares how many are paused
	// at any time, started for that where there are fewer. Paused ones serve at once.
	Park   time.Duration
	Spares int
	// Threads are the cores that an instance can use, of Cores that its host has, where it
	// has no CPU limit. Its use is then measured against the whole host. Cores is 0 where
	// the limit is what an instance can use.
	Threads, Cores float64
	// Seed is that of the noise of the measurements.
	Seed uint64
	Conditions
}

const (
	// PerInstance is how many requests an instance can answer in a second.
	PerInstance = 50.
	// Most is the largest count.
	Most = 60
	// goodUse is the highest use of CPU at which answers are fast.
	goodUse = .8
	// LateAfter is how long a request may wait, patience how long clients do.
	LateAfter = 500 * time.Millisecond
	patience  = 10.
	step      = 250 * time.Millisecond
	// unparking is how long a paused instance takes.
	unparking = 50 * time.Millisecond
)

// needed is the fewest instances that carry a load well.
func needed(load float64) int { return max(1, int(math.Ceil(load/goodUse-1e-9))) }

// Instance is one as it was last measured.
type Instance struct {
	ID         string
	ServesFrom time.Duration
	// CPU is its use, and Throttled the share of the time in which its limit held it back.
	CPU, Throttled float64
	// CPUCores is the same use in cores.
	CPUCores float64
	// Memory is the share of its limit.
	Memory float64
	// Unparked: it was paused before, and so is warm.
	Unparked bool
	// Silent: its latest sample was lost.
	Silent bool

	bias float64
	dead bool
	// can is its capacity for requests in this step. Used is its CPU time since the last look,
	// and answered its requests; carried is CPU time that was accounted early.
	can, used, answered, carried float64
	life                         Life
}

// Look is what a rule knows: means since its last look.
type Look struct {
	At time.Duration
	// Busy is the CPU in use, in instances at full use; Served are requests in a second.
	Busy, Served float64
	// Waiting requests are in the queue now.
	Waiting float64
	// Desired is the count in force, of which Ready serve; Parked are paused beside it.
	Desired, Ready, Parked int
	Instances              []Instance
	// HostsFull: the hosts have no CPU left. Rolling: a deploy is in progress.
	HostsFull, Rolling bool
}

// Outcome is what a rule made of a load.
type Outcome struct {
	// Late is the share of the requests that waited for longer than LateAfter.
	Late float64
	// Hours are instance-hours, as a multiple of those needed at each moment; WithParked
	// counts paused instances too.
	Hours, WithParked float64
	// Changes of the count in an hour.
	Changes float64
}

// Run tries a rule.
func (t Trial) Run(r Rule) Outcome {
	s := service{Trial: t, noise: rand.New(rand.NewPCG(t.Seed+1, 7)), parked: make([]parked, t.Spares)}
	for range needed(t.Load[0]) {
		// They differ in age, and are warm.
		s.instances = append(s.instances, s.instance(-time.Minute-time.Duration(s.noise.Int64N(int64(time.Minute)))))
	}
	every := int(r.Every() / step)
	for n := range len(t.Load) * int(time.Second/step) {
		at := time.Duration(n) * step
		s.disturb(at)
		s.answer(at, t.Load[int(at/time.Second)])
		s.keepSpares(at)
		if (n+1)%every == 0 {
			look := s.look(at+step, every)
			s.follow(look, min(max(r.Count(look), 1), Most))
		}
	}
	span := float64(len(t.Load))
	return Outcome{Late: min(1, s.late/s.arrived), Hours: s.had / s.need, WithParked: s.hadParked / s.need, Changes: float64(s.changes) * 3600 / span}
}

type service struct {
	Trial
	noise     *rand.Rand
	instances []Instance
	started   int
	parked    []parked
	// shared waits for any instance, bound for the oldest one.
	shared, bound queue
	// hostsFull is of the latest step; replaced is when a deploy last replaced an instance.
	hostsFull bool
	replaced  time.Duration
	// These sum up over the whole trial.
	arrived, late, need, had, hadParked float64
	changes                             int
}

// parked is an instance that is paused from one time until another, unless it is a spare.
type parked struct{ from, until time.Duration }

func (s *service) instance(servesFrom time.Duration) Instance {
	s.started++
	return Instance{ID: strconv.Itoa(s.started), ServesFrom: servesFrom, bias: .05 * s.noise.NormFloat64()}
}

// queue is the number of requests that wait.
type queue float64

// serve is one step with rates of requests that arrive and that can be answered. It returns
// how many were answered, and how many were late or lost.
func (q *queue) serve(arriving, can float64) (done, late float64) {
	arrived := arriving * step.Seconds()
	waiting := float64(*q) + arrived
	done = min(waiting, can*step.Seconds())
	waiting -= done
	if waiting > LateAfter.Seconds()*can {
		late = min(arrived, done)
	}
	*q = queue(min(waiting, patience*can))
	return done, late + waiting - float64(*q)
}

// capacity is the CPU that the instances have for requests in a step, in instances at full use.
func (s *service) capacity(at time.Duration) (all float64) {
	for n := range s.instances {
		i := &s.instances[n]
		i.can = either(i.dead, 0, min(1, max(0, float64(at+step-i.ServesFrom)/float64(step))))
		if s.ColdFor > 0 && at < i.ServesFrom+s.ColdFor {
			i.used += coldShare * i.can * step.Seconds()
			i.can *= 1 - coldShare
		}
		all += i.can
	}
	return all
}

// answer is one step of the load.
func (s *service) answer(at time.Duration, load float64) {
	took, rate, cost, host := step.Seconds(), load*PerInstance, 1/PerInstance, math.Inf(1)
	if s.Cost != nil {
		cost *= s.Cost(at)
	}
	if s.HostCPU != nil {
		host = s.HostCPU(at)
	}
	can, oldest := s.capacity(at), &s.instances[0]
	bound, lateBound := s.bound.serve(s.Sticky*rate, oldest.can/cost)
	taken := bound * cost / took
	oldest.work(bound, cost)
	oldest.can -= taken
	shared, late := s.shared.serve((1-s.Sticky)*rate, max(0, min(can, host)-taken)/cost)
	for n := range s.instances {
		i := &s.instances[n]
		i.work(shared*i.can/max(1e-9, can-taken), cost)
	}
	s.hostsFull = (bound+shared)*cost/took >= .95*host
	s.arrived += rate * took
	s.late += late + lateBound
	s.need += took * float64(needed(rate*cost))
	s.had += took * float64(len(s.instances))
	s.hadParked += took * float64(len(s.instances)+len(s.parked))
}

func (i *Instance) work(requests, cost float64) {
	i.answered += requests
	i.used += requests * cost
}

// keepSpares removes what has been parked for long enough, and starts missing spares.
func (s *service) keepSpares(at time.Duration) {
	for len(s.parked) > s.Spares && s.parked[0].until <= at {
		s.parked = s.parked[1:]
	}
	for len(s.parked) < s.Spares {
		s.parked = append(s.parked, parked{from: at + s.TimeToServe})
	}
}

// look measures the latest steps.
func (s *service) look(at time.Duration, steps int) Look {
	span := float64(steps) * step.Seconds()
	l := Look{At: at, Waiting: float64(s.shared + s.bound), Desired: len(s.instances), Instances: s.instances, HostsFull: s.hostsFull}
	for _, p := range s.parked {
		if p.from <= at {
			l.Parked++
		}
	}
	for n := range s.instances {
		i := &s.instances[n]
		l.Rolling = l.Rolling || s.outdated(i, at)
		if i.ServesFrom <= at {
			l.Ready++
			l.Busy += i.used / span
			l.Served += i.answered / span
			s.sample(i, at, span)
		}
	}
	return l
}

// sample measures an instance, with the noise that samples of few requests have.
func (s *service) sample(i *Instance, at time.Duration, span float64) {
	use, spread := i.used/span, .5/math.Sqrt(max(1, i.used*PerInstance))
	i.CPU = min(1, max(0, use*(1+i.bias)*(1+spread*s.noise.NormFloat64())))
	i.Throttled = min(1, max(0, either(s.SmallQuota, 2*use-1, 10*use-9)))
	if s.SmallQuota {
		early := .1 * i.Throttled * s.noise.Float64()
		i.CPU, i.carried = max(0, i.CPU+(early-i.carried)/span), early
	}
	i.CPUCores = i.CPU
	if s.Cores > 0 {
		i.CPUCores, i.Throttled = i.CPU*s.Threads, 0
		i.CPU = i.CPUCores / s.Cores
	}
	i.life = Life{Age: at - i.ServesFrom, Requests: i.life.Requests + i.answered, Rate: i.answered / span}
	if s.Memory != nil {
		i.Memory = s.Memory(i.life)
	}
	i.Silent = i.dead || s.LostSamples > 0 && s.noise.Float64() < s.LostSamples
	i.used, i.answered = 0, 0
}

// follow changes the count: what is paused comes back first, and what has not served
// leaves first.
func (s *service) follow(l Look, want int) {
	if want != l.Desired {
		s.changes++
	}
	for range want - l.Desired {
		s.instances = append(s.instances, s.next(l.At))
	}
	for range l.Desired - want {
		last := len(s.instances) - 1
		if n := slices.IndexFunc(s.instances, func(i Instance) bool { return i.ServesFrom > l.At }); n >= 0 {
			last = n
		} else if s.Park > 0 {
			s.parked = append(s.parked, parked{l.At, l.At + s.Park})
		}
		s.instances = slices.Delete(s.instances, last, last+1)
	}
}

// next is one more instance.
func (s *service) next(at time.Duration) Instance {
	for n, p := range slices.Backward(s.parked) {
		if p.from <= at {
			s.parked = slices.Delete(s.parked, n, n+1)
			i := s.instance(at + min(unparking, s.TimeToServe))
			i.Unparked = true
			return i
		}
	}
	return s.instance(at + s.TimeToServe)
}
