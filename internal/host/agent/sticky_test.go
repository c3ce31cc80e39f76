package agent_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestNewInstanceOfAStickySiteWaitsForTheOtherHosts(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		spec := shop()
		web := spec.Services["web"]
		ingress := *web.Ingress
		ingress.StickyCookie = "session"
		spec.Hash, web.Ingress = "s2", &ingress
		spec.Services["web"] = web
		r.state.must(t, state.SetSpec{Spec: spec, Base: 1})
		joining := func() (n int) {
			for _, s := range r.balance.Config().Sites[0].Servers {
				if s.Joining {
					n++
				}
			}
			return n
		}
		if r.ready("web", 1); joining() != 0 {
			t.Fatal("a single host waits for itself")
		}

		r.state.must(t, state.RegisterHost{Name: "b", Address: "10.0.0.2", Format: state.Format})
		second := r.ready("web", 2)
		if time.Sleep(2 * time.Second); joining() == 0 {
			t.Fatal("the instance gets new clients before the other host has confirmed it")
		}
		r.state.must(t, state.ConfirmRoutes{Host: "b", Index: second.PhaseIndex})
		r.until(time.Second, "confirmed", func() bool { return joining() == 0 })

		if r.ready("web", 3); joining() != 1 {
			t.Fatalf("%d instances are joining, want the new one", joining())
		}
		r.until(6*time.Second, "a silent host is not waited for", func() bool { return joining() == 0 })
	})
}
