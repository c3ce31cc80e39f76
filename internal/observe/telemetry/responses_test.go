package telemetry

import (
	"errors"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

func TestResponsesRetainTheBaselineOfALongRollout(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	c := state.New()
	do := func(cmds ...state.Command) {
		t.Helper()
		var errs []error
		if c, errs = state.Apply(c, c.Index+1, state.Proposal{At: now, Commands: cmds}); errors.Join(errs...) != nil {
			t.Fatal(errs)
		}
	}
	release := func(hash string, slot int) {
		spec := state.Spec{Hash: hash, Services: map[string]state.Service{"web": {Name: "web", Hash: hash, Replicas: 1}}}
		do(state.SetSpec{Spec: spec, Base: c.Spec.Revision, By: "a test"}, state.Place{Service: "web", Slot: slot, Host: "a", Revision: hash})
	}
	var p responses
	serve := func(id string, hosts map[string]bool) (last map[string][]plan.Second) {
		for range 2 * 500 {
			now = now.Add(time.Second / 2)
			p.add(map[string]accesslog.Counts{id: {Requests: 1}, "removed-1.1": {Requests: 9}})
			last = p.look(c, now, hosts)
		}
		return last
	}
	do(state.CreateCluster{ID: "c"}, state.RegisterHost{Name: "a", Format: state.Format})
	release("v1", 1)
	do(state.FinishRollout{Revision: 1})
	if got := serve("web-1.2", nil); got != nil {
		t.Errorf("there is no rollout: %v", got)
	}
	now = now.Add(time.Second)
	release("v2", 2)
	got := serve("web-2.4", impairedHosts(plan.View{Cluster: c, Hosts: map[string]plan.HostUse{"a": {CPU: 1}}}))["web"]
	if len(got) != secondsBefore+secondsDuring {
		t.Fatalf("%d seconds are retained", len(got))
	}
	if old := got[0]; old.Definition != "v1" || old.Requests != 2 || old.Overloaded {
		t.Errorf("the first second is %+v", old)
	}
	if fresh := got[secondsBefore]; fresh.Definition != "v2" || fresh.Requests != 2 || !fresh.Overloaded {
		t.Errorf("the first second of the rollout is %+v", fresh)
	}
	do(state.FinishRollout{Revision: 2})
	if p.look(c, now.Add(time.Hour), nil); len(p.byService) != 0 {
		t.Errorf("old responses remain: %v", p.byService)
	}
}

func TestFailedHostExcusesMissingResponses(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	c := state.New()
	c.Rollout.Revision = 1
	k := NewCollector(func() time.Time { return now })
	traffic := map[string]accesslog.Counts{}
	for _, host := range []string{"working", "silent", "without-docker"} {
		c.Hosts = c.Hosts.Put(host, state.Host{Name: host, Format: state.Format})
		c.Instances = c.Instances.Put(host, state.Instance{ID: host, Service: host, Host: host})
		traffic[host] = accesslog.Counts{Requests: 5, Errors: 5, Unanswered: 5}
		k.Report(exchange.Report{Host: host, At: now})
	}
	now = now.Add(4 * time.Second)
	k.Report(exchange.Report{Host: "working", At: now, Traffic: traffic})
	k.Report(exchange.Report{Host: "without-docker", At: now, NoEngine: "Docker is down"})
	v, _ := k.View(c)
	for host := range traffic {
		if got := v.Responses[host]; len(got) != 1 || got[0].Overloaded != (host != "working") {
			t.Errorf("%s: the responses are %+v", host, got)
		}
	}
}
