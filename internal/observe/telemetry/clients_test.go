package telemetry

import (
	"math"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// counted returns the counts for n responses with the same response time.
func counted(n int, took time.Duration) accesslog.Counts {
	var c accesslog.Counts
	for range n {
		c.Add(accesslog.Attempt{Status: 200, Took: took})
	}
	return c
}

// TestRequestMetricsAreMergedAcrossHosts checks the metrics when two hosts send
// requests to the same instances and then one host stops reporting.
func TestRequestMetricsAreMergedAcrossHosts(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	policy := autoscale.Policy{Min: 1, Max: 4}.WithDefaults()
	policy.Bands[autoscale.Requests] = autoscale.UpTo(50)
	c, errs := state.Apply(state.New(), 1, state.Proposal{At: now, Commands: []state.Command{
		state.CreateCluster{ID: "c"}, state.RegisterHost{Name: "a", Format: state.Format}, state.RegisterHost{Name: "b", Format: state.Format},
		state.SetSpec{Spec: state.Spec{Hash: "v1", Services: map[string]state.Service{
			"web": {Name: "web", Hash: "v1", Replicas: 1, Ingress: &lbconfig.Ingress{Hosts: []string{"_"}, Port: 80}, Autoscale: &policy},
		}}},
	}})
	for _, err := range errs {
		if err != nil {
			t.Fatal(err)
		}
	}
	c, _ = state.Apply(c, 2, state.Proposal{At: now, Commands: []state.Command{state.Place{Service: "web", Slot: 1, Host: "a", Revision: "v1"}}})
	c, _ = state.Apply(c, 3, state.Proposal{At: now, Commands: []state.Command{state.Observe{ID: "web-1.2", Phase: state.Ready}}})

	var k clients
	report := func(host string, n int, took time.Duration, inFlight int) {
		k.add(now, exchange.Report{Host: host, Traffic: map[string]accesslog.Counts{"web-1.2": counted(n, took)}, InFlight: map[string]int{"web-1.2": inFlight}})
	}
	frame := func() autoscale.Frame {
		f := autoscale.Frame{At: now}
		instances, _ := k.look(now)
		k.complete(&f, instances, c, c.Spec.Services["web"], "")
		return f
	}
	if f := frame(); !f.Blind {
		t.Errorf("nothing was reported, and it looks complete: %+v", f)
	}
	for range 10 {
		now = now.Add(time.Second)
		report("a", 10, 10*time.Millisecond, 1)
		report("b", 30, 500*time.Millisecond, 7)
	}
	f := frame()
	if f.Blind || math.Abs(f.Use[autoscale.Requests]-40) > 1e-9 || f.Use[autoscale.InFlight] != 8 {
		t.Errorf("got %+v, want 40 requests/s and 8 in flight", f)
	}
	if p50, p95 := f.Use[autoscale.LatencyP50], f.Use[autoscale.LatencyP95]; p50 < .3 || p50 > p95 || p95 > .6 {
		t.Errorf("latencies are %v and %v", p50, p95)
	}
	for range 6 {
		now = now.Add(time.Second)
		report("a", 10, 10*time.Millisecond, 1)
	}
	if f := frame(); !f.Blind || math.Abs(f.Use[autoscale.Requests]-10) > 1e-9 || f.Use[autoscale.InFlight] != 1 {
		t.Errorf("b is silent: %+v", f)
	}
	c.Instances = c.Instances.Delete("web-1.2")
	if f := frame(); math.Abs(f.Use[autoscale.Requests]-10) > 1e-9 || f.Use[autoscale.InFlight] != 0 {
		t.Errorf("the instance has left, its clients have not: %+v", f)
	}
}

func TestRequestsPerSecond(t *testing.T) {
	for _, tc := range []struct {
		name string
		// answered and waiting hold the counts of each report, one per second.
		answered, waiting [5]int
		// delay is the delay of the second-to-last report.
		delay time.Duration
		want  float64
	}{
		{name: "chance is averaged", answered: [5]int{4, 4, 4, 4, 12}, want: 6},
		{name: "a step shows at once", answered: [5]int{20, 20, 20, 20, 200}, want: 200},
		{name: "also where it piles up", answered: [5]int{20, 20, 20, 20, 30}, waiting: [5]int{4: 170}, want: 200},
		{name: "half a second of it suffices", answered: [5]int{13, 13, 13, 13, 16}, waiting: [5]int{4: 26}, want: 42},
		{name: "a stall is no step", answered: [5]int{200, 200, 200, 200, 0}, waiting: [5]int{4: 200}, want: 200},
		{name: "nor is its end", answered: [5]int{0, 0, 0, 0, 1000}, waiting: [5]int{200, 400, 600, 800}, want: 200},
		{name: "nor a delayed report", answered: [5]int{200, 200, 200, 200, 200}, delay: 550 * time.Millisecond, want: 200},
	} {
		now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
		var k clients
		for n, answered := range tc.answered {
			now = now.Add(time.Second)
			r := exchange.Report{At: now, Traffic: map[string]accesslog.Counts{"web": counted(answered, 0)}, InFlight: map[string]int{}}
			if tc.waiting[n] > 0 {
				r.InFlight["web"] = tc.waiting[n]
			}
			if n == 3 {
				k.add(now.Add(tc.delay), r)
				continue
			}
			k.add(now, r)
		}
		instances, _ := k.look(now)
		if f := instances["web"]; math.Abs(f.rate()-tc.want) > 1e-9 {
			t.Errorf("%s: %v, want %v", tc.name, f.rate(), tc.want)
		}
	}
}

// A saturated service completes no more requests than before, no matter how
// many arrive.
func TestRequestRateIncludesBacklog(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	var k clients
	for second := range 10 {
		now = now.Add(time.Second)
		k.add(now, exchange.Report{Host: "a", Traffic: map[string]accesslog.Counts{"web-1.2": counted(20, time.Second)}, InFlight: map[string]int{"web-1.2": 60 * second}})
	}
	instances, _ := k.look(now)
	if f := instances["web-1.2"]; math.Abs(f.requests-80) > 1e-9 {
		t.Errorf("%v requests/s arrive, want 80", f.requests)
	}
}

func TestMissingRequestMetricsAreDetected(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	some, none := map[string]int{}, map[string]accesslog.Counts{}
	inFlight := autoscale.Policy{Bands: autoscale.Bands{autoscale.InFlight: autoscale.UpTo(20)}}
	latency := autoscale.Policy{Bands: autoscale.Bands{autoscale.LatencyP95: autoscale.UpTo(.3)}}
	for _, tc := range []struct {
		name   string
		policy autoscale.Policy
		report exchange.Report
		want   bool
	}{
		{"all is known", latency, exchange.Report{Traffic: none, InFlight: some}, false},
		{"no log, and none is needed", inFlight, exchange.Report{InFlight: some}, false},
		{"no log", latency, exchange.Report{InFlight: some}, true},
		{"nginx refuses requests", inFlight, exchange.Report{Traffic: none, InFlight: some, Facts: problems.Facts{Checks: []problems.Check{{Name: "nginx_full"}}}}, true},
		{"no connections", inFlight, exchange.Report{Traffic: none}, true},
	} {
		var k clients
		k.add(now, tc.report)
		k.add(now.Add(time.Second), tc.report)
		if got := k.metricsMissing(now.Add(time.Second), tc.policy, []string{""}); got != tc.want {
			t.Errorf("%s: blind is %v", tc.name, got)
		}
	}
}

// heldRate returns the request rate of a service for which nginx has passed on and held some requests in each second.
func heldRate(t *testing.T, sent, held []int) float64 {
	r := newScalingRig(t)
	web := r.c.Spec.Services["web"]
	web.Ingress = &lbconfig.Ingress{Hosts: []string{"_"}, Port: 80}
	var k clients
	for n := range sent {
		r.now = r.now.Add(time.Second)
		for i := range r.c.Replicas("web") {
			report := exchange.Report{Host: "a", Traffic: map[string]accesslog.Counts{i.ID: counted(sent[n], time.Millisecond)}}
			if n > 4 {
				report.Facts.Overloads = map[string]problems.Overload{"web": {Held: held[n], Excess: float64(held[n]-held[n-4]) / 4}}
			}
			k.add(r.now, report)
			break
		}
	}
	f := autoscale.Frame{At: r.now}
	instances, _ := k.look(r.now)
	k.complete(&f, instances, r.c, web, "a")
	return f.Use[autoscale.Requests]
}

// Ten requests arrive each second, and those of three seconds reach the instance together.
func TestReleaseOfHeldRequestsIsNoSurge(t *testing.T) {
	if got := heldRate(t, []int{10, 10, 10, 10, 10, 0, 0, 0, 40}, []int{5: 10, 20, 30, 0}); got != 10 {
		t.Errorf("%.1f requests/s, want 10", got)
	}
}

func TestStepShowsAtOnceIfNginxHoldsIt(t *testing.T) {
	if got := heldRate(t, []int{10, 10, 10, 10, 10, 20}, []int{5: 40}); got != 60 {
		t.Errorf("%.1f requests/s, want 60", got)
	}
}
