package autoscale

import (
	"math"
	"testing"
	"time"
)

// serving returns a frame of n instances under the given load, in units of one
// instance.
func serving(n int, load float64) Frame {
	return Frame{Counted: n, Use: Use{CPU: min(1, load/float64(n)), Requests: 50 * load}}
}

// waiting is like serving, with the given requests in flight.
func waiting(n int, load, inFlight float64) Frame {
	f := serving(n, load)
	f.Use[InFlight] = inFlight
	return f
}

// quiet returns an input in which n instances with the default policy share a
// load of 1.5. New instances serve after a second.
func quiet(n int) Input {
	return Input{Now: now(), Policy: Policy{Min: 1, Max: 60}, Desired: n, Ready: n, TimeToServe: time.Second, Frames: repeat(1200, waiting(n, 1.5, 1.5))}
}

// burst adds a ten-second load that started ago seconds ago.
func burst(ago int, load float64) func(*Input) {
	return func(in *Input) { between(ago, ago-10, serving(in.Ready, load))(in) }
}

// objective sets a p95 objective of 300ms, and the latency of the newest frames.
func objective(frames int, latency float64) func(*Input) {
	return func(in *Input) {
		in.Policy.Bands[LatencyP95] = UpTo(0.3)
		for i := range in.Frames {
			if in.Frames[i].Use[LatencyP95] = 0.1; i >= len(in.Frames)-frames {
				in.Frames[i].Use[LatencyP95] = latency
			}
		}
	}
}

// The probability of waiting comes from the closed form of Erlang C.
func TestStaffIsTheLeastCountThatKeepsWaitsShort(t *testing.T) {
	late := func(n int, load, takes float64) float64 {
		term, sum := 1.0, 0.0
		for k := range n {
			sum += term
			term *= load / float64(k+1)
		}
		busy := term / (1 - load/float64(n))
		return busy / (sum + busy) * math.Exp(-(float64(n)-load)*max(acceptedWait, 3*takes)/takes)
	}
	for _, takes := range []float64{0.002, 0.02, 0.06, 2} {
		for load := 1.01 * lightLoad; load < 100; load *= 1.3 {
			enough := func(n int) bool { return load <= saturation*float64(n) && late(n, load, takes) < lateShare }
			if n := staff(load, takes); !enough(n) || enough(n-1) {
				t.Errorf("%d instances for a load of %.2f at %gs per request", n, load, takes)
			}
		}
	}
}

// The cost of these requests shows only on one instance, which must not undo the scale-in.
func TestOneInstanceCarriesALightLoadOfSlowRequests(t *testing.T) {
	if o := (app{rate: always(2.2), wait: always(0), cpu: 0.09, workers: 8}).run(t, 3, 400); o.last.To != 1 {
		t.Error(o.last.Sentence("it"))
	}
}

// Two instances serve 20 of 60 requests per second, and spend most of their little CPU time on accepting them.
func TestFullPoolIsSizedByItsThroughput(t *testing.T) {
	in := Input{Now: now(), Policy: Policy{Min: 2, Max: 60}, Desired: 2, Ready: 2, TimeToServe: time.Second}
	in.Frames = repeat(120, Frame{Counted: 2, CPUs: 0.5, Use: Use{CPU: 0.004, Requests: 10, InFlight: 2}})
	for n := range 5 {
		in = in.with(newest(5-n, Frame{Counted: 2, CPUs: 0.5, Use: Use{CPU: 0.02, Requests: 60, InFlight: float64(2 + 40*(n+1))}}))
	}
	if d := Decide(in); d.Wanted < 8 || d.Wanted > 12 {
		t.Error(d.Sentence("it"))
	}
}

// Two instances with little CPU usage get 60 instead of 10 requests per second for two seconds.
func TestSurgeNeedsNoLastingQueue(t *testing.T) {
	for name, tc := range map[string]struct {
		rate, piling, latency float64
		scales                bool
	}{
		"a full pool":       {60, 40, 1, true},
		"long polls":        {60, 50, 0.2, false},
		"a lock in a surge": {60, 60, 1, false},
		"a slow dependency": {10, 8, 2, false},
	} {
		in := Input{Now: now(), Policy: Policy{Min: 2, Max: 60}, Desired: 2, Ready: 2, TimeToServe: time.Second}
		in.Frames = repeat(120, Frame{Counted: 2, CPUs: 0.5, Use: Use{CPU: 0.004, Requests: 10, InFlight: 2, LatencyP95: 0.2}})
		for n := range 2 {
			use := Use{CPU: 0.005, Requests: tc.rate, InFlight: 2 + tc.piling*float64(n+1), LatencyP95: tc.latency}
			in = in.with(newest(2-n, Frame{Counted: 2, CPUs: 0.5, Use: use}))
		}
		if d := Decide(in); (d.To >= 6) != tc.scales || (d.To > 3) != tc.scales {
			t.Errorf("%s: %s", name, d.Sentence("it"))
		}
	}
}

// Requests that nginx starts to hold can raise the measured rate for a moment.
func TestLockIsNoSurge(t *testing.T) {
	in := Input{Now: now(), Policy: Policy{Min: 5, Max: 60}, Desired: 5, Ready: 5, TimeToServe: time.Second}
	f := Frame{Counted: 5, CPUs: 0.5, Served: 13, ServedEach: 2.6, Use: Use{CPU: 0.004, Requests: 13, InFlight: 2}}
	in.Frames = repeat(120, f)
	for n, rate := range []float64{13, 35} {
		f.Served, f.ServedEach, f.Queued = 6.5-3.25*float64(n), 1.3-0.65*float64(n), 20*float64(n+1)
		f.Use[Requests], f.Use[InFlight] = rate, f.Queued+8
		in = in.with(newest(2-n, f))
	}
	if d := Decide(in); d.Changes() {
		t.Error(d.Sentence("it"))
	}
}

func TestMarginFollowsRises(t *testing.T) {
	wanted := func(in Input) int { return Decide(in).Wanted }
	calm, bursty := quiet(14), quiet(14).with(burst(700, 9), burst(500, 9), burst(300, 9))
	if got := wanted(calm); got != 2 {
		t.Errorf("a constant load of 1.5 calls for %d", got)
	}
	if fast, slow := wanted(bursty), wanted(bursty.with(slow)); fast <= 2 || slow <= fast || slow > 11 {
		t.Errorf("bursts of 9 call for %d with fast starts and %d with slow starts", fast, slow)
	}
	if got := wanted(quiet(14).with(burst(950, 9))); got != 2 {
		t.Errorf("a burst before the span calls for %d", got)
	}
	step, ramp := quiet(14).with(slow, newest(30, serving(14, 7.5))), quiet(14).with(slow)
	for n := range 30 {
		ramp = ramp.with(newest(30-n, serving(14, 1.7+float64(n)/5)))
	}
	if step, ramp := wanted(step), wanted(ramp); step > 12 || ramp < 14 {
		t.Errorf("a step to 7.5 calls for %d, and a ramp to 7.5 for %d", step, ramp)
	}
}

func TestRiseBelowAnEarlierPeakIsExtrapolated(t *testing.T) {
	in := quiet(8).with(between(800, 790, serving(8, 7)))
	for n := range 6 {
		in = in.with(newest(6-n, serving(8, 2+float64(n)/2)))
	}
	if d := Decide(in); d.Wanted < 8 {
		t.Errorf("a load of 4.5 that rises by 0.5 per second: %s", d.Formula)
	}
}

func TestModelHonorsOperatorPace(t *testing.T) {
	risen := func(seconds int) Input { return quiet(4).with(newest(seconds, serving(4, 3.5))) }
	fallen := func(seconds int) Input { return quiet(8).with(between(1200, seconds, serving(8, 6.5))) }
	for _, tc := range []struct {
		name   string
		in     Input
		change func(*Policy)
		reason Reason
	}{
		{"out window", risen(8), func(p *Policy) { p.Out.Window = time.Minute }, ReasonWithinBand},
		{"out stabilization", risen(8), func(p *Policy) { p.Out.Stabilization = time.Minute }, ReasonStabilizing},
		{"out stabilization of a large step", quiet(12).with(newest(8, serving(12, 11.9))), func(p *Policy) { p.Out.Stabilization = time.Minute }, ReasonStabilizing},
		{"out cooldown", risen(8).with(lastOut(30 * time.Second)), func(p *Policy) { p.Out.Cooldown = time.Minute }, ReasonCooldown},
		{"in stabilization", fallen(120), func(p *Policy) { p.In.Stabilization = 5 * time.Minute }, ReasonWithinBand},
		{"in cooldown", fallen(120).with(lastIn(2 * time.Minute)), func(p *Policy) { p.In.Cooldown = 5 * time.Minute }, ReasonCooldown},
	} {
		if d := Decide(tc.in); !d.Changes() {
			t.Errorf("%s, with defaults: %s", tc.name, d.Sentence("it"))
		}
		tc.change(&tc.in.Policy)
		if d := Decide(tc.in); d.Changes() || d.Reason != tc.reason {
			t.Errorf("%s: %s: %s", tc.name, d.Reason, d.Sentence("it"))
		}
	}
	if d := Decide(quiet(4).with(arrivals(300, 300), outStep(Step{Count: 2}))); d.To != 6 {
		t.Errorf("a step of 2: %s", d.Sentence("it"))
	}
}

func TestScaleInOfSmallSurplusIsDelayed(t *testing.T) {
	for _, tc := range []struct {
		load  float64
		since time.Duration
		to    int
	}{{15.5, time.Minute, 20}, {15.5, 160 * time.Second, 18}, {8.5, 32 * time.Second, 10}} {
		in := quiet(20).with(newest(1200, serving(20, tc.load)), lastIn(tc.since))
		if d := Decide(in); d.To != tc.to {
			t.Errorf("%s after a change, expected %d: %s", tc.since, tc.to, d.Sentence("it"))
		}
	}
}

func TestLatencyObjectiveAddsBoundedHeadroom(t *testing.T) {
	base := quiet(10).with(newest(1200, serving(10, 8.5)))
	sometimes := base.with(objective(0, 0))
	for i := 0; i < len(sometimes.Frames); i += 2 {
		sometimes.Frames[i].Use[LatencyP95] = 20
	}
	for _, e := range []expectation{
		{name: "met", in: base.with(objective(0, 0)), to: 10, reason: ReasonWithinBand, wanted: 10},
		{name: "missed just now", in: base.with(objective(10, 0.4)), to: 11, reason: ReasonAboveThreshold, wanted: 11},
		{name: "missed often and by far", in: sometimes, to: 14, reason: ReasonAboveThreshold, wanted: 14},
		{name: "missed whatever the count", in: base.with(objective(200, 0.4)), to: 10, reason: ReasonLatencyUnmet, wanted: 10},
	} {
		e.check(t)
	}
}

// app is a service with the default policy whose instances serve after 2s.
// Requests wait in one queue for at most 10s.
type app struct {
	// rate returns the requests per second, and wait the seconds for which a
	// request holds a worker without using the CPU.
	rate, wait func(second int) float64
	// cpu is the CPU time of a request. database is the most requests per second
	// that all instances together can serve, or 0 for no limit.
	cpu, workers, database float64
	// memory returns the memory usage of an instance, given its request rate.
	memory func(second int, rate float64) float64
}

type outcome struct {
	late, mostMemory float64
	most             int
	last             Decision
}

func (a app) run(t *testing.T, count, seconds int) (o outcome) {
	t.Helper()
	in := Input{Policy: Policy{Min: 1, Max: 60}, TimeToServe: 2 * time.Second}
	readyAt := make([]int, count)
	var queue, arrived float64
	for s := 10; s < seconds; s++ {
		f := Frame{At: now().Add(time.Duration(s) * time.Second), CPUs: 1}
		for _, at := range readyAt {
			if at+5 <= s {
				f.Counted++
			} else if at <= s {
				f.Warming++
			}
		}
		n, rate, takes := float64(f.ready()), a.rate(s), a.cpu+a.wait(s)
		can := n * min(1/a.cpu, a.workers/takes)
		if a.database > 0 {
			can = min(can, a.database)
		}
		served := min(can, queue+rate)
		queue, arrived = min(queue+rate-served, 10*can), arrived+rate
		if queue > can/2 {
			o.late += rate
		}
		f.Use = Use{CPU: served * a.cpu / n, Requests: rate, InFlight: queue + served*takes}
		if a.memory != nil {
			f.Use[Memory] = a.memory(s, served/n)
		}
		in.Frames = append(in.Frames, f)
		in.Now, in.Desired, in.Ready, in.Starting = f.At, len(readyAt), f.ready(), len(readyAt)-f.ready()
		e := Estimate{Cores: in.UsableCores, Requests: in.UsableRequests}.After(in.Policy, in.Frames, false)
		in.UsableCores, in.UsableRequests = e.Cores, e.Requests
		o.last, o.most, o.mostMemory = Decide(in), max(o.most, len(readyAt)), max(o.mostMemory, f.Use[Memory])
		for ; len(readyAt) < o.last.To; in.LastOut = f.At {
			readyAt = append(readyAt, s+3)
		}
		if o.last.To < len(readyAt) {
			if readyAt, in.LastIn = readyAt[:o.last.To], f.At; queue > can/2 {
				t.Errorf("after %ds, with %.0f requests waiting: %s", s, queue, o.last.Sentence("it"))
			}
		}
	}
	o.late /= arrived
	return o
}

func always(x float64) func(int) float64 { return func(int) float64 { return x } }

// during returns inside from the given second until before the other.
func during(from, to int, inside, outside float64) func(int) float64 {
	return func(s int) float64 {
		if s >= from && s < to {
			return inside
		}
		return outside
	}
}

// rising goes from low to high in ten minutes, after two minutes.
func rising(low, high float64) func(int) float64 {
	return func(s int) float64 { return low + (high-low)*min(1, max(0, float64(s-120)/600)) }
}

// Four workers serve 50 requests per second, so 400 need 8 instances.
func TestWorkersLimitAnInstance(t *testing.T) {
	for _, cpu := range []float64{0.01, 0.0005} {
		o := app{rate: rising(60, 400), wait: always(0.08 - cpu), cpu: cpu, workers: 4}.run(t, 2, 1500)
		if o.late > 0.01 || o.last.To < 9 || o.last.To > 11 || o.most > 14 {
			t.Errorf("%gs of CPU: %.2f%% late, at most %d; %s", cpu, 100*o.late, o.most, o.last.Sentence("it"))
		}
	}
}

func TestUnknownCapacityIsApproachedInSteps(t *testing.T) {
	o := app{rate: always(420), wait: always(0.079), cpu: 0.001, workers: 4}.run(t, 20, 1500)
	if o.late > 0.01 || o.last.To > 12 {
		t.Errorf("%.2f%% late; %s", 100*o.late, o.last.Sentence("it"))
	}
}

func TestSaturatedDatabaseIsReported(t *testing.T) {
	a := app{rate: during(120, 900, 260, 150), wait: always(0.01), cpu: 0.01, workers: 4, database: 200}
	if o := a.run(t, 3, 600); o.last.Reason != ReasonBottleneck || o.most > 8 {
		t.Errorf("at most %d; %s", o.most, o.last.Sentence("it"))
	}
	if o := a.run(t, 3, 1500); o.most > 8 || o.last.To > 3 {
		t.Errorf("after recovery: at most %d; %s", o.most, o.last.Sentence("it"))
	}
}

// The application has no worker limit, and its database is slow for a minute.
func TestSlowDependencyLeavesNoTrace(t *testing.T) {
	o := app{rate: always(100), wait: during(300, 360, 1, 0.02), cpu: 0.004, workers: 1e6}.run(t, 1, 1500)
	if o.most > 3 || o.last.To != 1 {
		t.Errorf("at most %d; %s", o.most, o.last.Sentence("it"))
	}
}

func TestMemoryLimitsAnInstanceOnlyIfItFollowsTheLoad(t *testing.T) {
	a := app{rate: rising(30, 300), wait: always(0), cpu: 0.001, workers: 100}
	a.memory = func(_ int, rate float64) float64 { return 0.2 + rate/100 }
	if o := a.run(t, 1, 2000); o.mostMemory > 0.96 || o.most > 7 {
		t.Errorf("memory at %.2f, at most %d; %s", o.mostMemory, o.most, o.last.Sentence("it"))
	}
	for name, memory := range map[string]func(int, float64) float64{
		"footprint": func(int, float64) float64 { return 0.92 },
		"leak":      func(s int, _ float64) float64 { return min(0.95, 0.3+float64(s)/1000) },
	} {
		if a.memory = memory; a.run(t, 1, 1200).most > 3 {
			t.Errorf("a %s led to %d instances", name, a.run(t, 1, 1200).most)
		}
	}
}

func TestLongPollsDoNotScaleAnIdleService(t *testing.T) {
	for _, rate := range []float64{0, 1, 3} {
		in := Input{Policy: Policy{Min: 1, Max: 60}, TimeToServe: time.Second, Desired: 1}
		for s := range 600 {
			f := Frame{At: now().Add(time.Duration(s) * time.Second), CPUs: 1, Counted: in.Desired, Use: Use{CPU: 0.01, Requests: max(1, rate)}}
			if s >= 60 {
				f.Use[Requests], f.Use[InFlight] = rate, 6
			}
			in.Frames, in.Now, in.Ready = append(in.Frames, f), f.At, in.Desired
			e := Estimate{Cores: in.UsableCores, Requests: in.UsableRequests}.After(in.Policy, in.Frames, false)
			in.UsableCores, in.UsableRequests = e.Cores, e.Requests
			d := Decide(in)
			if in.Desired = d.To; d.To > 8 || (s == 599 && d.To > 2) {
				t.Fatalf("%g requests per second, after %ds: %s", rate, s, d.Sentence("it"))
			}
		}
	}
}

func TestModelDoesNotScaleInWhileRequestsAreNotCounted(t *testing.T) {
	in := quiet(8)
	if d := Decide(in); d.To >= 8 {
		t.Fatalf("with counted requests: %s", d.Sentence("it"))
	}
	in.Frames[len(in.Frames)-1].Blind = true
	if d := Decide(in); d.Changes() || d.Reason != ReasonMetricsMissing {
		t.Errorf("%s: %s", d.Reason, d.Sentence("it"))
	}
	for i := range in.Frames {
		in.Frames[i].Blind = true
	}
	if d := Decide(in); d.To >= 8 {
		t.Errorf("if requests are never counted: %s", d.Sentence("it"))
	}
}
