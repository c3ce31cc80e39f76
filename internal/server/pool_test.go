package server_test

import (
	"maps"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestPoolSentence(t *testing.T) {
	b := apitest.Example()
	b.AddPool()
	h := handler(b)
	for want, d := range map[string]*plan.PoolDecision{
		"has 2 machines: this host has no decision from the leader yet": nil,
		"scales out from 0 to 2 machines: the hosts of web need more than 75% of their CPU": {
			Reason: plan.PoolCPU, To: 2, Service: "web",
		},
		"scales in from 2 to 1 machine: the peak of the last 10m (2.5 cores) fits without m": {
			Reason: plan.PoolSurplus, From: 2, To: 1, Peak: 2.5, Host: "m",
		},
		"stays at 1 machine: m is not needed, but is already paid for, so its drain starts in 40m": {
			Reason: plan.PoolPaid, From: 1, To: 1, Host: "m", Until: b.Now().Add(40 * time.Minute),
		},
		"stays at 0 machines: the cluster needs more, but the last machine failed, so the next attempt is in 0s": {
			Reason: plan.PoolBackoff, Until: b.Now().Add(-time.Second),
		},
		"stays at 0 machines: later reason": {Reason: "later_reason"},
	} {
		b.SetLocal(func(l *api.Local) { l.Pool = d })
		if got := decoded[api.Hosts](t, ask(h, http.MethodGet, "/v1/hosts", "")).Pool.Sentence; got != "the pool "+want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestPoolMetrics(t *testing.T) {
	b := apitest.Example()
	b.AddPool()
	// The billed time advances without a commit.
	b.Advance(time.Hour)
	text := ask(handler(b), http.MethodGet, "/metrics/cluster", "").Body.String()
	for _, want := range []string{
		`machines{phase="joined"} 1`, `machines{phase="requested"} 1`, `machines{phase="deleting"} 0`,
		"max_machines 4", "boot_seconds 60", "billed_seconds 7200",
	} {
		if !strings.Contains(text, "\nsupervisord_pool_"+want+"\n") {
			t.Errorf("missing: %s", want)
		}
	}
}

func TestPoolSentenceNamesAHostDependency(t *testing.T) {
	b := apitest.Example()
	b.AddPool()
	c, _ := b.Current()
	s := state.Service{Name: "scanner", Hash: "1", Replicas: 2}
	s.Container.Settings.Devices = []state.Device{{Host: "/dev/dri"}}
	c.Spec.Hash, c.Spec.Services = "scanner", maps.Clone(c.Spec.Services)
	c.Spec.Services[s.Name] = s
	b.Must(state.SetSpec{Host: "alpha", Spec: c.Spec, Base: c.Spec.Revision})
	b.SetLocal(func(l *api.Local) { l.Pool = &plan.PoolDecision{Reason: plan.PoolUnsuitable, Service: s.Name} })
	got := decoded[api.Hosts](t, ask(handler(b), http.MethodGet, "/v1/hosts", "")).Pool.Sentence
	if !strings.HasSuffix(got, "stays on the permanent hosts because it uses the device /dev/dri") {
		t.Errorf("got %q", got)
	}
}
