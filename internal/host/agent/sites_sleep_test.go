package agent_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestASiteThatCannotWakeIsUnhealthy(t *testing.T) {
	c, now := state.New(), time.Unix(1e9, 0)
	web := state.Service{Name: "web", Idle: time.Minute, OneHost: true, Ingress: &lbconfig.Ingress{}}
	c.Spec.Services = map[string]state.Service{"web": web}
	check := func(when string, healthy bool, wantNext time.Time) {
		t.Helper()
		cfg, next := agent.Sites(c, nil, "", now)
		if got := cfg.Sites[0].Sleep; !got.Hold || got.Healthy != healthy || !next.Equal(wantNext) {
			t.Errorf("%s: %+v until %s", when, got, next)
		}
	}
	c.Scales = c.Scales.Put("web", state.Scale{Service: "web", Desired: 1, Sleep: state.Sleep{Waking: true, Since: now}})
	check("waking", true, now.Add(web.StartTimeout()))
	now = now.Add(web.StartTimeout())
	check("still waking at the timeout", false, time.Time{})
	c.Scales = c.Scales.Put("web", state.Scale{Service: "web", Desired: 1, Asleep: true})
	check("asleep", true, time.Time{})
	c.Homes = c.Homes.Put("web", state.Home{Service: "web", Host: "b"})
	c.Hosts = c.Hosts.Put("b", state.Host{Name: "b", Lost: now})
	check("asleep with its data on a lost host", false, time.Time{})
}

func TestHeldRequestsAreRationedOnlyWhileInstancesStart(t *testing.T) {
	c, now := state.New(), time.Unix(1e9, 0)
	c.Spec.Services = map[string]state.Service{"web": {
		Name: "web", Idle: time.Minute, Ingress: &lbconfig.Ingress{},
		Autoscale: &autoscale.Policy{Min: 1, Max: 4, Bands: autoscale.Bands{autoscale.InFlight: autoscale.UpTo(3)}},
	}}
	c.Scales = c.Scales.Put("web", state.Scale{Service: "web", Desired: 2, Sleep: state.Sleep{Since: now}})
	put := func(slot int, phase state.Phase) {
		id := state.InstanceID("web", slot, 1)
		c.Instances = c.Instances.Put(id, state.Instance{ID: id, Service: "web", Slot: slot, Phase: phase, Address: "10.0.0.1:4000"})
	}
	put(1, state.Ready)
	for _, step := range []struct {
		second state.Phase
		after  time.Duration
		want   int
	}{{state.Starting, time.Second, 3}, {state.Ready, time.Second, 0}, {state.Starting, time.Hour, 0}} {
		put(2, step.second)
		if cfg, _ := agent.Sites(c, nil, "", now.Add(step.after)); cfg.Sites[0].Sleep.PerInstance != step.want {
			t.Errorf("%+v: got %+v", step, cfg.Sites[0].Sleep)
		}
	}
}
