package plan_test

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
)

// parks returns a service with 1 to 4 instances of 1 GiB each and parking
// enabled.
func parks(hash string, p state.Parking) state.Service {
	s := web(hash, 1)
	s.Autoscale, s.Parking = &autoscale.Policy{Min: 1, Max: 4}, &p
	s.Container.Resources.MemoryLimit = 1 << 30
	return s
}

// hold sets the count manually.
func (w *world) hold(n int) {
	w.t.Helper()
	w.must(state.Hold{Service: "web", Count: &n})
}

// park completes all pending parks and unparks.
func (w *world) park() {
	w.t.Helper()
	w.ready()
	for id, i := range w.Instances.All() {
		switch {
		case i.Parking, i.Role == state.RoleSpare && i.Phase == state.Ready:
			w.must(state.Park{ID: id})
		case i.Returning():
			w.must(append(w.routes(w.Index+1), state.Observe{ID: id, Phase: state.Ready, Container: id})...)
		}
	}
}

// rest runs rounds until there is nothing left to do and returns the steps.
func (w *world) rest() (said []string) {
	w.t.Helper()
	for range 30 {
		now := w.round()
		if len(now) == 0 {
			return said
		}
		said = append(said, now...)
		w.park()
		w.gone()
	}
	w.t.Fatalf("it does not end: %q", said)
	return nil
}

func (w *world) phases() map[state.Phase]int {
	n := map[state.Phase]int{}
	for i := range w.Of("web") {
		n[i.Phase]++
	}
	return n
}

func TestWhatLeavesIsParkedAndComesBackFirst(t *testing.T) {
	w := newWorld(t, parks("v1", state.Parking{For: 30 * time.Minute}))
	w.hold(4)
	w.rest()
	w.hold(2)
	w.wants(w.rest(), "drain web-4 v1", "drain web-3 v1")
	if n := w.phases(); n[state.Parked] != 2 || n[state.Ready] != 2 {
		t.Fatalf("after scale-in: %v", n)
	}
	w.now = w.now.Add(10 * time.Minute)
	w.hold(3)
	w.wants(w.rest(), "state.Unpark")
	w.hold(4)
	w.wants(w.rest(), "state.Unpark")
	w.hold(3)
	w.rest()
	w.now = w.now.Add(31 * time.Minute)
	w.wants(w.rest(), "drain web-4 v1")
	if n := w.phases(); n[state.Parked] != 0 || n[state.Ready] != 3 {
		t.Errorf("after its time: %v", n)
	}
}

func TestWhenParkedInstancesAreRemoved(t *testing.T) {
	parking := state.Parking{For: time.Hour}
	for _, tc := range []struct {
		name string
		do   func(w *world)
		want []string
	}{
		{"a new definition", func(w *world) { w.spec(parks("v2", parking)) }, nil},
		{"no parking any more", func(w *world) { s := parks("v1", parking); s.Parking = nil; w.spec(s) }, []string{"drain web-2 v1"}},
		{"a restart", func(w *world) { w.must(state.RestartService{Service: "web", By: "anna"}) }, nil},
		{"a stop", func(w *world) { w.must(state.StopService{Service: "web", By: "anna"}) }, nil},
		{"a service that is removed", func(w *world) { w.spec() }, nil},
		{"a lower max", func(w *world) { s := parks("v1", parking); s.Autoscale.Max = 1; w.spec(s) }, []string{"drain web-2 v1"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newWorld(t, parks("v1", parking))
			w.hold(2)
			w.rest()
			w.now = w.now.Add(time.Minute)
			w.hold(1)
			w.rest()
			if n := w.phases(); n[state.Parked] != 1 {
				t.Fatalf("nothing is parked: %v", n)
			}
			w.now = w.now.Add(time.Minute)
			tc.do(w)
			said := w.rest()
			if tc.want != nil {
				w.wants(said, tc.want...)
			}
			if n := w.phases(); n[state.Parked] != 0 {
				t.Errorf("%q, and still %v", said, n)
			}
		})
	}
}

func TestSparesAreStartedWhenAllServes(t *testing.T) {
	w := newWorld(t, parks("v1", state.Parking{Spares: 2}))
	w.wants(w.round(), "place web-1 v1 on a")
	w.wants(w.round())
	w.ready()
	w.wants(w.round(), "place web-2 v1 on a", "place web-3 v1 on a")
	w.park()
	if n := w.phases(); n[state.Ready] != 1 || n[state.Parked] != 2 {
		t.Fatalf("%v", n)
	}
	w.hold(3)
	if said := w.round(); !slices.Equal(said, []string{"state.Unpark", "state.Unpark"}) {
		t.Fatalf("to grow: %q", said)
	}
	w.park()
	// Serving and parked instances together stay within max.
	w.wants(w.rest(), "place web-4 v1 on a")
	w.hold(4)
	w.wants(w.rest(), "state.Unpark")
	// The instances removed now become the missing spares.
	w.hold(2)
	w.rest()
	if n := w.phases(); n[state.Ready] != 2 || n[state.Parked] != 2 {
		t.Errorf("in the end: %v", n)
	}
}

func TestParkedInstancesGoBeforeMemoryIsShort(t *testing.T) {
	other := func(memory int64) state.Service {
		return state.Service{Name: "big", Hash: "b1", Replicas: 1, Container: state.Container{Image: "big", Resources: state.Resources{MemoryLimit: memory}}}
	}
	w := newWorld(t, parks("v1", state.Parking{For: time.Hour}))
	w.hold(4)
	w.rest()
	w.hold(1)
	w.rest()
	// Of 8 GiB, 1 is serving, 3 are parked and 4 are free.
	w.spec(parks("v1", state.Parking{For: time.Hour}), other(5<<30))
	w.wants(w.round(), "drain web-2 v1", "pending big: parked instances on a are being removed to free memory")
	w.wants(w.round(), "pending big: parked instances on a are being removed to free memory")
	w.gone()
	w.wants(w.round(), "place big-1 b1 on a")
	if n := w.phases(); n[state.Parked] != 2 {
		t.Errorf("more than was needed gave way: %v", n)
	}
	// Parked instances stay if removing them would not help.
	w.spec(parks("v1", state.Parking{For: time.Hour}), other(5<<30), func() state.Service {
		s := other(9 << 30)
		s.Name = "huge"
		return s
	}())
	w.ready()
	w.wants(w.round(), "pending huge: no suitable host: a has 0 MiB of free memory but needs 9216 MiB")
}

func TestAParkedInstanceDoesNotTakeThePlaceOfOneThatMoves(t *testing.T) {
	s := parks("v1", state.Parking{For: time.Hour})
	w := newWorld(t, s)
	w.hold(4)
	w.rest()
	w.hold(3)
	w.rest()
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	w.now = w.now.Add(time.Minute)
	w.rest()
	hosts := map[string]int{}
	for i := range w.Replicas("web") {
		hosts[i.Host]++
	}
	if hosts["a"] != 2 || hosts["b"] != 1 {
		t.Errorf("the instances are on %v", hosts)
	}
}
