package agent_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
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

func TestFailedChecksOfAnExitedProcessAreNotReported(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		i := r.ready("web", 1)
		r.stop(nil)
		var partitioned atomic.Bool
		r.connected = func() bool { return !partitioned.Load() }
		r.start()
		time.Sleep(time.Second)
		partitioned.Store(true)
		r.recovering.Store(true)
		time.Sleep(time.Minute)
		r.engine.Crash(i.Container, 1)
		r.recovering.Store(false)
		r.until(time.Minute, "the restart", func() bool { return r.engine.Own()[0].Running })
		partitioned.Store(false)
		time.Sleep(time.Minute)
		if reports := proposed[state.ReportHealth](r.state); len(reports) > 0 {
			t.Errorf("the agent reports %+v about a working instance", reports)
		}
	})
}
