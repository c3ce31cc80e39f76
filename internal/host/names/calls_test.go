package names

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/helper/vip"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func internalHost(t *testing.T) *host {
	h := newHost(t)
	web := h.state.Spec.Services["web"]
	web.Ingress = &lbconfig.Ingress{Port: 80, Internal: &lbconfig.Internal{}}
	h.state.Spec.Services["web"] = web
	return h
}

func TestCallsGoToNginxOnceItCanServeThem(t *testing.T) {
	earlier := state.Instance{Phase: state.Ready}
	at := func(phase state.Phase) state.Instance { return state.Instance{Phase: phase, Address: "10.0.0.1:20000"} }
	direct, nginx, refused := vip.Calls{}, vip.Calls{Port: 80}, vip.Calls{Port: 80, Refuse: true}
	for name, tc := range map[string]struct {
		instances []state.Instance
		members   []member
		idle      time.Duration
		want      vip.Calls
	}{
		"no instance":      {want: refused},
		"not listening":    {instances: []state.Instance{at(state.Starting)}, members: []member{{ports: []int{9100}}}, want: refused},
		"listening":        {instances: []state.Instance{at(state.Starting)}, members: []member{{ports: []int{80}}}, want: vip.Calls{Port: 80, Starting: true}},
		"ready":            {instances: []state.Instance{at(state.Ready)}, want: nginx},
		"only the reserve": {instances: []state.Instance{at(state.Draining), at(state.Starting)}, want: nginx},
		"asleep":           {idle: time.Hour, want: nginx},
		"the key is new":   {instances: []state.Instance{at(state.Ready), earlier}, want: direct},
		"all are replaced": {instances: []state.Instance{at(state.Ready), {Phase: state.Draining}}, want: nginx},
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
		if got := v.callsOf(web, tc.members); got != tc.want {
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
