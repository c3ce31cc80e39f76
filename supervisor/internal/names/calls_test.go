package names

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/helper/vip"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/supervisor/state"
)

func internalHost(t *testing.T) *host {
	h := newHost(t)
	web := h.state.Spec.Services["web"]
	web.Ingress = &lbconfig.Ingress{Port: 80, Internal: &lbconfig.Internal{}}
	h.state.Spec.Services["web"] = web
	h.state.Hosts = h.state.Hosts.Put("a", state.Host{Name: "a", Routes: 5})
	return h
}

func TestCallsGoToNginxOnceItCanServeThem(t *testing.T) {
	earlier := state.Instance{Phase: state.Ready}
	at := func(phase state.Phase, index uint64) state.Instance {
		return state.Instance{Phase: phase, PhaseIndex: index, Address: "10.0.0.1:20000"}
	}
	direct, nginx, refused := vip.Calls{}, vip.Calls{Port: 80}, vip.Calls{Port: 80, Refuse: true}
	for name, tc := range map[string]struct {
		instances []state.Instance
		idle      time.Duration
		want      vip.Calls
	}{
		"no instance":                       {want: refused},
		"first start":                       {instances: []state.Instance{at(state.Starting, 1)}, want: refused},
		"ready":                             {instances: []state.Instance{at(state.Ready, 1)}, want: nginx},
		"ready while this host is cut off":  {instances: []state.Instance{at(state.Ready, 6)}, want: nginx},
		"only the reserve":                  {instances: []state.Instance{at(state.Draining, 1), at(state.Starting, 2)}, want: nginx},
		"asleep":                            {idle: time.Hour, want: nginx},
		"the key is new":                    {instances: []state.Instance{earlier, at(state.Starting, 1)}, want: direct},
		"nginx lacks the first instance":    {instances: []state.Instance{earlier, at(state.Ready, 6)}, want: direct},
		"nginx has the first that it needs": {instances: []state.Instance{earlier, at(state.Ready, 5)}, want: nginx},
	} {
		h := internalHost(t)
		web := h.state.Spec.Services["web"]
		web.Idle = tc.idle
		h.state.Spec.Services["web"] = web
		for n, i := range tc.instances {
			i.ID, i.Service = state.InstanceID("web", n+1, 1), "web"
			h.state.Instances = h.state.Instances.Put(i.ID, i)
		}
		v, _ := h.look()
		if got := v.callsOf(web); got != tc.want {
			t.Errorf("%s: got %+v, want %+v", name, got, tc.want)
		}
	}
}

func TestCallersHostGetsALoadBalancerWithAConnector(t *testing.T) {
	h := internalHost(t)
	h.put("proxy", 1, state.Ready, false)
	for _, when := range []string{"at first", "after the connector died"} {
		if err := h.reconcile(t.Context()); err != nil {
			t.Fatal(err)
		}
		b := h.running["web"]
		if b == nil || !b.connected || b.config.Calls.Port != 80 || b.Nginx.Addr() != lbconfig.CallAddress("web") || h.started != 1 {
			t.Fatalf("%s: got %+v after %d starts", when, b, h.started)
		}
		b.connected = false
	}
}
