package agent_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestReserveRunsUntilItsDrainIsConfirmed(t *testing.T) {
	for name, tc := range map[string]struct {
		inReserve time.Duration
		avoided   state.Symptom
		// graceLeft is the time for which the drained instance must still serve assets.
		graceLeft time.Duration
	}{
		"its last page is old":          {inReserve: 2 * agent.ConfirmTimeout},
		"its last page is recent":       {inReserve: agent.AssetGrace / 4, graceLeft: agent.AssetGrace * 3 / 4},
		"nginx avoids the new instance": {inReserve: 2 * agent.ConfirmTimeout, avoided: state.SymptomErrors, graceLeft: agent.AssetGrace},
	} {
		t.Run(name, func(t *testing.T) {
			onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
				old := r.rollOut(1)[0]
				c, _ := r.state.Current()
				for i := range c.Replicas("web") {
					if i.ID != old.ID && tc.avoided != "" {
						r.state.must(t, state.ReportAvoidance{ID: i.ID, Symptom: tc.avoided})
					}
				}
				r.state.must(t, state.Drain{ID: old.ID, Reserve: true})
				time.Sleep(tc.inReserve)
				site := r.balance.Config().Sites[0]
				if len(site.Servers) != 1 || len(site.Reserve) != 1 || r.leaving() != 1 {
					t.Fatalf("want %s in reserve and serving assets: %+v", old.Name, site)
				}
				r.state.must(t, state.Drain{ID: old.ID})
				if tc.graceLeft > 0 {
					time.Sleep(tc.graceLeft - 100*time.Millisecond)
					if r.routed(old.Address) || r.leaving() != 1 || r.confirmedWithout(old.ID) || len(r.did(agenttest.Stopping)) != 0 {
						t.Fatalf("want %s to serve only assets\n%s", old.Name, r.dump())
					}
				}
				r.until(agent.AssetGrace/2, "gone", func() bool { return r.phase(old.ID) == "" })
			})
		})
	}
}
