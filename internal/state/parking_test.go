package state_test

import (
	"errors"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
)

// keepParkingLog parks a spare and a scaled-in instance and resumes both. One
// becomes ready and the other does not.
func keepParkingLog(t *testing.T, commit func(...state.Command), now func() state.Cluster) {
	t.Helper()
	commit(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 3})
	commit(state.SetSpec{By: "a deploy", Spec: state.Spec{Hash: "1", Services: map[string]state.Service{
		"web": {
			Name: "web", Hash: "1", Replicas: 1, Autoscale: &autoscale.Policy{Min: 1, Max: 4},
			Parking:   &state.Parking{For: time.Minute, Spares: 1, Unpark: state.Wake{Signal: "SIGUSR1"}},
			Container: state.Container{Image: "web", Resources: state.Resources{MemoryLimit: 64 << 20}},
		},
	}}})
	place := func(slot int, spare bool) string {
		commit(state.Place{Service: "web", Slot: slot, Host: "a", Revision: "1", Spare: spare})
		id := state.InstanceID("web", slot, now().Index)
		commit(state.Observe{ID: id, Phase: state.Ready, Container: id})
		return id
	}
	first, second := place(1, false), place(2, false)
	spare := place(3, true)
	park := func(id string) state.Park {
		i, _ := now().Instances.Get(id)
		return state.Park{ID: id, UnroutedIndex: i.PhaseIndex}
	}
	commit(state.Park{ID: spare})
	commit(state.Drain{ID: second, KeepReady: 1, Park: true, Why: "web needs only 1"})
	commit(park(second))
	commit(state.Unpark{ID: second, Revision: "1", Why: "web needs one more"})
	commit(state.Observe{ID: second, Phase: state.Ready, Container: second})
	commit(state.Unpark{ID: spare, Revision: "1"})
	commit(state.Fail{ID: spare, Reason: "it could not go on"})
	commit(state.Gone{ID: spare})
	commit(state.Drain{ID: first, Park: true})
	commit(park(first))
}

func TestAParkedInstanceComesBack(t *testing.T) {
	l := &log{Cluster: state.New(), now: epoch}
	var last state.Command
	keepParkingLog(t, func(cmds ...state.Command) {
		t.Helper()
		if err := errors.Join(l.apply(cmds...)...); err != nil {
			t.Fatal(err)
		}
		last = cmds[0]
		for i := range l.Replicas("web") {
			if i.Phase == state.Parked {
				t.Errorf("after %s: %s is parked and counts", state.Kind(last), i.ID)
			}
		}
	}, func() state.Cluster { return l.Cluster })
	if f, failing := l.Failures.Get("web"); failing {
		t.Errorf("that one does not come back holds others back: %+v", f)
	}
	if r := l.Rollout.Failed; len(r) > 0 {
		t.Errorf("it is held against the release: %v", r)
	}
	var phases []state.Phase
	for i := range l.Of("web") {
		phases = append(phases, i.Phase)
		if i.Slot == 2 && !i.Warm() {
			t.Errorf("%+v has served before, and is not warm", i)
		}
	}
	if len(phases) != 2 || phases[0] != state.Parked || phases[1] != state.Ready {
		t.Errorf("in the end they are %v", phases)
	}
	parked := state.InstanceID("web", 1, 3)
	l.refused(t, "must drain", state.Gone{ID: parked})
	l.refused(t, "newer definition", state.Unpark{ID: parked, Revision: "0"})
	l.refused(t, "cannot be parked", state.Park{ID: state.InstanceID("web", 2, 5)})
	if errs := l.apply(state.DrainHost{Name: "a"}); errs[0] != nil {
		t.Fatal(errs)
	}
	l.refused(t, "being drained", state.Unpark{ID: parked, Revision: "1"})
	before := l.LastEvent
	if err := errors.Join(l.apply(state.Drain{ID: parked}, state.Gone{ID: parked})...); err != nil {
		t.Fatal(err)
	}
	if l.LastEvent != before {
		t.Errorf("that a parked instance goes is told: %+v", l.EventsAfter(before))
	}
}

// A host that was lost while an instance was parked may send it requests until
// the host has new routes.
func TestAHostThatComesBackMayStillSendToAParkedInstance(t *testing.T) {
	l := &log{Cluster: state.New(), now: epoch}
	commit := func(cmds ...state.Command) {
		t.Helper()
		if err := errors.Join(l.apply(cmds...)...); err != nil {
			t.Fatal(err)
		}
	}
	keepParkingLog(t, commit, func() state.Cluster { return l.Cluster })
	commit(state.RegisterHost{Name: "b", Address: "127.0.0.2", CPUs: 2, Memory: 4 << 30, Format: 3})
	parked, _ := l.Instances.Get(state.InstanceID("web", 1, 3))
	if parked.Phase != state.Parked || parked.UnroutedIndex == 0 {
		t.Fatalf("%+v is not parked", parked)
	}
	commit(
		state.ConfirmRoutes{Host: "a", Index: parked.UnroutedIndex},
		state.ConfirmRoutes{Host: "b", Index: parked.UnroutedIndex - 1},
		state.LoseHost{Name: "b"},
		state.Drain{ID: parked.ID},
	)
	for _, step := range []struct {
		cmd  state.Command
		want bool
	}{
		{state.ConfirmRoutes{Host: "a", Index: parked.UnroutedIndex}, true},
		{state.HostReturned{Name: "b"}, false},
		{state.ConfirmRoutes{Host: "b", Index: parked.UnroutedIndex}, true},
	} {
		commit(step.cmd)
		i, _ := l.Instances.Get(parked.ID)
		if got := l.Unrouted(i, "a"); got != step.want {
			t.Errorf("after %s: unrouted is %v, want %v", state.Kind(step.cmd), got, step.want)
		}
	}
}
