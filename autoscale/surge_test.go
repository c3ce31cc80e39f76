package autoscale

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// stepAt is the second in which the load of a poolSite changes.
const stepAt = 60

// poolSite returns a service with or without thresholds, whose instances start within a second and serve 22 requests
// per second on four workers.
func poolSite(seed uint64) site {
	r := rand.New(rand.NewPCG(seed, 7))
	s := site{
		seed: seed, policy: Policy{Min: 1, Max: 16}, workers: 4, takes: always(0.18), spread: 0.05, cost: 0.002, noise: 0.02,
		start: 1, lag: r.Float64(), accepts: r.IntN(2) == 0, rate: always(13.4),
	}
	if r.IntN(2) == 0 {
		s.policy = Policy{Min: 2, Max: 12, Bands: Bands{CPU: band()}}
	}
	s.count = s.policy.Min
	return s
}

// Two percent are the requests of 2.4 seconds, of which the start takes one. If a sample comes too soon after the step to
// show it, the next one leaves almost no time, so some services miss the target.
func TestSixfoldStepLeavesFewRequestsLate(t *testing.T) {
	const lasts = 120
	eachSite(t, 0.15, func(seed uint64) (*siteRun, string) {
		s := poolSite(seed)
		s.rate = during(stepAt, math.MaxInt, 6*s.rate(0), s.rate(0))
		calm, r := s.run(stepAt), s.run(stepAt+lasts)
		if r.failed > 0 {
			t.Errorf("seed %d: %g requests failed", seed, r.failed)
		}
		if late := (r.slow - calm.slow) / (lasts * s.rate(stepAt)); late > 0.02 {
			return r, fmt.Sprintf("%.1f%% late, starting with %d", 100*late, s.count)
		}
		return r, ""
	})
}

// In its first second, a burst looks like a step. Its end shows that it was none.
func TestRecurringBurstsAddInstancesAtMostOnce(t *testing.T) {
	eachSite(t, 0.03, func(seed uint64) (*siteRun, string) {
		s := poolSite(seed)
		s.lag, s.takes = 0, always(0.04)
		s.rate = func(second int) float64 {
			if second >= stepAt && second%stepAt == 0 {
				return 160 * float64(s.count)
			}
			return 13.4
		}
		r := s.run(12 * stepAt)
		if later := slices.Max(r.counts[6*stepAt:]); later > s.count || r.estimate != (Estimate{}) {
			return r, fmt.Sprintf("from %d to %d, and %d in later bursts; %+v", s.count, slices.Max(r.counts), later, r.estimate)
		}
		return r, ""
	})
}

// Each of these fills the instances with requests for a moment, as a step does.
func TestQueueWithoutMoreRequestsIsNoStep(t *testing.T) {
	for name, disturb := range map[string]func(*site){
		"a pause":           func(s *site) { s.takes = during(stepAt, stepAt+1, 3, 0.18) },
		"a slow dependency": func(s *site) { s.takes = during(stepAt, stepAt+3, 0.9, 0.18) },
		"long polls":        func(s *site) { s.polls, s.pollsFrom = 150, stepAt },
		"one slow client":   func(s *site) { s.polls, s.pollsFrom = 6, stepAt },
		"a deploy":          func(s *site) { s.deployAt = stepAt },
	} {
		t.Run(name, func(t *testing.T) {
			eachSite(t, 0.03, func(seed uint64) (*siteRun, string) {
				s := poolSite(seed)
				disturb(&s)
				r := s.run(stepAt + 3)
				if r.last.To > r.counts[stepAt-1] {
					return r, r.changes[len(r.changes)-1].Sentence("it")
				}
				return r, ""
			})
		})
	}
}

// These are the samples of a Node.js service, 15 seconds after its first request and 0.6 seconds after a sixfold step.
func TestFirstSampleOfAYoungServicesStepAddsInstances(t *testing.T) {
	calm := Frame{Counted: 1, CPUs: 0.5, Served: 13.5, ServedEach: 13.5}
	calm.Use = Use{CPU: 0.04, Requests: 13.5, InFlight: 2.4, LatencyP50: 0.18, LatencyP95: 0.18}
	step := Frame{Counted: 1, CPUs: 0.5, Served: 14, ServedEach: 14}
	step.Use = Use{CPU: 0.07, Requests: 46.3, InFlight: 33, LatencyP50: 0.18, LatencyP95: 0.31}
	for _, bands := range []Bands{{}, {CPU: band()}} {
		in := Input{Now: now(), Policy: Policy{Min: 1, Max: 16, Bands: bands}, Desired: 1, Ready: 1, Frames: repeat(15, calm)}
		in = in.with(newest(1, step))
		d := Decide(in)
		if d.To != 4 {
			t.Error(d.Sentence("it"))
		}
		// The planner runs again as soon as it has committed the count.
		in.Desired, in.Starting = d.To, d.To-d.From
		again := Decide(in)
		if text := again.Sentence("it"); again.Changes() || (again.Wanted > again.To && !strings.Contains(text, "may be a short burst")) {
			t.Errorf("on the same sample, %s", text)
		}
	}
}
