package agent_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestAnEngineRestartThatSparesContainersChangesNothing(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		r.ready("web", 1)
		r.ready("db", 1)
		deeds := len(r.did(everything...))
		r.engine.Restart(20*time.Second, true)
		time.Sleep(2 * time.Minute)
		if now := r.did(everything...); len(now) != deeds {
			t.Errorf("done to containers: %+v", now[deeds:])
		}
		if f := proposed[state.Fail](r.state); len(f) != 0 {
			t.Errorf("reported as failed: %+v", f)
		}
	})
}

// Ports on a loopback address are forwarded by processes that exit with Docker.
func TestPortsThatAreClosedWhileTheEngineRestartsAreNoFailure(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		i := r.ready("web", 1)
		r.engine.Restart(20*time.Second, true)
		r.engine.FailProbes(fmt.Errorf("dial tcp: %w", syscall.ECONNREFUSED))
		time.Sleep(time.Second)
		r.agent.Suspect(i.ID)
		time.Sleep(18 * time.Second)
		r.engine.FailProbes(nil)
		time.Sleep(time.Minute)
		if reports := proposed[state.ReportHealth](r.state); len(reports) != 0 {
			t.Errorf("reported %+v", reports)
		}
	})
}

func TestAClusterWaitsForTheEngineToRestoreAPort(t *testing.T) {
	for outage, want := range map[time.Duration]int{20 * time.Second: 0, time.Minute: 1} {
		t.Run(outage.String(), func(t *testing.T) {
			onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
				r.state.must(t, state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format})
				i := r.ready("web", 1)
				r.engine.Restart(outage, true)
				r.closed.Store(i.Address, true)
				time.Sleep(outage)
				r.closed.Clear()
				time.Sleep(time.Minute)
				if failed := proposed[state.Fail](r.state); len(failed) != want {
					t.Errorf("reported as failed: %+v, want %d", failed, want)
				}
			})
		})
	}
}

func TestAnEngineRestartThatEndsContainersIsSeen(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		i := r.ready("web", 1)
		r.engine.Restart(3*time.Second, false)
		r.until(20*time.Second, "cleared", func() bool { return r.phase(i.ID) == "" })
		r.ready("web", 1)
	})
}

// While Docker is down, no event reports that a container has exited, and a
// daemon that starts then has no container list.
func TestInstancesThatEndedWithTheEngineAreReportedWhileItIsAway(t *testing.T) {
	for _, restarted := range []bool{false, true} {
		t.Run(fmt.Sprintf("the daemon restarts %v", restarted), func(t *testing.T) {
			onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
				r.state.must(t, state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format})
				i := r.ready("web", 1)
				if agent.OutageOf(r.agent)() != "" {
					t.Error("the engine counts as away")
				}
				if restarted {
					r.stop(agenttest.ErrKilled)
				}
				r.engine.Restart(time.Minute, false)
				if restarted {
					r.start()
				}
				r.until(5*time.Second, "given up", func() bool { return r.phase(i.ID) == state.Failed })
				if c, _ := r.state.Current(); c.Failures.Len() > 0 {
					t.Error("it counts as a failure of the service")
				}
				if agent.OutageOf(r.agent)() == "" {
					t.Error("the engine does not count as away")
				}
				time.Sleep(time.Minute)
				if agent.OutageOf(r.agent)() != "" {
					t.Error("a second after its return, the engine counts as away")
				}
			})
		})
	}
}
