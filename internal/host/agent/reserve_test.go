package agent_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestReserveRunsUntilItsDrainIsConfirmed(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		old := r.rollOut(1)[0]
		r.state.must(t, state.Drain{ID: old.ID, Reserve: true})
		time.Sleep(2 * agent.ConfirmTimeout)
		site := r.balance.Config().Sites[0]
		if len(site.Servers) != 1 || len(site.Reserve) != 1 || r.leaving() != 1 {
			t.Fatalf("want %s in reserve and serving assets: %+v", old.Name, site)
		}
		r.state.must(t, state.Drain{ID: old.ID})
		time.Sleep(agent.AssetGrace / 2)
		if r.routed(old.Address) || r.confirmedWithout(old.ID) || len(r.did(agenttest.Stopping)) != 0 {
			t.Fatalf("want %s to serve only assets\n%s", old.Name, r.dump())
		}
		r.until(2*agent.AssetGrace, "gone", func() bool { return r.phase(old.ID) == "" })
	})
}
