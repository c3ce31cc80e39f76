package agent_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// rollOut starts n instances of web, and then one of a new definition.
func (r *rig) rollOut(n int) (old []state.Instance) {
	for slot := range n {
		old = append(old, r.ready("web", slot+1))
	}
	spec := shop()
	web := spec.Services["web"]
	spec.Hash, web.Hash = "s2", "w2"
	spec.Services["web"] = web
	r.state.must(r.t, state.SetSpec{Spec: spec, Base: 1})
	r.ready("web", n+1)
	return old
}

func (r *rig) leaving() int { return len(r.balance.Config().Sites[0].Leaving) }

func (r *rig) confirmedWithout(id string) bool {
	c, _ := r.state.Current()
	i, exists := c.Instances.Get(id)
	return !exists || c.Unrouted(i, "a")
}

func TestLastInstanceOfADefinitionServesAssetsBeforeItIsUnrouted(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		old := r.rollOut(2)
		r.state.must(t, state.Drain{ID: old[0].ID})
		r.until(time.Second, "the first is gone without a delay", func() bool { return r.phase(old[0].ID) == "" })

		last, reports := old[1], len(proposed[state.ConfirmRoutes](r.state))
		r.state.must(t, state.Drain{ID: last.ID})
		time.Sleep(agent.AssetGrace - 100*time.Millisecond)
		if r.routed(last.Address) || r.leaving() != 1 || r.confirmedWithout(last.ID) || len(r.did(agenttest.Stopping)) != 1 {
			t.Fatalf("want %s to serve only assets, unconfirmed: %+v\n%s", last.Name, r.balance.Config().Sites, r.dump())
		}
		if n := len(proposed[state.ConfirmRoutes](r.state)) - reports; n > 1 {
			t.Errorf("%d confirmations during the grace period", n)
		}
		r.until(time.Second, "confirmed", func() bool { return r.confirmedWithout(last.ID) })
		if r.leaving() != 0 {
			t.Error("the removal is confirmed while nginx has the instance")
		}
		r.until(time.Second, "gone", func() bool { return r.phase(last.ID) == "" })
	})
}

func TestConfirmedRemovalSurvivesARestart(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		last := r.rollOut(1)[0]
		r.connect(last.Address, 1)
		r.state.must(t, state.Drain{ID: last.ID})
		r.until(agent.AssetGrace+time.Second, "confirmed", func() bool { return r.confirmedWithout(last.ID) })
		r.stop(nil)
		r.start()
		time.Sleep(agent.AssetGrace / 2)
		if r.leaving() != 0 || r.phase(last.ID) != state.Draining {
			t.Errorf("want %s to drain outside nginx: %+v\n%s", last.Name, r.balance.Config().Sites, r.dump())
		}
	})
}
