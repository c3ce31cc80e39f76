package autoscale

import (
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

// site models a service request by request, and measures it as the daemon does. Each instance has a pool of workers,
// gets the request if it has the fewest in flight, and finishes a request whose client has left.
type site struct {
	seed   uint64
	policy Policy
	// rate returns the requests per second, and takes the seconds for which a request holds a worker.
	rate, takes func(second int) float64
	// lag is the part of a second by which the changes of the rate follow the samples.
	lag     float64
	spread  float64
	workers int
	// cost is the CPU time of a request and noise that of a garbage collection, as fractions of the limit for a second.
	cost, noise float64
	// accepts is set if waiting requests show in the accept queue. If holds is set too, nginx takes over the excess.
	accepts, holds bool
	start, count   int
	// task reports whether an instance of an age fills its CPU with other work. If blocks is set, it serves nothing meanwhile.
	task   func(second, age int) bool
	blocks bool
	// polls is the number of clients that poll for 20 s each, from the second pollsFrom on.
	polls, pollsFrom int
	// deployAt is the second from which the instances are replaced in turn, or 0.
	deployAt int
	// othersFill is set if other processes leave the host no spare CPU.
	othersFill bool
}

const (
	sitePatience, siteLate = 10.0, 0.5
	siteTicks              = 50
	siteWindow             = 4
)

type siteRequest struct {
	began, ends float64
	// starts is when a worker takes the request, and takes is for how long.
	starts, takes float64
	isPoll        bool
}

type siteInstance struct {
	readyAt int
	freeAt  []float64
	open    []siteRequest
	// responses and work have a value for each second.
	responses [siteWindow]float64
	work      map[int]float64
}

// siteRun is a site in progress.
type siteRun struct {
	site
	random    *rand.Rand
	instances []*siteInstance
	held      []siteRequest
	// fullFor is the number of seconds for which requests have been in the accept queues.
	fullFor   int
	arrivals  [siteWindow]float64
	latencies [siteWindow][]float64
	// The results have a value for each second.
	sent, late []float64
	counts     []int
	changes    []Decision
	last       Decision
	estimate   Estimate
	// slow counts the requests that took over siteLate in all, and failed those whose clients left.
	slow, failed float64
}

func (r *siteRun) ready(second int) []*siteInstance {
	return slices.DeleteFunc(slices.Clone(r.instances), func(i *siteInstance) bool { return i.readyAt > second })
}

func (r *siteRun) newInstance(readyAt int) *siteInstance {
	return &siteInstance{readyAt: readyAt, freeAt: make([]float64, r.workers), work: map[int]float64{}}
}

func (r *siteRun) send(i *siteInstance, q siteRequest, now float64) {
	if q.isPoll {
		q.ends = now + 20
		i.open = append(i.open, q)
		return
	}
	worker := slices.Index(i.freeAt, slices.Min(i.freeAt))
	q.starts = max(now, i.freeAt[worker])
	q.ends = q.starts + q.takes
	for r.task != nil && r.task(int(q.ends), int(q.ends)-i.readyAt) {
		if q.ends += 0.04; !r.blocks {
			break
		}
	}
	i.freeAt[worker] = q.ends
	i.work[int(q.ends)] += r.cost
	i.open = append(i.open, q)
}

// end records a response or a client that has left.
func (r *siteRun) end(q siteRequest, now float64) {
	slot := &r.latencies[int(now)%siteWindow]
	*slot = append(*slot, now-q.began)
	if q.isPoll {
		return
	}
	if now-q.began > q.takes+siteLate {
		r.late[int(q.began)]++
	}
	if now-q.began > siteLate {
		r.slow++
	}
	if now >= q.began+sitePatience {
		r.failed++
	}
}

func (r *siteRun) tick(now float64, ready []*siteInstance, arriving []siteRequest) {
	for _, i := range ready {
		i.open = slices.DeleteFunc(i.open, func(q siteRequest) bool {
			isDone := q.ends <= now
			if !isDone && (q.isPoll || now < q.began+sitePatience) {
				return false
			}
			if r.end(q, now); isDone {
				i.responses[int(now)%siteWindow]++
			}
			if q.isPoll {
				arriving = append(arriving, siteRequest{began: now, isPoll: true})
			}
			return true
		})
	}
	r.arrivals[int(now)%siteWindow] += float64(len(arriving))
	r.held = append(r.held, arriving...)
	for len(r.held) > 0 && now >= r.held[0].began+sitePatience {
		r.end(r.held[0], now)
		r.held = r.held[1:]
	}
	limit := math.MaxInt
	if r.holds && r.fullFor >= 2 {
		limit = r.workers + int(0.5*float64(r.workers)/r.takes(int(now)))
	}
	for len(r.held) > 0 {
		from := r.random.IntN(len(ready))
		best := ready[from]
		for n := range ready {
			if i := ready[(from+n)%len(ready)]; len(i.open) < len(best.open) {
				best = i
			}
		}
		if len(best.open) >= limit {
			return
		}
		// The newest request goes first once clients give up.
		next := 0
		if now-r.held[0].began > sitePatience-1 {
			next = len(r.held) - 1
		}
		r.send(best, r.held[next], now)
		r.held = slices.Delete(r.held, next, next+1)
	}
}

// play plays one second.
func (r *siteRun) play(second int, ready []*siteInstance) {
	r.arrivals[second%siteWindow], r.latencies[second%siteWindow] = 0, nil
	for _, i := range ready {
		i.responses[second%siteWindow] = 0
	}
	after := func(at float64) float64 { return at + r.random.ExpFloat64()/r.rate(int(at-r.lag)) }
	next := after(float64(second))
	for n := range siteTicks {
		now := float64(second) + float64(n)/siteTicks
		var arriving []siteRequest
		for ; next < now+1.0/siteTicks; next = after(next) {
			takes := r.takes(second) * math.Exp(r.spread*r.random.NormFloat64()-r.spread*r.spread/2)
			arriving = append(arriving, siteRequest{began: now, takes: takes})
			r.sent[second]++
		}
		if at := (second-r.pollsFrom)*siteTicks + n; at >= 0 && at < r.polls {
			arriving = append(arriving, siteRequest{began: now, isPoll: true})
		}
		r.tick(now, ready, arriving)
	}
}

// usage returns an instance's CPU utilization in a second.
func (r *siteRun) usage(i *siteInstance, second int) float64 {
	use := 0.002 + i.work[second]*(1+0.1*r.random.NormFloat64()) + 0.003*r.random.ExpFloat64()
	delete(i.work, second)
	if r.random.IntN(15) == 0 {
		use += r.noise * r.random.ExpFloat64()
	}
	if r.task != nil && r.task(second, second-i.readyAt) {
		return 1
	}
	return min(1, max(0, use))
}

// frame measures the second that has just been played.
func (r *siteRun) frame(second int, ready []*siteInstance) Frame {
	f := Frame{At: now().Add(time.Duration(second+1) * time.Second), CPUs: 0.5}
	var inFlight, weighted, weights float64
	for _, i := range ready {
		served := (i.responses[0] + i.responses[1] + i.responses[2] + i.responses[3]) / siteWindow
		f.Served += served
		inFlight += float64(len(i.open))
		if second < i.readyAt+5 {
			f.Warming++
			continue
		}
		f.Counted++
		weighted, weights = weighted+served*float64(len(i.open)+1), weights+float64(len(i.open)+1)
		f.Use[CPU] += r.usage(i, second)
		for _, q := range i.open {
			if r.accepts && q.starts > float64(second+1) {
				f.Queued++
			}
		}
	}
	f.ServedEach = weighted / max(1, weights)
	f.Use[CPU] /= float64(max(1, f.Counted))
	f.Throttled = max(0, 10*f.Use[CPU]-9)
	if r.fullFor++; f.Queued < 0.3*f.Served+1 && len(r.held) == 0 {
		r.fullFor = 0
	}
	f.Queued += float64(len(r.held))
	f.Use[InFlight] = inFlight + float64(len(r.held))
	f.Use[Requests] = (r.arrivals[0] + r.arrivals[1] + r.arrivals[2] + r.arrivals[3]) / float64(min(siteWindow, second+1))
	if recent := r.arrivals[second%siteWindow]; recent > 1.25*f.Use[Requests]+3*math.Sqrt(f.Use[Requests]) {
		f.Use[Requests] = recent
	}
	if all := slices.Sorted(slices.Values(slices.Concat(r.latencies[:]...))); len(all) > 0 {
		f.Use[LatencyP50], f.Use[LatencyP95] = all[len(all)/2], all[len(all)*95/100]
	}
	return f
}

// run plays a site with the autoscaler.
func (s site) run(seconds int) *siteRun {
	r := &siteRun{site: s, random: rand.New(rand.NewPCG(s.seed, 5)), sent: make([]float64, seconds), late: make([]float64, seconds)}
	for range s.count {
		r.instances = append(r.instances, r.newInstance(-1000))
	}
	in := Input{Policy: s.policy, TimeToServe: time.Duration(s.start) * time.Second}
	var own OwnUsage
	for second := range seconds {
		old := slices.IndexFunc(r.instances, func(i *siteInstance) bool { return i.readyAt < s.deployAt })
		if in.Rolling = s.deployAt > 0 && second >= s.deployAt && old >= 0; in.Rolling && second%3 == 0 {
			r.instances[old] = r.newInstance(second)
		}
		ready := r.ready(second)
		r.play(second, ready)
		f := r.frame(second, ready)
		own.Mark(s.policy, &f)
		in.Frames = append(in.Frames, f)
		r.estimate = r.estimate.After(s.policy, in.Frames, false)
		in.UsableCores, in.UsableRequests = r.estimate.Cores, r.estimate.Requests
		in.Now, in.Desired, in.Ready, in.Starting = f.At, len(r.instances), len(ready), len(r.instances)-len(ready)
		in.HostsFull = s.othersFill && in.HasSlowed()
		if r.last = Decide(in); r.last.Changes() {
			r.changes = append(r.changes, r.last)
		}
		for ; len(r.instances) < r.last.To; in.LastOut = f.At {
			r.instances = append(r.instances, r.newInstance(second+1+s.start))
		}
		if r.last.To < len(r.instances) {
			r.instances, in.LastIn = r.instances[:r.last.To], f.At
		}
		r.counts = append(r.counts, r.last.To)
	}
	return r
}

// lateFrom returns the fraction of late requests from a second on.
func (r *siteRun) lateFrom(second int) float64 {
	var late, sent float64
	for n := second; n < len(r.sent); n++ {
		late, sent = late+r.late[n], sent+r.sent[n]
	}
	return late / sent
}
