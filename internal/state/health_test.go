package state_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func TestUnhealthyInstancesFailOneAtATime(t *testing.T) {
	l := founded(t)
	l.apply(place("web", 1), place("web", 2))
	one, two := fmt.Sprintf("web-1.%d", l.index), fmt.Sprintf("web-2.%d", l.index)
	ready := func(id string) {
		t.Helper()
		if err := l.apply(state.Observe{ID: id, Phase: state.Ready, Container: id})[0]; err != nil {
			t.Fatal(err)
		}
	}
	refused := func(why string) {
		t.Helper()
		if err := l.apply(state.Fail{ID: two, Reason: "no answer", Unhealthy: true})[0]; !errors.Is(err, state.ErrRefused) {
			t.Fatalf("%s, and the second was given up too: %v", why, err)
		}
	}
	ready(one)
	ready(two)
	if err := l.apply(state.Fail{ID: one, Reason: "no answer", Unhealthy: true})[0]; err != nil {
		t.Fatal(err)
	}
	refused("the first has just been given up")
	l.apply(place("web", 3))
	third := fmt.Sprintf("web-3.%d", l.index)
	l.now = l.now.Add(time.Minute)
	refused("the one in its place has not started")
	ready(third)
	if err := l.apply(state.Fail{ID: two, Reason: "no answer", Unhealthy: true})[0]; err != nil {
		t.Errorf("the first has been replaced: %v", err)
	}
}

func TestADrainThatWasPlannedForFewerIsRefused(t *testing.T) {
	l := founded(t)
	l.apply(state.Hold{Service: "web", Count: new(2)})
	l.apply(place("web", 1), place("web", 2))
	id := fmt.Sprintf("web-1.%d", l.index)
	l.apply(state.Hold{Service: "web", Count: new(3)})
	if err := l.apply(state.Drain{ID: id, Desired: 2})[0]; !errors.Is(err, state.ErrRefused) {
		t.Errorf("3 are wanted by now: %v", err)
	}
	if err := l.apply(state.Drain{ID: id, Desired: 3})[0]; err != nil {
		t.Error(err)
	}
}

// TestAPlacementIsRefusedWhenFewerAreWanted lets an operator's command overtake
// the leader's plan.
func TestAPlacementIsRefusedWhenFewerAreWanted(t *testing.T) {
	for _, tc := range []struct {
		name      string
		meanwhile state.Command
		refused   bool
	}{
		{"as many are wanted", state.Hold{Service: "web", Count: new(3)}, false},
		{"more are wanted", state.Hold{Service: "web", Count: new(4)}, false},
		{"fewer are wanted", state.Hold{Service: "web", Count: new(2)}, true},
		{"the service is stopped", state.StopService{Service: "web", By: "a test"}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			l := founded(t)
			l.must(t, state.Hold{Service: "web", Count: new(3)}, tc.meanwhile)
			planned := place("web", 1)
			planned.Desired = 3
			if err := l.apply(planned)[0]; errors.Is(err, state.ErrRefused) != tc.refused {
				t.Errorf("got %v, want refused: %v", err, tc.refused)
			}
		})
	}
}

func TestUnhealthyStatusLastsUntilRecovery(t *testing.T) {
	l := founded(t)
	l.apply(place("web", 1))
	id := fmt.Sprintf("web-1.%d", l.index)
	unhealthy := func(why string) error { return l.apply(state.ReportHealth{ID: id, Unhealthy: why})[0] }
	if err := unhealthy("no answer"); !errors.Is(err, state.ErrRefused) {
		t.Errorf("it does not serve yet: %v", err)
	}
	l.apply(state.Observe{ID: id, Phase: state.Ready, Container: "k"})
	if err := unhealthy("no answer"); err != nil {
		t.Fatal(err)
	}
	l.now = l.now.Add(time.Minute)
	events := l.LastEvent
	if err := unhealthy("no answer at all"); err != nil || l.LastEvent != events {
		t.Errorf("it is known to be unhealthy: %v, %d events more", err, l.LastEvent-events)
	}
	if i, _ := l.Instances.Get(id); i.Unhealthy != "no answer" || l.now.Sub(i.UnhealthySince) < time.Minute {
		t.Errorf("it is %q since %s", i.Unhealthy, i.UnhealthySince)
	}
	if err := unhealthy(""); err != nil {
		t.Fatal(err)
	}
	if i, _ := l.Instances.Get(id); i.Unhealthy != "" || !i.UnhealthySince.IsZero() {
		t.Errorf("it is %q since %s", i.Unhealthy, i.UnhealthySince)
	}
	unhealthy("no answer")
	l.apply(state.Drain{ID: id})
	if i, _ := l.Instances.Get(id); i.Unhealthy != "" {
		t.Errorf("it leaves, and is still %q", i.Unhealthy)
	}
}
