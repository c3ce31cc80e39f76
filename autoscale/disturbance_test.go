package autoscale

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var (
	disturbanceRuns  = flag.Int("disturbance.runs", 3, "the number of random services")
	disturbanceTrace = flag.Bool("disturbance.trace", false, "log every change of the count")
)

// disturbance is what goes wrong in a webApp for some seconds.
type disturbance struct {
	name string
	// wait is the extra time per request in seconds, polls the number of long requests,
	// and burn the cores that each instance spends on other work.
	wait, polls, burn float64
	// stopped serves nothing, lost drops the samples, and deploy keeps an instance warming up.
	stopped, lost, deploy bool
	// worsens raises wait and polls gradually.
	worsens       bool
	from, seconds int
}

// webApp is a service with noisy measurements, whose instances have a CPU limit of one core.
type webApp struct {
	seed uint64
	rate func(second int) float64
	// cpu and wait are the seconds that a request computes and waits. idle is in cores.
	cpu, wait, idle, workers float64
	// compiles is the cores that each instance spends on other work in every 20th second.
	compiles float64
	// accepts is set if waiting requests show in the accept queue.
	accepts      bool
	start, count int
	estimate     Estimate

	queue float64
	// responses holds the responses of each second, in total and per instance.
	responses [][2]float64
	most      int
	// learned is the second in which the true worker limit was first confirmed.
	learned int
}

func randomWebApp(seed uint64) webApp {
	r := rand.New(rand.NewPCG(seed, 1))
	p := webApp{
		seed: seed, cpu: 0.002 + 0.015*r.Float64(), wait: 0.02 + 0.06*r.Float64(), idle: 0.12 * float64(r.IntN(2)),
		workers: []float64{4, 1e6}[r.IntN(2)], accepts: r.IntN(2) == 0, start: []int{2, 5, 30}[r.IntN(3)],
	}
	load, swing, period, phase := 0.1+5*r.Float64()*r.Float64(), 0.5*r.Float64(), 200+400*r.Float64(), 7*r.Float64()
	each := min((1-p.idle)/p.cpu, p.workers/(p.cpu+p.wait))
	p.rate = func(s int) float64 { return each * load * (1 + swing*math.Sin(phase+float64(s)/period)) }
	p.count = max(2, instances(p.rate(0)/each, 0.7))
	return p
}

// serve plays one second, and adds its measurements to f.
func (p *webApp) serve(f *Frame, rate float64, d disturbance, noise *rand.Rand) {
	n, takes := float64(f.ready()), p.cpu+p.wait+d.wait
	rate = max(0, rate+math.Sqrt(rate)/2*noise.NormFloat64())
	served := min(p.queue+rate, n*min((1-p.idle-d.burn)/p.cpu, p.workers/takes))
	if d.stopped {
		served = 0
	}
	p.queue = min(p.queue+rate-served, 10*rate)
	f.Use = Use{
		CPU:      min(1, (p.idle+d.burn+served*p.cpu/n)*(1+0.03*noise.NormFloat64())),
		Requests: rate,
		InFlight: max(0, p.queue+d.polls+served*takes+math.Sqrt(served*takes)*noise.NormFloat64()),
	}
	p.responses = append(p.responses, [2]float64{served, served / n})
	recent := p.responses[max(0, len(p.responses)-4):]
	for _, r := range recent {
		f.Served, f.ServedEach = f.Served+r[0]/float64(len(recent)), f.ServedEach+r[1]/float64(len(recent))
	}
	if p.accepts {
		f.Queued = p.queue
	}
	if d.deploy {
		f.Counted, f.Warming = f.Counted-1, f.Warming+1
	}
	if d.lost {
		*f = Frame{At: f.At, Missing: f.ready(), Blind: true}
	}
}

// run returns the webApp and its decision after the given time.
func (p webApp) run(t *testing.T, d disturbance, seconds int) (webApp, Decision) {
	in := Input{Policy: Policy{Min: 2, Max: 12}, TimeToServe: time.Duration(p.start) * time.Second}
	readyAt, noise := make([]int, p.count), rand.New(rand.NewPCG(p.seed, 2))
	var last Decision
	for s := 10; s < seconds; s++ {
		f := Frame{At: now().Add(time.Duration(s) * time.Second), CPUs: 1}
		for _, at := range readyAt {
			if at+5 <= s {
				f.Counted++
			} else if at <= s {
				f.Warming++
			}
		}
		var active disturbance
		if s >= d.from && s < d.from+d.seconds {
			if active = d; d.worsens {
				part := float64(s+1-d.from) / float64(d.seconds)
				active.wait, active.polls = part*d.wait, part*d.polls
			}
		}
		if s%20 == 0 {
			active.burn += p.compiles
		}
		p.serve(&f, p.rate(s), active, noise)
		in.Frames, in.Rolling = append(in.Frames, f), active.deploy
		in.Now, in.Desired, in.Ready, in.Starting = f.At, len(readyAt), f.ready(), len(readyAt)-f.ready()
		p.estimate = p.estimate.After(in.Policy, in.Frames, false)
		serves := p.workers / (p.cpu + p.wait)
		isRight := math.Abs(p.estimate.Requests/serves-1) < 0.1 || math.Abs(p.estimate.Cores/(p.idle+p.cpu*serves)-1) < 0.1
		if p.learned == 0 && isRight {
			p.learned = s
		}
		in.UsableCores, in.UsableRequests = p.estimate.Cores, p.estimate.Requests
		if last = Decide(in); *disturbanceTrace && last.Changes() {
			t.Logf("%d: %s; %s; capacity %.2f, confirmed %.2f",
				s, last.Sentence("it"), last.Formula, last.Measures[CPU].Cores, in.UsableCores)
		}
		for ; len(readyAt) < last.To; in.LastOut = f.At {
			readyAt = append(readyAt, s+p.start)
		}
		if p.most = max(p.most, last.To); last.To < len(readyAt) {
			readyAt, in.LastIn = readyAt[:last.To], f.At
		}
	}
	return p, last
}

func TestDisturbancesLeaveNoTrace(t *testing.T) {
	testenv.CI(t)
	const ends, judged = 300, 900
	differ := func(a, b Decision) bool { return max(a.To-b.To, b.To-a.To) > 1 }
	for seed := range uint64(*disturbanceRuns) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p, r := randomWebApp(seed), rand.New(rand.NewPCG(seed, 3))
			undisturbed, calm := p.run(t, disturbance{}, judged)
			for _, d := range []disturbance{
				{name: "slow dependency", wait: 2 * r.Float64() * r.Float64()},
				{name: "lock", stopped: true},
				{name: "long requests", polls: 5 + 30*r.Float64()},
				{name: "garbage collection", stopped: true, burn: 0.8 * r.Float64()},
				{name: "backup", wait: 0.1 * r.Float64()},
				{name: "deploy", deploy: true, burn: 0.3 * r.Float64()},
				{name: "lost samples", lost: true},
				{name: "degrading dependency", wait: 2, worsens: true},
				{name: "accumulating long requests", polls: 100, worsens: true},
			} {
				d.seconds = 4 + r.IntN(57)
				d.from = ends - d.seconds
				t.Run(d.name, func(t *testing.T) {
					after, got := p.run(t, d, judged)
					want := calm
					if learned := max(after.learned, undisturbed.learned); learned > ends && differ(got, want) {
						// The queue that first reveals a worker limit is a disturbance too. The runs reach it at
						// different times, so the ten minutes start at the later one.
						_, want = p.run(t, disturbance{}, learned+judged-ends)
						after, got = p.run(t, d, learned+judged-ends)
					}
					if differ(got, want) {
						t.Errorf("%d instead of %d after %ds, with a capacity of %+v: %s",
							got.To, want.To, d.seconds, after.estimate, got.Formula)
					}
					if p.workers > 1000 && after.estimate != (Estimate{}) {
						t.Errorf("confirmed %+v without a worker limit", after.estimate)
					}
				})
			}
		})
	}
}

// Two instances without a worker limit suffice throughout.
func TestPauseIsNoCapacity(t *testing.T) {
	for name, p := range map[string]webApp{
		"morning ramp": {rate: rising(60, 300)},
		"idle CPU":     {rate: always(20), idle: 0.12},
	} {
		for _, seconds := range []int{4, 8, 12} {
			p.cpu, p.wait, p.workers, p.start, p.count = 0.002, 0.04, 1e6, 2, 2
			after, d := p.run(t, disturbance{wait: 1, from: 100, seconds: seconds}, 700)
			if d.To != 2 || after.most > 6 || after.estimate != (Estimate{}) {
				t.Errorf("%s, %ds: at most %d, %+v; %s", name, seconds, after.most, after.estimate, d.Sentence("it"))
			}
		}
	}
}

// An instance serves 50 requests per second with 0.1 cores, in addition to 0.12 idle cores.
func TestWorkerLimitIsConfirmedAndIdleCPUIsNoLoad(t *testing.T) {
	for _, accepts := range []bool{false, true} {
		p := webApp{rate: during(100, 200, 200, 60), cpu: 0.002, wait: 0.078, idle: 0.12, workers: 4, start: 2, count: 2}
		p.accepts = accepts
		if after, d := p.run(t, disturbance{}, 700); after.learned == 0 || d.To > 3 {
			t.Errorf("%+v; %s", after.estimate, d.Sentence("it"))
		}
	}
}

// An instance serves 22 requests per second with less CPU than its JIT compiler uses, so its
// usage does not show the worker limit. The surge needs eight instances.
func TestSurgeIsSizedByThroughputIfCPUIsNoisy(t *testing.T) {
	p := webApp{rate: during(100, 900, 160, 26), cpu: 0.001, wait: 0.18, compiles: 0.2, workers: 4, start: 2, count: 2}
	for _, second := range []int{130, 200, 260, 320} {
		if after, d := p.run(t, disturbance{}, second); after.queue > 0 || d.To < 8 {
			t.Errorf("%.0f requests wait after %ds: %s", after.queue, second, d.Sentence("it"))
		}
	}
}

// Two nearly idle instances have carried 4 requests per second each, which is not their capacity.
func TestSurgeDuringALockAddsABoundedCount(t *testing.T) {
	p := webApp{rate: during(100, 900, 300, 8), cpu: 0.002, wait: 0.04, workers: 1e6, start: 2, count: 2}
	if after, d := p.run(t, disturbance{stopped: true, from: 100, seconds: 60}, 160); after.most > 10 {
		t.Errorf("up to %d instances: %s", after.most, d.Sentence("it"))
	}
}

func TestInheritedCapacityIsRetested(t *testing.T) {
	p := webApp{rate: always(200), cpu: 0.002, wait: 0.04, workers: 1e6, start: 2, count: 9}
	p.estimate = Estimate{Cores: 0.05, Inherited: true}
	if _, d := p.run(t, disturbance{}, 1200); d.To > 6 {
		t.Error(d.Sentence("it"))
	}
}

func TestRampThroughOneCoreIsNoSingleThread(t *testing.T) {
	in := quiet(2)
	in.Frames = in.Frames[len(in.Frames)-300:]
	for i := range in.Frames {
		in.Frames[i].CPUs, in.Frames[i].Use = 4, Use{CPU: (0.8 + float64(i)/1000) / 4}
	}
	if e := (Estimate{}).After(in.Policy, in.Frames, false); e.Cores != 0 {
		t.Errorf("got %+v", e)
	}
}

func TestWrittenDefaultBandIsObeyed(t *testing.T) {
	in := quiet(10).with(newest(1200, serving(10, 7.5)))
	automatic := Decide(in).To
	in.Policy.Bands, in.Policy.ExplicitCPU = defaultBands(), true
	if d := Decide(in); automatic != 9 || d.To != 10 || d.Metric != "cpu" {
		t.Errorf("%d without thresholds; %s", automatic, d.Sentence("it"))
	}
}

func TestFixedMemoryDoesNotHoldTheMaximum(t *testing.T) {
	in := quiet(5).with(newest(1200, Frame{Counted: 5, Use: Use{Memory: 0.63}}))
	in.Policy.Bands[Memory], in.MemoryNotShared = Band{Above: 0.55, Below: 0.3}, true
	if d := Decide(in); d.To != 1 || d.Reason != ReasonMemoryNotShared {
		t.Error(d.Sentence("it"))
	}
}

func TestScaleInWaitsAfterAQueue(t *testing.T) {
	for ago, changes := range map[int]bool{2: false, 90: true} {
		if d := Decide(quiet(8).with(between(ago+10, ago, waiting(8, 0.5, 200)))); d.Changes() != changes {
			t.Errorf("after %ds: %s", ago, d.Sentence("it"))
		}
	}
}

// An overloaded host reports late, which leaves one frame in the scale-out window.
func TestOneSampleSufficesWhileRequestsWait(t *testing.T) {
	in := quiet(2).with(newest(1, waiting(2, 6, 200)))
	in.Frames = slices.Delete(in.Frames, len(in.Frames)-4, len(in.Frames)-1)
	if d := Decide(in); d.To <= 2 || !strings.Contains(d.Sentence("it"), "requests are waiting") {
		t.Error(d.Sentence("it"))
	}
}

func TestHeadroomForASinglePeakIsExplainedAndEnds(t *testing.T) {
	d := Decide(quiet(4).with(burst(100, 4), slow))
	if !strings.Contains(d.Sentence("it"), "as headroom for a recent peak, for up to another 5 min") {
		t.Error(d.Sentence("it"))
	}
	if d := Decide(quiet(14).with(burst(400, 12), slow)); d.Wanted > 3 {
		t.Error(d.Sentence("it"))
	}
}

func TestShortLockAddsNoInstances(t *testing.T) {
	p := webApp{rate: always(20), cpu: 0.002, wait: 0.04, workers: 4, accepts: true, start: 2, count: 2}
	if after, _ := p.run(t, disturbance{stopped: true, from: 100, seconds: 8}, 200); after.most > 2 {
		t.Errorf("up to %d instances", after.most)
	}
}

// The instances take several seconds to work off the requests that have waited for the lock.
func TestEndOfALockAddsNoInstances(t *testing.T) {
	for seed := range uint64(10) {
		p := webApp{seed: seed, rate: always(13), cpu: 0.002, wait: 0.17, workers: 4, accepts: true, start: 2, count: 2}
		if after, _ := p.run(t, disturbance{stopped: true, from: 100, seconds: 8}, 200); after.most > 2 {
			t.Errorf("seed %d: up to %d instances", seed, after.most)
		}
	}
}

// At the maximum, on a full host or at a connection bound, a queue may have any cause.
func TestCapacityIsConfirmedOnlyIfInstancesWereAdded(t *testing.T) {
	full := waiting(6, 3, 200)
	full.Queued = 190
	for count, want := range map[int]Estimate{6: {}, 9: {Requests: 25}} {
		in := quiet(6).with(between(30, 10, full), newest(10, waiting(count, 1.5, 1.5)))
		for i := range in.Frames {
			f := &in.Frames[i]
			f.Served, f.ServedEach = f.Use[Requests], f.Use[Requests]/float64(f.ready())
		}
		if got := (Estimate{}).After(in.Policy, in.Frames, false); got != want {
			t.Errorf("from 6 to %d instances: %+v", count, got)
		}
		if got := (Estimate{}).After(in.Policy, in.Frames[len(in.Frames)-30:], false); got != (Estimate{}) {
			t.Errorf("without the usage before the queue: %+v", got)
		}
	}
}
