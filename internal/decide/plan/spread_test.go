package plan_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func (w *world) host(name string) {
	w.must(state.RegisterHost{Name: name, Address: name, CPUs: 4, Memory: 8 << 30, Format: state.Format})
}

// spread returns the instance count per host, as in "a:2 b:1".
func (w *world) spread() string {
	on := map[string]int{}
	for i := range w.Instances.Values() {
		on[i.Host]++
	}
	var out []string
	for h := range w.Hosts.Values() {
		out = append(out, h.Name+":"+string(rune('0'+on[h.Name])))
	}
	return strings.Join(out, " ")
}

func TestRebalanceToNewHostOneAtATime(t *testing.T) {
	w := newWorld(t, web("v1", 6))
	w.round()
	w.ready()
	w.host("b")
	w.host("c")
	w.wants(w.round()) // all have just become ready
	most := 0
	for range 60 {
		w.now = w.now.Add(2 * time.Second)
		w.round()
		most = max(most, count(w.Cluster, state.Assigned, state.Starting, state.Ready))
		if ready := count(w.Cluster, state.Ready); ready < 6 {
			t.Fatalf("%d are ready", ready)
		}
		w.ready()
		w.gone()
	}
	if got := w.spread(); got != "a:2 b:2 c:2" || most != 7 {
		t.Errorf("spread %s, %d at once", got, most)
	}
	w.wants(w.round())
}

func TestNoRebalanceWithoutBenefit(t *testing.T) {
	big := web("v1", 3)
	big.Container.Resources = state.Resources{MemoryLimit: 2 << 30}
	pinned := web("v1", 3)
	pinned.Placement.Constraints = []state.Constraint{{Value: "a"}}
	for _, tc := range []struct {
		name    string
		service state.Service
		join    func(*world)
	}{
		{"one more than the other", web("v1", 1), func(w *world) { w.host("b") }},
		{"the other has no memory", big, func(w *world) {
			w.must(state.RegisterHost{Name: "b", Address: "b", CPUs: 64, Memory: 1 << 30, Format: state.Format})
		}},
		{"it may not be elsewhere", pinned, func(w *world) { w.host("b") }},
		{"the other is drained", web("v1", 3), func(w *world) { w.host("b"); w.must(state.DrainHost{Name: "b"}) }},
		{"the other is lost", web("v1", 3), func(w *world) { w.host("b"); w.must(state.LoseHost{Name: "b"}) }},
		{"it owns data", state.Service{Name: "web", Hash: "v1", Replicas: 1, Stateful: true}, func(w *world) { w.host("b") }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newWorld(t, tc.service)
			w.round()
			w.ready()
			tc.join(w)
			for range 5 {
				w.now = w.now.Add(time.Minute)
				w.wants(w.round())
			}
		})
	}
}

func TestSilentHostIsLostAfterGraceAndReturns(t *testing.T) {
	db := state.Service{Name: "db", Hash: "d", Replicas: 1, Stateful: true}
	w := newWorld(t, db, web("v1", 2))
	w.host("b")
	w.round()
	w.ready()
	if got := w.spread(); got != "a:2 b:1" {
		t.Fatalf("spread %s", got)
	}
	seen := w.now
	round := func(silent string) (kinds []string) {
		v := plan.View{Now: w.now, Cluster: w.Cluster, Grace: plan.DefaultGrace, Contact: map[string]time.Time{"a": w.now, "b": w.now}}
		v.Frames = func(string) []autoscale.Frame { return nil }
		v.Contact[silent] = seen
		var cmds []state.Command
		for _, s := range plan.Round(v).Steps {
			cmds = append(cmds, s.Command)
			kinds = append(kinds, w.say(s.Command))
		}
		if len(cmds) > 0 {
			w.must(cmds...)
		}
		return kinds
	}
	// The database is on a.
	w.now = seen.Add(plan.DefaultGrace - 1)
	w.wants(round("a"))
	w.now = seen.Add(plan.DefaultGrace)
	w.wants(round("a"), "state.LoseHost", "place web-3 v1 on b")
	if i, _ := w.Instances.Get("db-1.4"); i.Phase != state.Ready || i.Host != "a" {
		t.Errorf("the database is %s on %s; its data is on a", i.Phase, i.Host)
	}
	w.ready()
	seen = w.now.Add(time.Second)
	w.now = seen
	w.wants(round("a"), "state.HostReturned")
	w.gone()
	if diff := cmp.Diff(1, count(w.Cluster, state.Ready)-2); diff != "" {
		t.Errorf("instances after its return: %s", diff)
	}
}

// withoutEngine runs a round in which Docker is unavailable on the given hosts.
func (w *world) withoutEngine(hosts ...string) []string {
	w.t.Helper()
	away := map[string]string{}
	for _, h := range hosts {
		away[h] = "it does not answer"
	}
	return w.steps(plan.View{NoEngine: away})
}

func TestAHostWithoutAnEngineGetsNothingAndThenItsShare(t *testing.T) {
	w := newWorld(t, web("v1", 6))
	w.host("b")
	w.host("c")
	w.round()
	w.ready()
	w.now = w.now.Add(time.Minute)
	if got := w.spread(); got != "a:2 b:2 c:2" {
		t.Fatalf("spread %s", got)
	}
	for id, i := range w.Instances.All() {
		if i.Host == "c" {
			w.must(state.Fail{ID: id, Reason: "it ended with the engine", Stopped: true})
		}
	}
	w.wants(w.withoutEngine("c"), "place web-7 v1 on a", "place web-8 v1 on b")
	w.ready()
	for range 5 {
		w.now = w.now.Add(time.Minute)
		w.wants(w.withoutEngine("c"))
	}
	w.gone()
	began := w.now
	for w.spread() != "a:2 b:2 c:2" {
		w.now = w.now.Add(time.Second)
		w.withoutEngine()
		w.ready()
		w.gone()
		if w.now.Sub(began) > 15*time.Second {
			t.Fatalf("%s after its engine is back: %s", w.now.Sub(began), w.spread())
		}
	}
}

func TestAHostWithAFullDiskIsTheLastChoice(t *testing.T) {
	full := plan.View{Hosts: map[string]plan.HostUse{"a": {Disk: .995}}}
	alone := newWorld(t, web("v1", 1))
	alone.wants(alone.steps(full), "place web-1 v1 on a")

	w := newWorld(t, web("v1", 2))
	w.host("b")
	w.wants(w.steps(full), "place web-1 v1 on b", "place web-2 v1 on b")
	w.ready()
	w.now = w.now.Add(time.Minute)
	w.wants(w.steps(full))
	w.wants(w.steps(plan.View{Hosts: map[string]plan.HostUse{"a": {Disk: .95}}}), "place web-3 v1 on a")
}

func TestWhatIsOnItsWayToAHostWithoutAnEngineGoesElsewhere(t *testing.T) {
	w := newWorld(t, web("v1", 1))
	w.wants(w.round(), "place web-1 v1 on a")
	w.host("b")
	w.wants(w.withoutEngine("a"), "drain web-1 v1", "place web-2 v1 on b")
}

// A service eventually returns to a host on which it has failed.
func TestAHostWhereAServiceHasFailedGetsAnotherChance(t *testing.T) {
	w := newWorld(t, web("v1", 4))
	w.host("b")
	w.round()
	w.ready()
	for _, after := range []time.Duration{10 * time.Second, 40 * time.Second, 160 * time.Second, 10 * time.Minute} {
		for id, i := range w.Instances.All() {
			if i.Host == "b" {
				w.must(state.Fail{ID: id, Reason: "no such directory"})
				break
			}
		}
		failed := w.now
		for again := false; !again; {
			w.gone()
			for _, did := range w.round() {
				again = again || strings.HasSuffix(did, "on b")
			}
			if again {
				break
			}
			w.ready()
			w.now = w.now.Add(time.Second)
			if w.now.Sub(failed) > time.Hour {
				t.Fatalf("nothing is tried on b any more: %s", w.spread())
			}
		}
		if took := w.now.Sub(failed); took < after || took > after+10*time.Second {
			t.Errorf("tried on b again after %s, want %s", took, after)
		}
	}
}

// TestInstancesThatLeakAreReplacedOneAtATime makes all instances of a service
// run low on memory.
func TestInstancesThatLeakAreReplacedOneAtATime(t *testing.T) {
	for _, tc := range []struct {
		name string
		use  float64
		want int // replaced within an hour
	}{
		{"nearly used up", 0.92, 3},
		{"there is time", 0.8, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newWorld(t, web("v1", 3))
			w.round()
			w.ready()
			first := map[string]bool{}
			var found capacity.Memory
			for id := range w.Instances.All() {
				first[id] = true
				found.Leaks = append(found.Leaks, capacity.Leak{ID: id, Use: tc.use, PerHour: 0.1})
			}
			for range 360 {
				w.now = w.now.Add(10 * time.Second)
				w.steps(plan.View{Memory: map[string]capacity.Memory{"web": found}})
				if ready, all := count(w.Cluster, state.Ready), count(w.Cluster, state.Assigned, state.Starting, state.Ready); ready < 3 || all > 4 {
					t.Fatalf("%d are ready, %d are there", ready, all)
				}
				w.ready()
				w.gone()
			}
			left := 0
			for id := range w.Instances.All() {
				if first[id] {
					left++
				}
			}
			if got := 3 - left; got != tc.want || w.Instances.Len() != 3 {
				t.Errorf("%d of %d were replaced, want %d", got, w.Instances.Len(), tc.want)
			}
		})
	}
}

// A single host publishes its instances on 127.0.0.1. When another host joins,
// its nginx must be able to reach them too.
func TestInstancesOfAHostThatWasAloneAreReplacedWhenAnotherJoins(t *testing.T) {
	w := newWorld(t, web("v1", 2))
	w.round()
	for id := range w.Instances.All() {
		w.must(state.Observe{ID: id, Phase: state.Ready, Container: id, Address: "127.0.0.1:4000"})
	}
	w.must(w.routes(w.Index + 1)...)
	w.wants(w.round())
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	w.wants(w.round(), "place web-3 v1 on b")
	w.ready()
	w.wants(w.round(), "drain web-2 v1", "place web-4 v1 on b")
}
