package telemetry

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// minutes lists the clock offsets used in these tests.
var minutes = []time.Duration{-10 * time.Minute, 0, 10 * time.Minute}

// TestClockSkewDoesNotShiftSamples checks the reports of a host whose clock is
// off.
func TestClockSkewDoesNotShiftSamples(t *testing.T) {
	for _, off := range minutes {
		t.Run(off.String(), func(t *testing.T) {
			now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
			k := NewCollector(func() time.Time { return now })
			there := now.Add(off)
			k.Report(exchange.Report{Host: "b", At: there, Samples: []autoscale.Sample{{Instance: "web-1.5", At: there.Add(-time.Second)}}})
			if got := k.Samples()["web-1.5"].At; !got.Equal(now.Add(-time.Second)) {
				t.Errorf("a sample of a second ago is of %s, it is %s", got, now)
			}
			if got := k.Measured().Skew["b"]; got != off {
				t.Errorf("its clock counts as %s ahead, it is %s", got, off)
			}
			c, _ := state.Apply(state.New(), 1, state.Proposal{At: now, Commands: []state.Command{state.RegisterHost{Name: "b", Address: "b", Format: state.Format}}})
			if got := k.contacts(c)["b"]; !got.Equal(now) {
				t.Errorf("it was last heard of at %s, want %s", got, now)
			}
			// The host has the cluster time and reports its own clock offset.
			k.Report(exchange.Report{Host: "b", At: now, ClockAhead: off + time.Millisecond})
			now = now.Add(time.Minute)
			k.Report(exchange.Report{Host: "b", At: now, ClockAhead: off})
			if got := k.clocksOf()["b"]; got.Ahead != off || !got.Since.Equal(now.Add(-time.Minute)) {
				t.Errorf("its clock counts as %+v, it is %s ahead", got, off)
			}
			now = now.Add(-time.Minute)
			k.Recalled("b", exchange.Memory{At: there, Frames: map[string][]autoscale.Frame{"web": {{At: there.Add(-time.Minute)}}}})
			if got := k.parts["b"]["web"][0].At; !got.Equal(now.Add(-time.Minute)) {
				t.Errorf("what it remembers of a minute ago is of %s", got)
			}
		})
	}
}

// A host may leave and rejoin under the same name a minute later.
func TestRejoinedHostIsNotConsideredSilent(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	k := NewCollector(func() time.Time { return now })
	here := state.Proposal{At: now, Commands: []state.Command{state.RegisterHost{Name: "b", Address: "b", Format: state.Format}}}
	with, _ := state.Apply(state.New(), 1, here)
	k.contacts(with)
	now = now.Add(time.Minute)
	k.contacts(state.New())
	if got := k.contacts(with)["b"]; !got.Equal(now) {
		t.Errorf("it was last heard of at %s, want %s", got, now)
	}
}

// A new leader has not observed any instance start.
func TestNewLeaderDetectsSlowStartingServices(t *testing.T) {
	for took, want := range map[time.Duration]time.Duration{5 * time.Second: 0, 90 * time.Second: 90 * time.Second} {
		now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
		c := state.New()
		apply := func(cmds ...state.Command) {
			t.Helper()
			var errs []error
			c, errs = state.Apply(c, c.Index+1, state.Proposal{At: now, Commands: cmds})
			if err := errors.Join(errs...); err != nil {
				t.Fatal(err)
			}
		}
		web := state.Service{Name: "web", Hash: "1", Autoscale: &autoscale.Policy{Min: 1, Max: 4}, Container: state.Container{Image: "a"}}
		apply(state.RegisterHost{Name: "a", Server: "a", Format: state.Format}, state.SetSpec{Spec: state.Spec{Hash: "1", Services: map[string]state.Service{"web": web}}})
		apply(state.Place{Service: "web", Slot: 1, Host: "a", Revision: "1"})
		id := state.InstanceID("web", 1, c.Index)
		now = now.Add(took)
		apply(state.Observe{ID: id, Phase: state.Ready, Container: "c"})
		k := NewCollector(func() time.Time { return now })
		if got := k.timesToServe(c)["web"]; got != want {
			t.Errorf("ready after %s: it takes %s to serve, want %s", took, got, want)
		}
	}
}

func TestRecalledFramesPrecedeTheLeadersOwnUntilTheyAreTooOld(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	k := NewCollector(func() time.Time { return now })
	c, policy := state.New(), autoscale.Policy{Min: 1, Max: 2}.WithDefaults()
	c.Spec.Services = map[string]state.Service{"web": {Name: "web", Autoscale: &policy}}
	k.Recalled("b", exchange.Memory{At: now, Frames: map[string][]autoscale.Frame{"web": {{At: now.Add(-time.Second), Counted: 1}}}})
	for own := 1; own <= 3; own++ {
		v, _ := k.View(c)
		first, again := v.Frames("web"), v.Frames("web")
		if len(first) != 1+own || first[0].Counted != 1 || !first[own].At.Equal(now) {
			t.Fatalf("with %d frames of its own: %+v", own, first)
		}
		if &first[0] != &again[0] || len(again) != len(first) {
			t.Error("asking again copies the frames")
		}
		now = now.Add(time.Second)
	}
	now = now.Add(policy.Span())
	if frames := k.framesOf(c)("web"); len(frames) != 3 || len(k.past)+len(k.parts["b"]) > 0 {
		t.Errorf("recalled frames are kept: %+v, %+v, %+v", frames, k.past, k.parts)
	}
}

// A daemon uses its host's clock until it learns the cluster time.
func TestALeaderThatBeganWithItsClockAheadSeesNewFrames(t *testing.T) {
	now, c := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), state.New()
	c.Spec.Services = map[string]state.Service{"web": {Name: "web", Autoscale: &autoscale.Policy{SampleEvery: time.Second}}}
	k := NewCollector(func() time.Time { return now })
	k.Recalled("b", exchange.Memory{At: now, Frames: map[string][]autoscale.Frame{"web": {{At: now.Add(-time.Second), Counted: 1}}}})
	k.framesOf(c)("web")
	now = now.Add(-time.Hour)
	for range 3 {
		now = now.Add(time.Second)
		v, _ := k.View(c)
		if frames := v.Frames("web"); len(frames) == 0 || !frames[len(frames)-1].At.Equal(now) {
			t.Fatalf("at %s the frames are %v", now, frames)
		}
	}
}

func TestALostHostStaysLostAfterAnElectionUntilItReports(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	c, errs := state.Apply(state.New(), 1, state.Proposal{At: now, Commands: []state.Command{
		state.RegisterHost{Name: "b", Address: "b", Format: state.Format}, state.LoseHost{Name: "b", Why: "no contact"},
	}})
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	k := NewCollector(func() time.Time { return now })
	returns := func() bool {
		v, _ := k.View(c)
		v.Grace = plan.DefaultGrace
		return slices.ContainsFunc(plan.Round(v).Steps, func(s plan.Step) bool { return s.Command == state.HostReturned{Name: "b"} })
	}
	if returns() {
		t.Error("it returned without a sign of life")
	}
	k.Report(exchange.Report{Host: "b", At: now})
	if !returns() {
		t.Error("it reported and is still lost")
	}
}

// Hosts of other versions send and expect a service's totals under the key "service NAME".
func TestServiceTotalsKeepTheirWireKey(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	k := NewCollector(func() time.Time { return now })
	for range 3 {
		now = now.Add(time.Second)
		k.Report(exchange.Report{
			Host: "b", At: now, Samples: []autoscale.Sample{{Instance: "web-1.1", At: now}},
			Traffic: map[string]accesslog.Counts{"web-1.1": {Requests: 7}, "service web": {Requests: 20, Errors: 2}},
		})
	}
	samples := k.Measured().Samples
	if s := samples["service web"]; s.Instance != "service web" || s.Use[autoscale.Requests] != 20 || s.Errors != 2 {
		t.Errorf("the service has %+v, want 20 requests and 2 errors per second", s)
	}
	if len(samples) != 2 || samples["web-1.1"].Use[autoscale.Requests] != 7 {
		t.Errorf("got %+v, want the service and an instance with 7 requests per second", samples)
	}
	if v, _ := k.View(state.New()); len(v.Traffic) != 1 || v.Traffic["web-1.1"].Requests != 21 {
		t.Errorf("the planner gets %+v, want only the instance", v.Traffic)
	}
}

func TestTrafficIsUnknownUntilANewLeaderHasAWindowOfReports(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	k := NewCollector(func() time.Time { return now })
	for elapsed := time.Duration(0); elapsed <= clientsWindow; elapsed += time.Second {
		k.Report(exchange.Report{Host: "a", At: now})
		if got, want := k.Measured().Facts["a"].TrafficUnknown, elapsed < clientsWindow; got != want {
			t.Errorf("after %s: unknown is %t, want %t", elapsed, got, want)
		}
		now = now.Add(time.Second)
	}
}

// jobAndServers returns a cluster of two hosts with two cores each. Its instances are named after their services.
func jobAndServers() state.Cluster {
	c := state.New()
	for host, services := range map[string][]string{"a": {"web", "db", "migrate"}, "b": {"worker", "limited"}} {
		c.Hosts = c.Hosts.Put(host, state.Host{Name: host, CPUs: 2})
		for _, name := range services {
			c.Instances = c.Instances.Put(name, state.Instance{ID: name, Service: name, Host: host, Phase: state.Ready})
		}
	}
	return c
}

func TestStarvedServicesAreListedByHost(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	k, c := NewCollector(func() time.Time { return now }), jobAndServers()
	check := func(host string, want ...string) {
		t.Helper()
		v, _ := k.View(c)
		if got := slices.Sorted(slices.Values(v.Hosts[host].Starved)); !slices.Equal(got, want) {
			t.Errorf("host %s starves %v, want %v", host, got, want)
		}
	}
	k.Report(exchange.Report{Host: "a", At: now, Samples: []autoscale.Sample{
		{Instance: "web", At: now, CPUWait: 0.6}, {Instance: "db", At: now, CPUWait: 0.3},
		{Instance: "migrate", At: now, CPUWait: 0.1}, {Instance: "removed", At: now, CPUWait: 1},
	}})
	// This host's clock is behind.
	there := now.Add(-time.Hour)
	k.Report(exchange.Report{Host: "b", At: there, Samples: []autoscale.Sample{
		{Instance: "worker", At: there, CPUWait: 0.6}, {Instance: "limited", At: there, CPUWait: 0.6, Throttled: 0.7},
	}})
	check("a", "db", "web")
	check("b", "worker")

	now = now.Add(time.Second)
	k.Report(exchange.Report{Host: "a", At: now, Samples: []autoscale.Sample{{Instance: "web", At: now}}})
	check("a", "db")
}

// A job's instance stays in the state after it has exited.
func TestFinishedJobNeitherUsesNorWaitsForCPU(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	k, c := NewCollector(func() time.Time { return now }), jobAndServers()
	k.Report(exchange.Report{Host: "a", At: now, Samples: []autoscale.Sample{{Instance: "migrate", At: now, CPUCores: 1.2, CPUWait: 0.4}}})
	job, _ := c.Instances.Get("migrate")
	job.Role, job.Phase = state.RoleJob, state.Done
	c.Instances = c.Instances.Put(job.ID, job)

	now = now.Add(time.Minute)
	k.Report(exchange.Report{Host: "a", At: now, Samples: []autoscale.Sample{{Instance: "web", At: now, CPUCores: 0.5}}})
	v, _ := k.View(c)
	if use := v.Hosts["a"]; use.Instances != 0.25 || len(use.Starved) > 0 {
		t.Errorf("instances use %g of the host and %v are starved, want a quarter and none", use.Instances, use.Starved)
	}
}
