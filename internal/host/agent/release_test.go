package agent_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// release activates a changed copy of the shop as a release.
func (r *rig) release(change func(map[string]state.Service)) {
	r.t.Helper()
	c, _ := r.state.Current()
	spec := shop()
	change(spec.Services)
	spec.Hash = c.Spec.Hash + "+"
	r.state.must(r.t, state.SetSpec{Spec: spec, Base: c.Spec.Revision, By: "a test"})
}

func TestInstanceOfTheGoodRevisionStartsDuringRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, agenttest.Options{}, agenttest.BalancerOptions{})
		defer r.end()
		r.start()
		r.release(func(all map[string]state.Service) {
			web := all["web"]
			web.Hash, web.Container.Image = "w2", "web:2"
			all["web"] = web
		})
		r.state.must(t, state.Place{Service: "web", Slot: 1, Host: "a", Revision: "w1", Fallback: true})
		r.until(5*time.Second, "ready", func() bool { c, _ := r.state.Current(); return c.Working("web") == 1 })
		if own := r.engine.Own(); len(own) != 1 || own[0].Revision != "w1" {
			t.Errorf("the containers are %+v", own)
		}
	})
}

func TestRunWhoseJobChangedBeforeItsLaunchIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, agenttest.Options{}, agenttest.BalancerOptions{})
		defer r.end()
		report := func(hash string) func(map[string]state.Service) {
			return func(all map[string]state.Service) {
				all["report"] = state.Service{Name: "report", Hash: hash, Replicas: 1, Job: &state.Job{Attempts: 1, Schedule: "0 4 * * *"}}
			}
		}
		r.release(report("r1"))
		r.state.must(t, state.ScheduleJob{Service: "report", Schedule: "0 4 * * *"}, state.RunJob{Service: "report", By: "a test"})
		id := r.place("report", 1)
		r.release(report("r2"))
		r.start()
		r.until(5*time.Second, "removed", func() bool { return r.phase(id) == "" })
		c, _ := r.state.Current()
		if run, _ := c.Jobs.Get("report"); run.State != "" || run.Failures != 0 {
			t.Errorf("the run is no longer due: %+v", run)
		}
	})
}

// One of the outages falls between the start of the container and its inspection.
func TestOutageDuringLaunchNeitherFailsNorRepeatsMigration(t *testing.T) {
	migrateThroughOutages(t, 5*time.Second, 2*time.Second)
}

// One of the outages hides the entire run. Logs are read from the container that the state names.
func TestJobThatCompletesUnseenKeepsItsContainer(t *testing.T) {
	migrateThroughOutages(t, time.Second, 5*time.Second)
}

// migrateThroughOutages checks a migration with a Docker outage at each point of its launch.
func migrateThroughOutages(t *testing.T, run, outage time.Duration) {
	runs := func(agent.Launch) agenttest.Behaviour { return agenttest.Behaviour{EndsAfter: run} }
	for delay := time.Duration(0); delay < 350*time.Millisecond; delay += 10 * time.Millisecond {
		onHost(t, agenttest.Options{Behave: runs}, agenttest.BalancerOptions{}, func(r *rig) {
			r.release(func(all map[string]state.Service) {
				all["migrate"] = state.Service{Name: "migrate", Hash: "m1", Replicas: 1, Job: &state.Job{Attempts: 1}}
			})
			id := r.place("migrate", 1)
			time.Sleep(delay)
			r.engine.Restart(outage, true)
			r.until(time.Minute, "the end of "+id, func() bool { return !r.instance(id).Active() })
			if started := r.did(agenttest.Started); r.phase(id) != state.Done || len(started) != 1 {
				t.Errorf("after an outage at %s, the run is %q and has started %d times", delay, r.phase(id), len(started))
			} else if got, want := r.instance(id).Container, started[0].Container.ID; got != want {
				t.Errorf("after an outage at %s, the run has the container %q, want %q", delay, got, want)
			}
		})
	}
}

func TestFailedCallAfterStartDoesNotInterruptMigration(t *testing.T) {
	for method, fault := range map[string]agenttest.Fault{"start": {Lost: errors.New("injected")}, "inspect": {Err: errors.New("injected")}} {
		var failed atomic.Bool
		o := agenttest.Options{
			Behave: func(agent.Launch) agenttest.Behaviour { return agenttest.Behaviour{EndsAfter: 5 * time.Second} },
			Fault: func(c agenttest.Call) agenttest.Fault {
				if c.Method == method && c.Name == "migrate-1" && failed.CompareAndSwap(false, true) {
					return fault
				}
				return agenttest.Fault{}
			},
		}
		onHost(t, o, agenttest.BalancerOptions{}, func(r *rig) {
			r.release(func(all map[string]state.Service) {
				all["migrate"] = state.Service{Name: "migrate", Hash: "m1", Replicas: 1, Job: &state.Job{Attempts: 1}}
			})
			id := r.place("migrate", 1)
			r.until(time.Minute, "the end of "+id, func() bool { return !r.instance(id).Active() })
			if started := r.did(agenttest.Started); !failed.Load() || r.phase(id) != state.Done || len(started) != 1 {
				t.Errorf("after a failed %s, the run is %q and has started %d times", method, r.phase(id), len(started))
			}
		})
	}
}
