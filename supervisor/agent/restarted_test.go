package agent_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/supervisor/agent/agenttest"
)

// Docker may have given the container's former address to another container.
func TestHealthCheckFollowsARestartedContainer(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		i := r.ready("web", 1)
		r.state.lead(false)
		r.engine.Crash(i.Container, 1)
		time.Sleep(time.Second)
		r.engine.StartByHand(i.Container)
		time.Sleep(time.Minute)
		if got, want := r.probed.Load(), r.engine.Own()[0]; got.PID != want.PID {
			t.Errorf("the check uses %+v, want %+v", got, want)
		}
	})
}
