package agent_test

import (
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// firstCallFails returns an engine that fails the first call of a method.
func firstCallFails(method string) agenttest.Options {
	var failed atomic.Bool
	return agenttest.Options{Fault: func(c agenttest.Call) agenttest.Fault {
		if c.Method == method && failed.CompareAndSwap(false, true) {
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
	onHost(t, firstCallFails("create"), agenttest.BalancerOptions{}, func(r *rig) {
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
	onHost(t, firstCallFails("create"), agenttest.BalancerOptions{}, func(r *rig) {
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
		r.deploy("web", func(s *state.Service) { s.Update.ReadyWithin = time.Minute })
		r.recovering.Store(true)
		id := r.place("web", 1)
		time.Sleep(10 * time.Minute)
		r.recovering.Store(false)
		r.until(5*time.Second, "ready "+id, func() bool { return r.phase(id) == state.Ready })
		wantAllRefused(r, id, deliver())
	})
}

func TestLateReportOfFailedResumeSparesReadyInstance(t *testing.T) {
	onHost(t, firstCallFails("unpause"), agenttest.BalancerOptions{}, func(r *rig) {
		i := r.parked(1)
		deliver := r.state.delayFailures()
		r.unpark(i)
		r.until(5*time.Second, "ready "+i.ID, func() bool { return r.phase(i.ID) == state.Ready })
		wantAllRefused(r, i.ID, deliver())
	})
}

func TestLateReportOfChangedJobSparesItsRun(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		define := func(hash string) {
			s := shop()
			s.Hash, s.Services["migrate"] = hash, state.Service{
				Name: "migrate", Hash: hash, Replicas: 1, Job: &state.Job{Attempts: 1}, Container: state.Container{Image: "web"},
			}
			c, _ := r.state.Current()
			r.state.must(t, state.SetSpec{Spec: s, Base: c.Spec.Revision})
		}
		r.stop(nil)
		define("m1")
		id := r.place("migrate", 1)
		define("m2")
		deliver := r.state.delayFailures()
		r.start()
		time.Sleep(2 * time.Second)
		define("m1")
		time.Sleep(20 * time.Second)
		if started := r.did(agenttest.Started); len(started) != 0 {
			t.Errorf("%d containers have started, which the report would stop", len(started))
		}
		r.stop(agenttest.ErrKilled)
		r.start()
		r.until(5*time.Second, "ready "+id, func() bool { return r.phase(id) == state.Ready })
		wantAllRefused(r, id, deliver())
	})
}
