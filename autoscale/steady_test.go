package autoscale

import (
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var (
	firstSite = flag.Uint64("sites.first", 1, "the first seed of the generated services")
	siteCount = flag.Uint64("sites.runs", 100, "the number of generated services of each test")
)

func logUniform(r *rand.Rand, low, high float64) float64 {
	return low * math.Pow(high/low, r.Float64())
}

// eachSite calls check with each seed, and fails if more than a fraction of the calls return a fault.
func eachSite(t *testing.T, tolerated float64, check func(seed uint64) (*siteRun, string)) {
	testenv.CI(t)
	faults := make([]string, *siteCount)
	var all sync.WaitGroup
	for n := range *siteCount {
		all.Go(func() {
			r, fault := check(*firstSite + n)
			if fault != "" {
				faults[n] = fmt.Sprintf("seed %d: %s", r.seed, fault)
			}
			for _, d := range r.changes {
				if *disturbanceTrace {
					t.Logf("%s: %s; %s", d.At.Sub(now()), d.Sentence("it"), d.Formula)
				}
			}
		})
	}
	all.Wait()
	faults = slices.DeleteFunc(faults, func(s string) bool { return s == "" })
	for _, fault := range faults {
		t.Log(fault)
	}
	if float64(len(faults)) > tolerated*float64(*siteCount) {
		t.Errorf("%d of %d services", len(faults), *siteCount)
	}
}

// steadySite returns a service whose load steps up after two minutes, and the instances that this load fills.
func steadySite(seed uint64) (s site, filled float64) {
	r := rand.New(rand.NewPCG(seed, 4))
	s = site{
		seed: seed, policy: Policy{Min: 1, Max: 30}, workers: 2 << r.IntN(3), spread: []float64{0.05, 0.3, 0.6}[r.IntN(3)],
		start: []int{1, 3, 10}[r.IntN(3)], noise: []float64{0, 0.02, 0.15}[r.IntN(3)], accepts: r.IntN(2) == 0,
	}
	s.holds = s.accepts && r.IntN(2) == 0
	takes := logUniform(r, 0.08, 0.4)
	serves := float64(s.workers) / takes
	s.takes, s.cost = always(takes), logUniform(r, 0.01, 1)/serves
	filled = logUniform(r, 1.2, 10)
	before := filled / logUniform(r, 1.5, 8)
	s.rate, s.count = during(120, math.MaxInt, filled*serves, before*serves), instances(before, 0.6)
	return s, filled
}

func TestSteadyLoadGetsTheRightCount(t *testing.T) {
	const settled, ends = 180, 780
	eachSite(t, 0.03, func(seed uint64) (*siteRun, string) {
		s, filled := steadySite(seed)
		r := s.run(ends)
		least, last := slices.Min(r.counts[settled:]), r.counts[ends-1]
		if late := r.lateFrom(settled); late > 0.01 || float64(least) <= filled || float64(last) > 1.6*filled+2 {
			return r, fmt.Sprintf("the load fills %.1f; at least %d, finally %d, and %.1f%% late", filled, least, last, 100*late)
		}
		return r, ""
	})
}

// The load fills 6.25 instances, which then use 1.5% of their CPU limit.
func TestWaitingServiceIsExplainedInRequests(t *testing.T) {
	s := site{policy: Policy{Min: 1, Max: 16}, workers: 2, takes: always(0.25), cost: 0.002, start: 2, count: 2}
	s.rate = during(60, math.MaxInt, 50, 8)
	r := s.run(480)
	if d := r.last; r.lateFrom(120) > 0.01 || math.Abs(d.Basis.Serves-8) > 1 || d.To < 8 || d.To > 10 {
		t.Errorf("%.1f%% late; %s", 100*r.lateFrom(120), d.Sentence("it"))
	}
	if got, want := r.last.Sentence("it"), "an instance can serve about"; !strings.Contains(got, want) || strings.Contains(got, "cpu") {
		t.Errorf("got %q, want %q", got, want)
	}
}

// idleSite returns a service that needs only its minimum, and a description of what else its instances do.
func idleSite(seed uint64) (site, string) {
	r := rand.New(rand.NewPCG(seed, 6))
	s := site{
		seed: seed, policy: Policy{Min: 1 + r.IntN(2), Max: 8}, workers: 50, spread: 0.3, start: 1 + r.IntN(3),
		rate: always(logUniform(r, 0.2, 20)), takes: always(logUniform(r, 0.005, 0.1)), cost: 0.004, noise: 0.02,
	}
	s.count = s.policy.Min
	if r.IntN(2) == 0 {
		s.policy.Bands = Bands{CPU: band()}
	}
	switch r.IntN(4) {
	case 0, 1:
		lasts, every := 2+r.IntN(7), []int{60, 60, 300}[r.IntN(3)]
		s.task, s.blocks = func(second, _ int) bool { return second >= every && second%every < lasts }, r.IntN(2) == 0
		return s, fmt.Sprintf("a task of %ds every %ds, blocking: %t", lasts, every, s.blocks)
	case 2:
		lasts := 10 + r.IntN(40)
		s.task, s.deployAt = func(_, age int) bool { return age < lasts }, 120
		return s, fmt.Sprintf("a warm-up of %ds", lasts)
	}
	s.polls, s.pollsFrom = 10+r.IntN(200), 120
	return s, fmt.Sprintf("%d polls", s.polls)
}

func TestIdleServiceGainsAtMostOneInstance(t *testing.T) {
	eachSite(t, 0.03, func(seed uint64) (*siteRun, string) {
		s, what := idleSite(seed)
		r := s.run(1200)
		added := 0
		for _, d := range r.changes {
			added += max(0, d.To-d.From)
		}
		if added > 1 || r.last.To > s.count {
			return r, fmt.Sprintf("%s at %.1f requests/s: %d added, finally %d", what, s.rate(0), added, r.last.To)
		}
		return r, ""
	})
}

// The same requests suddenly need more CPU, which looks like a task at first.
func TestCostlierRequestsAreLoad(t *testing.T) {
	for _, bands := range []Bands{{}, {CPU: band()}} {
		for _, factor := range []float64{3, 8} {
			var own OwnUsage
			in := Input{Policy: Policy{Min: 2, Max: 30, Bands: bands}, TimeToServe: time.Second, Desired: 2}
			queue := 0.0
			for second := range 180 {
				cost := during(120, 180, 0.012*factor, 0.012)(second)
				served := min(50+queue, float64(in.Desired)/cost)
				queue += 50 - served
				f := Frame{At: now().Add(time.Duration(second) * time.Second), Counted: in.Desired, CPUs: 1, Served: served}
				f.ServedEach = served / float64(in.Desired)
				f.Use = Use{CPU: served * cost / float64(in.Desired), Requests: 50, InFlight: queue + 50*cost}
				f.Use[LatencyP50], f.Use[LatencyP95] = cost+queue/50, 2*cost+queue/50
				own.Mark(in.Policy, &f)
				in.Frames, in.Now, in.Ready = append(in.Frames, f), f.At, in.Desired
				d := Decide(in)
				if d.To > d.From {
					in.LastOut = d.At
				}
				if in.Desired = d.To; second == 123 && in.Desired == 2 {
					t.Errorf("%v, %g times the cost: no instance was added within 4s", bands, factor)
				}
			}
			if float64(in.Desired) < 0.6*factor/0.9 {
				t.Errorf("%v, %g times the cost: %d instances", bands, factor, in.Desired)
			}
		}
	}
}

// playWork plays a service with 20 quick requests per second, and returns its counts. From the second 120 on, its instances
// share further work in cores, for which some requests may be in flight. Each also uses some cores of its own then.
func playWork(shared, inFlight, own float64, seconds int) (counts []int) {
	var usage OwnUsage
	in := Input{Policy: Policy{Min: 1, Max: 8, Bands: Bands{CPU: band()}}, TimeToServe: time.Second, Desired: 1}
	for second := range seconds {
		on, n := during(120, seconds, 1, 0)(second), float64(in.Desired)
		f := Frame{At: now().Add(time.Duration(second) * time.Second), Counted: in.Desired, CPUs: 1, Served: 20, ServedEach: 20 / n}
		f.Use = Use{CPU: min(1, (0.02+on*shared)/n+on*own), Requests: 20, InFlight: 0.2 + on*inFlight, LatencyP50: 0.01, LatencyP95: 0.02}
		usage.Mark(in.Policy, &f)
		in.Frames, in.Now, in.Ready = append(in.Frames, f), f.At, in.Desired
		switch in.Desired = Decide(in).To; {
		case in.Desired > in.Ready:
			in.LastOut = f.At
		case in.Desired < in.Ready:
			in.LastIn = f.At
		}
		counts = append(counts, in.Desired)
	}
	return counts
}

func TestSharedWorkIsLoadWithoutMoreRequests(t *testing.T) {
	for name, tc := range map[string]struct {
		cores, inFlight float64
		within          int
	}{
		"two reports":              {2, 2, 20},
		"four reports":             {4, 4, 20},
		"some background work":     {1.6, 0, 90},
		"a backlog of shared work": {5, 0, 150},
	} {
		counts := playWork(tc.cores, tc.inFlight, 0, 900)
		if least := slices.Min(counts[120+tc.within:]); tc.cores/float64(least) > band().Above {
			t.Errorf("%s: only %d instances", name, least)
		}
	}
}

func TestLastingOwnUsageIsTestedOnce(t *testing.T) {
	counts := playWork(0, 0, 0.8, 3000)
	if most, later := slices.Max(counts), slices.Max(counts[400:]); most != 2 || later != 1 {
		t.Errorf("at most %d instances, and later %d", most, later)
	}
}

func TestSlowDependencyInARiseLeavesNoCapacity(t *testing.T) {
	for seed := range uint64(4) {
		s := site{seed: seed, policy: Policy{Min: 1, Max: 30}, workers: 8, spread: 0.3, cost: 0.001, start: 2, count: 1}
		s.rate, s.takes = during(120, math.MaxInt, 60, 20), during(120, 185, 0.3, 0.05)
		if d := s.run(1000).last; d.To > 1 {
			t.Error(d.Sentence("it"))
		}
	}
}
