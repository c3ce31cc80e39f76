package agent_test

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

func behaving(b agenttest.Behaviour) agenttest.Options {
	return agenttest.Options{Behave: func(agent.Launch) agenttest.Behaviour { return b }}
}

// deploy releases the shop with one service changed, or removed if change is nil.
func (r *rig) deploy(service string, change func(*state.Service)) {
	r.t.Helper()
	c, _ := r.state.Current()
	spec := shop()
	s := spec.Services[service]
	delete(spec.Services, service)
	if change != nil {
		change(&s)
		s.Hash = c.Spec.Services[service].Hash + "+"
		spec.Services[service] = s
	}
	spec.Hash = c.Spec.Hash + "+"
	r.state.must(r.t, state.SetSpec{Spec: spec, Base: c.Spec.Revision, By: "a test"})
}

func (r *rig) events(kind state.EventKind) []state.Event {
	c, _ := r.state.Current()
	return slices.DeleteFunc(c.EventsAfter(0), func(e state.Event) bool { return e.Kind != kind })
}

// remove drains an instance and waits until it is gone.
func (r *rig) remove(i state.Instance) {
	r.t.Helper()
	r.state.must(r.t, state.Drain{ID: i.ID})
	r.until(10*time.Minute, "gone", func() bool { return r.phase(i.ID) == "" })
}

func TestSlowStatefulInstanceIsReportedAndLeftRunning(t *testing.T) {
	for _, format := range []int{stateformat.Floor, state.Format} {
		onHost(t, behaving(agenttest.Behaviour{AnswersAfter: 10 * time.Minute}), agenttest.BalancerOptions{}, func(r *rig) {
			r.state.must(t, state.RegisterHost{Name: "a", Address: "10.0.0.1", Format: format})
			r.deploy("web", func(*state.Service) {})
			id := r.place("db", 1)
			time.Sleep(5 * time.Minute)
			if n := len(r.events(state.EventInstanceSlow)); n != 1 || r.phase(id) != state.Starting {
				t.Fatalf("format %d: %d reports, and the instance is %q", format, n, r.phase(id))
			}
			r.deploy("db", nil)
			time.Sleep(6 * time.Minute)
			if i := r.instance(id); i.Phase != state.Ready || i.SlowStart != "" {
				t.Errorf("format %d: %+v", format, i)
			}
		})
	}
}

func TestDefaultTimeoutSparesTheOnlyHope(t *testing.T) {
	onHost(t, behaving(agenttest.Behaviour{AnswersAfter: 75 * time.Second}), agenttest.BalancerOptions{}, func(r *rig) {
		first := r.place("web", 1)
		time.Sleep(10 * time.Second)
		second := r.place("web", 2)
		time.Sleep(90 * time.Second)
		if r.phase(first) != state.Ready || r.phase(second) != state.Ready || len(r.events(state.EventInstanceSlow)) != 2 {
			t.Fatalf("the instances are %q and %q: %+v", r.phase(first), r.phase(second), proposed[state.Fail](r.state))
		}
		// Now others serve.
		r.place("web", 3)
		time.Sleep(70 * time.Second)
		if f := proposed[state.Fail](r.state); len(f) != 1 || !strings.Contains(f[0].Reason, "raise x-deploy.ready_within") {
			t.Errorf("reported %+v", f)
		}
	})
}

func TestJobIgnoresHealthCheckOfItsImage(t *testing.T) {
	b := agenttest.Behaviour{AnswersAfter: time.Hour, EndsAfter: 5 * time.Minute}
	onHost(t, behaving(b), agenttest.BalancerOptions{}, func(r *rig) {
		r.deploy("db", func(s *state.Service) { s.Stateful, s.Job = false, &state.Job{Attempts: 1} })
		id := r.place("db", 1)
		time.Sleep(6 * time.Minute)
		if r.phase(id) != state.Done {
			t.Errorf("the job is %q: %+v", r.phase(id), proposed[state.Fail](r.state))
		}
	})
}

func TestRemovedServiceStopsWithItsOwnGracePeriod(t *testing.T) {
	onHost(t, behaving(agenttest.Behaviour{StopTakes: 90 * time.Second}), agenttest.BalancerOptions{}, func(r *rig) {
		r.deploy("worker", func(s *state.Service) { s.Container.StopGrace = 2 * time.Minute })
		i := r.ready("worker", 1)
		r.deploy("worker", nil)
		r.remove(i)
		if gone := r.events(state.EventInstanceGone); len(gone) != 1 || gone[0].Duration < 90*time.Second {
			t.Errorf("stopped: %+v, killed: %+v", gone, r.events(state.EventInstanceKilled))
		}
	})
}

func TestOrphanStopsWithItsOwnGracePeriod(t *testing.T) {
	onHost(t, behaving(agenttest.Behaviour{StopTakes: time.Hour}), agenttest.BalancerOptions{}, func(r *rig) {
		r.ready("db", 1)
		r.state.must(t, state.RegisterHost{Name: "b", Format: state.Format}, state.RemoveHost{Name: "a", Force: true, AbandonData: true})
		time.Sleep(2 * time.Minute)
		d := r.did(agenttest.Stopping, agenttest.Ended)
		if len(d) != 2 || d[1].At.Sub(d[0].At) != state.StatefulStopGrace || len(r.events(state.EventInstanceKilled)) != 1 {
			t.Errorf("deeds: %+v, kills: %+v", d, r.events(state.EventInstanceKilled))
		}
	})
}

func TestKillIsReportedAcrossDaemonRestart(t *testing.T) {
	for _, down := range []time.Duration{0, time.Minute} {
		onHost(t, behaving(agenttest.Behaviour{StopTakes: time.Hour}), agenttest.BalancerOptions{}, func(r *rig) {
			i := r.ready("worker", 1)
			r.state.must(t, state.Drain{ID: i.ID})
			time.Sleep(5 * time.Second)
			r.stop(agenttest.ErrKilled)
			time.Sleep(down)
			r.start()
			r.until(time.Minute, "gone", func() bool { return r.phase(i.ID) == "" })
			if killed, clean := r.events(state.EventInstanceKilled), r.events(state.EventInstanceGone); len(killed) != 1 || len(clean) != 0 {
				t.Errorf("daemon down for %s: killed %+v, stopped %+v", down, killed, clean)
			}
		})
	}
}

func TestPostgresThatKeepsRunningGetsFastShutdown(t *testing.T) {
	onHost(t, behaving(agenttest.Behaviour{StopTakes: time.Hour}), agenttest.BalancerOptions{}, func(r *rig) {
		r.deploy("db", func(s *state.Service) { s.Database = &state.Database{Engine: "postgres"} })
		i := r.ready("db", 1)
		r.state.must(t, state.Drain{ID: i.ID})
		time.Sleep(15 * time.Second)
		if got := r.engine.Heard(i.Container); !slices.Equal(got, []string{"SIGINT"}) {
			t.Errorf("signals: %v", got)
		}
	})
}

func TestDatabaseThatMissedItsStopSignalIsSignaledAgain(t *testing.T) {
	onHost(t, behaving(agenttest.Behaviour{StopTakes: time.Hour}), agenttest.BalancerOptions{}, func(r *rig) {
		// The fake engine can probe only a service with an ingress.
		r.deploy("web", func(s *state.Service) { s.Database = &state.Database{Engine: "redis"} })
		i := r.ready("web", 1)
		r.engine.SetSick(i.Container, true)
		r.state.must(t, state.Drain{ID: i.ID})
		time.Sleep(35 * time.Second)
		if got := r.engine.Heard(i.Container); len(got) != 0 {
			t.Errorf("signals while it may be saving: %v", got)
		}
		r.engine.SetSick(i.Container, false)
		time.Sleep(10 * time.Second)
		if got := r.engine.Heard(i.Container); !slices.Equal(got, []string{"SIGTERM"}) {
			t.Errorf("signals once it accepts connections: %v", got)
		}
	})
}

func TestDrainTimeStartsWhenNginxConfirms(t *testing.T) {
	var fails atomic.Bool
	b := agenttest.BalancerOptions{Fail: func() error {
		if fails.Load() {
			return errors.New("the reload timed out")
		}
		return nil
	}}
	onHost(t, agenttest.Options{}, b, func(r *rig) {
		i := r.ready("web", 1)
		r.connect(i.Address, 1)
		fails.Store(true)
		r.state.must(t, state.Drain{ID: i.ID})
		time.Sleep(3 * drainTime)
		fails.Store(false)
		r.until(time.Minute, "unrouted", func() bool { return !r.routed(i.Address) })
		time.Sleep(drainTime - time.Millisecond)
		if len(r.did(agenttest.Stopping)) != 0 {
			t.Error("stopped before the drain time had run from the confirmation")
		}
		r.until(2*time.Second, "gone", func() bool { return r.phase(i.ID) == "" })
	})
}

func TestPartitionedHostRevivesCrashedWorker(t *testing.T) {
	h := begin(t)
	spec := shop()
	worker := spec.Services["worker"]
	worker.Job = &state.Job{Endless: true}
	spec.Hash, spec.Services["worker"] = "s2", worker
	h.do(state.SetSpec{Spec: spec, Base: h.Spec.Revision})
	id := h.instance("worker", 1, state.Ready)
	for code, want := range []int{0, 1} {
		k := ended("k-worker-1", id, code)
		k.Exited = true
		if ops := agent.Diff(h.Cluster, agent.Local{Host: "a", Containers: []agent.Container{k}, CutOff: time.Minute}); len(ops) != want {
			t.Errorf("exit code %d: %v", code, words(ops))
		}
	}
}

func TestProcessKilledForMemoryIsReportedIfItsContainerSurvives(t *testing.T) {
	onHost(t, behaving(agenttest.Behaviour{}), agenttest.BalancerOptions{}, func(r *rig) {
		survivor, victim := r.ready("web", 1), r.ready("web", 2)
		for range 100 {
			r.engine.OOMChild(survivor.Container)
		}
		r.engine.OOM(victim.Container)
		time.Sleep(time.Minute)
		if got := r.events(state.EventProcessKilled); len(got) != 1 || got[0].Instance != survivor.Name {
			t.Errorf("events: %+v", got)
		}
		for range 3600 {
			r.engine.OOMChild(survivor.Container)
			time.Sleep(time.Second)
		}
		if n := len(r.events(state.EventProcessKilled)); n < 18 || n > 30 {
			t.Errorf("%d events in an hour of kills", n)
		}
	})
}

// The cluster commits no failure then, so nothing else would replace the instance.
func TestCrashedContainerRestartsWhileAHostIsBelowTheFloor(t *testing.T) {
	onHost(t, behaving(agenttest.Behaviour{}), agenttest.BalancerOptions{}, func(r *rig) {
		i := r.ready("web", 1)
		r.stop(nil)
		r.state.must(t, state.RegisterHost{Name: "old", Address: "10.0.0.2", Format: stateformat.Floor - 1})
		r.start()
		time.Sleep(time.Minute)
		r.engine.Crash(i.Container, 1)
		time.Sleep(time.Minute)
		all, err := r.engine.List(r.t.Context())
		if err != nil || len(all) != 1 || all[0].ID != i.Container || !all[0].Running || r.phase(i.ID) != state.Ready {
			t.Errorf("the instance is %q, and the containers are %+v: %v", r.phase(i.ID), all, err)
		}
	})
}
