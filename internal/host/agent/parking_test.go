package agent_test

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// parked starts an instance and then parks it.
func (r *rig) parked(slot int) state.Instance {
	r.t.Helper()
	i := r.ready("web", slot)
	r.state.must(r.t, state.Drain{ID: i.ID, Park: true})
	r.until(5*time.Second, "parked "+i.ID, func() bool { return r.phase(i.ID) == state.Parked })
	return r.instance(i.ID)
}

func (r *rig) unpark(i state.Instance) {
	r.t.Helper()
	r.state.must(r.t, state.Unpark{ID: i.ID, Revision: i.Revision})
}

// wakes sets the unpark hook of the test service.
func (r *rig) wakes(w state.Wake) {
	r.t.Helper()
	s := shop()
	web := s.Services["web"]
	web.Parking = &state.Parking{For: time.Hour, Unpark: w}
	s.Services["web"], s.Hash = web, "s2"
	r.state.must(r.t, state.SetSpec{Spec: s, Base: 1})
}

func (r *rig) container(i state.Instance) agent.Container {
	for _, k := range r.engine.Own() {
		if k.ID == i.Container {
			return k
		}
	}
	return agent.Container{}
}

func TestParkingPausesIdleInstance(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		r.wakes(state.Wake{Signal: "SIGUSR1"})
		i := r.ready("web", 1)
		r.connect(i.Address, 1)
		r.state.must(t, state.Drain{ID: i.ID, Park: true})
		time.Sleep(3 * time.Second)
		if len(r.did(agenttest.Paused)) > 0 {
			t.Fatal("paused with a connection open")
		}
		if r.routed(i.Address) {
			t.Error("nginx still sends to it")
		}
		r.connect(i.Address, 0)
		r.until(time.Second, "parked", func() bool { return r.phase(i.ID) == state.Parked })
		if !r.container(i).Paused || len(r.did(agenttest.Stopping)) > 0 {
			t.Fatalf("it is %+v", r.container(i))
		}
		// The instance stays parked as long as nothing happens.
		time.Sleep(10 * time.Minute)
		if n := len(r.did(agenttest.Paused, agenttest.Unpaused)); n != 1 {
			t.Errorf("paused and unpaused %d times", n)
		}
		r.unpark(i)
		r.until(time.Second, "routed again", func() bool { return r.routed(i.Address) })
		if told := r.engine.Heard(i.Container); !slices.Equal(told, []string{"SIGUSR1"}) {
			t.Errorf("it was told %q", told)
		}
		if f := proposed[state.Fail](r.state); len(f) > 0 {
			t.Errorf("reported as failed: %+v", f)
		}
	})
}

func TestParkingStopsInstanceBusyAtDrainTimeout(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		i := r.ready("web", 1)
		r.connect(i.Address, 1)
		r.state.must(t, state.Drain{ID: i.ID, Park: true})
		r.until(drainTime+5*time.Second, "gone", func() bool { return r.phase(i.ID) == "" })
		if len(r.did(agenttest.Paused)) > 0 {
			t.Error("it was paused, and its client waits for ever")
		}
	})
}

func TestParkingPausesHealthySpare(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		r.state.must(t, state.Place{Service: "web", Slot: 1, Host: "a", Revision: "w1", Spare: true})
		c, _ := r.state.Current()
		id := state.InstanceID("web", 1, c.Index)
		r.until(5*time.Second, "parked", func() bool { return r.phase(id) == state.Parked })
		i := r.instance(id)
		if r.routed(i.Address) || !r.container(i).Paused {
			t.Errorf("%+v, routed %v", r.container(i), r.routed(i.Address))
		}
	})
}

func TestWhatHappensToAParkedInstance(t *testing.T) {
	for _, tc := range []struct {
		name   string
		happen func(r *rig, i state.Instance)
		after  state.Phase
	}{
		{"unpaused by hand", func(r *rig, i state.Instance) {
			if err := r.engine.PauseByHand(i.Container, false); err != nil {
				r.t.Fatal(err)
			}
			r.until(5*time.Second, "paused again", func() bool { return r.container(i).Paused })
		}, state.Parked},
		{"killed for running out of memory", func(r *rig, i state.Instance) { r.engine.OOM(i.Container) }, ""},
		{"removed by hand", func(r *rig, i state.Instance) { r.engine.RemoveByHand(i.Container) }, ""},
		{"an engine that restarts", func(r *rig, i state.Instance) { r.engine.Restart(time.Second, false) }, ""},
		{"an engine that restarts, with live-restore", func(r *rig, i state.Instance) { r.engine.Restart(time.Second, true) }, state.Parked},
		{"a new daemon", func(r *rig, i state.Instance) { r.stop(nil); r.start() }, state.Parked},
		{"it is not needed", func(r *rig, i state.Instance) { r.state.must(r.t, state.Drain{ID: i.ID}) }, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
				i := r.parked(1)
				tc.happen(r, i)
				time.Sleep(time.Minute)
				if p := r.phase(i.ID); p != tc.after {
					t.Fatalf("it is %q, want %q\n%s", p, tc.after, r.dump())
				}
				if c, _ := r.state.Current(); c.Failures.Len() > 0 {
					t.Errorf("others are held back by it: %+v", c.Failures)
				}
				if tc.after == "" {
					if k := r.container(i); k.ID != "" {
						t.Errorf("left behind: %+v", k)
					}
					return
				}
				r.unpark(i)
				r.until(time.Second, "routed again", func() bool { return r.routed(i.Address) })
			})
		})
	}
}

func TestUnparkFailureAffectsOnlyThatInstance(t *testing.T) {
	for _, tc := range []struct {
		name   string
		happen func(r *rig, i state.Instance)
	}{
		{"it does not answer", func(r *rig, i state.Instance) { r.engine.SetSick(i.Container, true) }},
		{"it refuses what it is told", func(r *rig, i state.Instance) {}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			deaf := func(agent.Launch) agenttest.Behaviour { return agenttest.Behaviour{Deaf: true} }
			onHost(t, agenttest.Options{Behave: deaf}, agenttest.BalancerOptions{}, func(r *rig) {
				if tc.name != "it does not answer" {
					r.wakes(state.Wake{Exec: []string{"/reconnect"}})
				}
				i := r.parked(1)
				tc.happen(r, i)
				r.unpark(i)
				r.until(7*time.Second, "gone", func() bool { return r.phase(i.ID) == "" })
				if r.routed(i.Address) {
					t.Error("it gets requests")
				}
				if c, _ := r.state.Current(); c.Failures.Len() > 0 {
					t.Errorf("others are held back by it: %+v", c.Failures)
				}
			})
		})
	}
}
