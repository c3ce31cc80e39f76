package agent_test

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/supervisor/agent/agenttest"
	"github.com/supervisord/supervisord/supervisor/state"
)

// firstCreateFails returns an engine that cannot create its first container.
func firstCreateFails() agenttest.Options {
	var failed atomic.Bool
	return agenttest.Options{Fault: func(c agenttest.Call) agenttest.Fault {
		if c.Method == "create" && failed.CompareAndSwap(false, true) {
			return agenttest.Fault{Err: errors.New("injected")}
		}
		return agenttest.Fault{}
	}}
}

func wantAllRefused(r *rig, id string, errs []error) {
	r.t.Helper()
	accepted := slices.ContainsFunc(errs, func(err error) bool { return !errors.Is(err, state.ErrRefused) })
	if len(errs) == 0 || accepted || r.phase(id) != state.Ready {
		r.t.Errorf("the late reports return %v, and the instance is %q; want refusals and a ready instance", errs, r.phase(id))
	}
}

func TestFailedLaunchIsNotRepeatedWhileItsReportIsUnanswered(t *testing.T) {
	onHost(t, firstCreateFails(), agenttest.BalancerOptions{}, func(r *rig) {
		deliver := r.state.delayFailures()
		id := r.place("web", 1)
		time.Sleep(20 * time.Second)
		if started := r.did(agenttest.Started); len(started) != 0 {
			t.Errorf("%d containers have started, which the report would stop", len(started))
		}
		deliver()
		r.until(5*time.Second, "the removal of "+id, func() bool { return r.phase(id) == "" })
	})
}

func TestLateReportOfFailedLaunchSparesTheLaunchOfTheNextDaemon(t *testing.T) {
	onHost(t, firstCreateFails(), agenttest.BalancerOptions{}, func(r *rig) {
		deliver := r.state.delayFailures()
		id := r.place("web", 1)
		time.Sleep(2 * time.Second)
		r.stop(agenttest.ErrKilled)
		r.start()
		r.until(5*time.Second, "ready "+id, func() bool { return r.phase(id) == state.Ready })
		wantAllRefused(r, id, deliver())
	})
}

func TestLateReportOfStartTimeoutSparesReadyInstance(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		deliver := r.state.delayFailures()
		r.recovering.Store(true)
		id := r.place("web", 1)
		time.Sleep(10 * time.Minute)
		r.recovering.Store(false)
		r.until(5*time.Second, "ready "+id, func() bool { return r.phase(id) == state.Ready })
		wantAllRefused(r, id, deliver())
	})
}
