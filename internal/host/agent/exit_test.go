package agent_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestOnlyACleanExitAfterAUsefulRunIsNoFailure(t *testing.T) {
	const useful = 11 * time.Second
	for name, tc := range map[string]struct {
		service string
		behaves agenttest.Behaviour
		clean   bool
	}{
		"worker":        {"worker", agenttest.Behaviour{EndsAfter: useful}, true},
		"site":          {"web", agenttest.Behaviour{EndsAfter: useful}, true},
		"immediately":   {"worker", agenttest.Behaviour{EndsAfter: 2 * time.Second}, false},
		"with an error": {"worker", agenttest.Behaviour{EndsAfter: useful, ExitCode: 1}, false},
		"out of memory": {"worker", agenttest.Behaviour{EndsAfter: useful, OOM: true}, false},
		"never ready":   {"web", agenttest.Behaviour{EndsAfter: useful, AnswersAfter: time.Hour}, false},
	} {
		t.Run(name, func(t *testing.T) {
			onHost(t, behaving(tc.behaves), agenttest.BalancerOptions{}, func(r *rig) {
				r.state.must(t, state.RegisterHost{Name: "a", Address: "10.0.0.1", Format: state.Format})
				id := r.place(tc.service, 1)
				r.until(time.Minute, "gone", func() bool { return r.phase(id) == "" })
				exits, failures := r.events(state.EventInstanceExited), r.events(state.EventInstanceFailed)
				if len(exits)+len(failures) != 1 || (len(exits) == 1) != tc.clean {
					t.Errorf("exits: %+v, failures: %+v", exits, failures)
				}
			})
		})
	}
}

func TestRestartOfDockerCountsAgainstNoService(t *testing.T) {
	onHost(t, behaving(agenttest.Behaviour{AnswersAfter: 5 * time.Second}), agenttest.BalancerOptions{}, func(r *rig) {
		running := r.ready("worker", 1)
		r.engine.Restart(20*time.Second, false)
		assigned := r.place("worker", 2)
		r.until(time.Minute, "replaced", func() bool { return r.phase(running.ID) == "" && r.phase(assigned) != state.Assigned })

		// With live-restore, the container keeps running, but cannot be checked.
		starting := r.place("web", 1)
		r.until(time.Minute, "starting", func() bool { return r.phase(starting) == state.Starting })
		r.engine.FailProbes(agenttest.ErrDown)
		r.engine.Restart(2*state.DefaultReadyWithin, true)
		time.Sleep(2*state.DefaultReadyWithin + 5*time.Second)
		r.engine.FailProbes(nil)
		r.until(time.Minute, "checked", func() bool { return r.phase(starting) != state.Starting })

		c, _ := r.state.Current()
		for f := range c.Failures.Values() {
			t.Errorf("a failure is counted: %+v", f)
		}
	})
}

// With live-restore, the container of a launch that an outage has interrupted may be running.
func TestLaunchAfterARestartOfDockerKeepsTheStartedContainer(t *testing.T) {
	for at := time.Duration(0); at < 400*time.Millisecond; at += 2 * time.Millisecond {
		onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
			r.ready("worker", 1)
			id := r.place("worker", 2)
			time.Sleep(at)
			r.engine.Restart(6700*time.Millisecond, true)
			r.until(time.Minute, "ready", func() bool { return r.phase(id) == state.Ready })
			for _, d := range r.did(agenttest.Stopping) {
				if d.By == agenttest.ByClean {
					t.Errorf("after an outage at %s, the next launch stopped %s", at, d.Container.Name)
				}
			}
		})
	}
}
