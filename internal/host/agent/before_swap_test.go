package agent_test

import (
	"maps"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestSwapEndsAStopThatHasBegun(t *testing.T) {
	stubborn := func(agent.Launch) agenttest.Behaviour { return agenttest.Behaviour{StopTakes: time.Hour} }
	onHost(t, agenttest.Options{Behave: stubborn}, agenttest.BalancerOptions{}, func(r *rig) {
		r.change(func(c *state.Cluster) {
			worker := c.Spec.Services["worker"]
			worker.Container.StopGrace = 5 * time.Minute
			c.Spec.Services["worker"] = worker
		})
		i := r.ready("worker", 1)
		r.state.must(t, state.Drain{ID: i.ID})
		time.Sleep(time.Minute)
		if r.phase(i.ID) != state.Draining {
			t.Fatal("the worker has not got its grace period")
		}
		r.change(func(c *state.Cluster) {
			worker := c.Spec.Services["worker"]
			worker.Hash = "k0"
			c.Spec.Services["worker"] = worker
			c.Rollout = state.Rollout{Revision: c.Spec.Revision, Back: true, Restores: []state.Restore{{Service: "db", Backup: "db-1"}}}
		})
		r.until(2*state.DefaultStopGrace, "the worker is gone", func() bool { return r.phase(i.ID) == "" })
	})
}

// change edits a copy of the state without a command.
func (r *rig) change(edit func(*state.Cluster)) {
	r.state.mu.Lock()
	defer r.state.mu.Unlock()
	r.state.cluster.Spec.Services = maps.Clone(r.state.cluster.Spec.Services)
	edit(&r.state.cluster)
	close(r.state.changed)
	r.state.changed = make(chan struct{})
}
