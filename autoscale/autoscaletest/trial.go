package autoscaletest

import (
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

// Trial models a service under load. Requests that cannot be served immediately
// wait in a single queue, and clients give up after 10s.
type Trial struct {
	// Load is the arriving load for each second, in fully used instances.
	Load []float64
	// TimeToServe is the time until a new instance serves.
	TimeToServe time.Duration
	// Park is how long removed instances stay paused. Spares is the minimum
	// number of paused instances; more are started if there are fewer. Paused
	// instances serve immediately.
	Park   time.Duration
	Spares int
	// For an instance without a CPU limit, Threads is the number of cores it
	// can use and Cores the number on its host. Its utilization is then
	// relative to the entire host. Cores is 0 if an instance can use its full
	// limit.
	Threads, Cores float64
	// Seed seeds the measurement noise.
	Seed uint64
	Conditions
}

const (
	// PerInstance is the number of requests an instance can serve per second.
	PerInstance = 50.
	// Most is the maximum instance count.
	Most = 60
	// goodUse is the highest CPU utilization at which responses are fast.
	goodUse = .8
	// LateAfter is how long a request may wait before it is late. patience is
	// the client timeout in seconds.
	LateAfter = 500 * time.Millisecond
	patience  = 10.
	step      = 250 * time.Millisecond
	// unparking is the time a paused instance takes to resume.
	unparking = 50 * time.Millisecond
)

// needed returns the fewest instances that carry load without exceeding
// goodUse.
func needed(load float64) int { return max(1, int(math.Ceil(load/goodUse-1e-9))) }

// Instance is a simulated instance with its latest measurements.
type Instance struct {
	ID         string
	ServesFrom time.Duration
	// CPU is the utilization, and Throttled the fraction of time that the
	// instance was throttled.
	CPU, Throttled float64
	// CPUCores is the CPU usage in cores.
	CPUCores float64
	// Served is the number of responses per second.
	Served float64
	// Memory is the fraction of the memory limit in use.
	Memory float64
	// Unparked is set if the instance was paused before and is therefore warm.
	Unparked bool
	// Silent is set if the latest sample was lost.
	Silent bool

	bias float64
	dead bool
	// can is the capacity for requests in this step. used and answered are the
	// CPU time and the requests since the last observation. carried is CPU time
	// that was accounted early.
	can, used, answered, carried float64
	life                         Life
}

// Look is the observation passed to a rule. Its values are means since the
// previous observation.
type Look struct {
	At time.Duration
	// Busy is the CPU in use, in fully used instances. Served is in requests
	// per second.
	Busy, Served float64
	// Waiting is the current queue length.
	Waiting float64
	// Desired is the current count, of which Ready are serving. Parked
	// instances are in addition to it.
	Desired, Ready, Parked int
	Instances              []Instance
	// HostsFull is set if the hosts have no spare CPU. Rolling is set during a
	// deploy.
	HostsFull, Rolling bool
}

// Outcome is the result of running a rule on a load.
type Outcome struct {
	// Late is the fraction of requests that waited longer than LateAfter.
	Late float64
	// Hours is the instance-hours used, as a multiple of those needed.
	// WithParked also includes paused instances.
	Hours, WithParked float64
	// Changes is the number of count changes per hour.
	Changes float64
}

// Run runs the trial with rule r.
func (t Trial) Run(r Rule) Outcome {
	s := service{Trial: t, noise: rand.New(rand.NewPCG(t.Seed+1, 7)), parked: make([]parked, t.Spares)}
	for range needed(t.Load[0]) {
		// The initial instances are warm and differ in age.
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
	// shared is the queue for any instance, and bound the queue for the oldest.
	shared, bound queue
	// hostsFull applies to the latest step. replaced is when a deploy last
	// replaced an instance.
	hostsFull bool
	replaced  time.Duration
	// Totals over the entire trial.
	arrived, late, need, had, hadParked float64
	changes                             int
}

// parked is the period for which an instance is paused. Spares stay paused past
// its end.
type parked struct{ from, until time.Duration }

func (s *service) instance(servesFrom time.Duration) Instance {
	s.started++
	return Instance{ID: strconv.Itoa(s.started), ServesFrom: servesFrom, bias: .05 * s.noise.NormFloat64()}
}

// queue is a number of waiting requests.
type queue float64

// serve advances one step, given the arrival rate and the capacity in requests
// per second. It returns the number of requests served, and the number that
// were late or lost.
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

// capacity returns the CPU available for requests in a step, in fully used
// instances.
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

// answer serves one step of the load.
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

// keepSpares removes instances whose parking time has expired and starts
// missing spares.
func (s *service) keepSpares(at time.Duration) {
	for len(s.parked) > s.Spares && s.parked[0].until <= at {
		s.parked = s.parked[1:]
	}
	for len(s.parked) < s.Spares {
		s.parked = append(s.parked, parked{from: at + s.TimeToServe})
	}
}

// look returns the observation for the latest steps.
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

// sample measures an instance, adding the noise typical of samples with few
// requests.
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
	i.Served = i.answered / span
	i.life = Life{Age: at - i.ServesFrom, Requests: i.life.Requests + i.answered, Rate: i.answered / span}
	if s.Memory != nil {
		i.Memory = s.Memory(i.life)
	}
	i.Silent = i.dead || (s.LostSamples > 0 && s.noise.Float64() < s.LostSamples)
	i.used, i.answered = 0, 0
}

// follow changes the count. It resumes paused instances first, and removes
// instances that are not serving yet first.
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

// next returns an additional instance.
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
