package plan_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/supervisord/supervisord/internal/state"
)

func global(hash string) state.Service {
	s := web(hash, 1)
	s.Global = true
	return s
}

// everywhere returns a world in which s is healthy on the hosts a, b and c.
func everywhere(t testing.TB, s state.Service) *world {
	t.Helper()
	w := newWorld(t)
	w.host("b")
	w.host("c")
	w.release(s)
	w.runToRest()
	return w
}

// runToRest runs rounds in which every instance starts and stops as planned.
func (w *world) runToRest() {
	for range 16 {
		w.round()
		w.ready()
		w.goneFromLiveHosts()
		w.now = w.now.Add(time.Minute)
	}
}

func (w *world) goneFromLiveHosts() {
	for id, i := range w.Instances.All() {
		if !i.Active() && i.Phase != state.Done && !w.OnLostHost(i) {
			w.must(state.Gone{ID: id})
		}
	}
}

// layout lists the active instances, as in "a:v1 b:v2".
func (w *world) layout() string {
	var all []string
	for i := range w.Instances.Values() {
		if i.Active() {
			all = append(all, i.Host+":"+i.Revision)
		}
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (w *world) wantsLayout(want string) {
	w.t.Helper()
	if scale, _ := w.Scales.Get("web"); w.layout() != want || scale.Wanted() != len(strings.Fields(want)) {
		w.t.Fatalf("instances %q with %d desired, want %q", w.layout(), scale.Wanted(), want)
	}
}

func TestGlobalServiceFollowsHosts(t *testing.T) {
	w := everywhere(t, global("v1"))
	w.wantsLayout("a:v1 b:v1 c:v1")
	w.host("d")
	w.wants(w.round(), "place web-4 v1 on d")
	w.ready()
	w.must(state.DrainHost{Name: "b"})
	w.wants(w.round(), "drain web-2 v1")
	w.gone()
	w.must(state.LoseHost{Name: "c"})
	w.wants(w.round())
	w.wantsLayout("a:v1 d:v1")
	w.must(state.HostReturned{Name: "c"}, state.DrainHost{Name: "b", Off: true})
	w.wants(w.round(), "place web-2 v1 on b", "place web-5 v1 on c")
	w.must(state.RemoveHost{Name: "d", Force: true})
	w.runToRest()
	w.wantsLayout("a:v1 b:v1 c:v1")
	if _, errs := state.Apply(w.Cluster, w.Index+1, state.Proposal{Commands: []state.Command{state.Hold{Service: "web", Count: new(1)}}}); !errors.Is(errs[0], state.ErrRefused) {
		t.Errorf("scaling a global service: %v", errs[0])
	}
	w.must(state.Hold{Service: "web"})
	w.wantsLayout("a:v1 b:v1 c:v1")
}

func TestGlobalRolloutReplacesHostByHost(t *testing.T) {
	w := everywhere(t, global("v1"))
	w.release(global("v2"))
	w.wants(w.round(), "place web-4 v2 on a")
	w.wants(w.round())
	w.ready()
	w.wants(w.round(), "drain web-1 v1", "place web-5 v2 on b")
	w.failNew("v2", "exit 1")
	w.runToRest()
	w.wantsLayout("a:v1 b:v1 c:v1")
	if got, _ := w.stands(3); got != state.ReleaseFailed {
		t.Errorf("the release is %s", got)
	}
}

func TestGlobalStopFirstWaitsForThePredecessor(t *testing.T) {
	next := global("v2")
	next.Update.StopFirst = true
	w := everywhere(t, global("v1"))
	w.release(next)
	const waiting = "pending web: a is waiting for the previous instance to stop"
	w.wants(w.round(), "drain web-1 v1", waiting)
	w.wants(w.round(), waiting)
	w.gone()
	w.wants(w.round(), "place web-1 v2 on a")
	w.wants(w.round())
	w.runToRest()
	w.wantsLayout("a:v2 b:v2 c:v2")
}

func TestGlobalServiceMovesToOtherHostsWithoutAGap(t *testing.T) {
	on := func(host string) state.Service {
		s := global("v1")
		s.Placement.Constraints = []state.Constraint{{Value: host}}
		return s
	}
	w := everywhere(t, on("a"))
	w.release(on("b"))
	w.wants(w.round(), "place web-2 v1 on b")
	w.wants(w.round())
	w.ready()
	w.wants(w.round(), "drain web-1 v1")
	w.release(on("nowhere"))
	w.runToRest()
	w.wantsLayout("")
}

func TestSwitchToGlobalKeepsCapacity(t *testing.T) {
	w := healthy(t, web("v1", 3))
	w.host("b")
	w.host("c")
	w.release(global("v1"))
	for range 4 {
		w.round()
		ready := 0
		for h := range w.Hosts.Values() {
			_, n, _ := countOn(w.Cluster, h.Name)
			ready += n
		}
		if ready < 3 || w.Rollout.Revision == 0 {
			t.Fatalf("instances %s, %d ready, rollout %+v", w.layout(), ready, w.Rollout)
		}
		w.ready()
	}
	w.runToRest()
	w.wantsLayout("a:v1 b:v1 c:v1")
}

func TestGlobalServiceReportsAHostWithoutCapacity(t *testing.T) {
	s := global("v1")
	s.Container.Resources.MemoryLimit = 1 << 30
	w := everywhere(t, s)
	w.must(state.RegisterHost{Name: "d", Address: "d", CPUs: 1, Memory: 512 << 20, Format: state.Format})
	const pending = "pending web: d has 512 MiB of free memory but needs 1024 MiB"
	w.wants(w.round(), pending)
	s.Hash, s.Container.Image = "v2", "web:v2"
	w.release(s)
	w.wants(w.round(), "place web-4 v2 on a", pending)
	w.runToRest()
	if got, _ := w.stands(3); w.layout() != "a:v2 b:v2 c:v2" || got == state.ReleaseHealthy {
		t.Errorf("instances %s, and the release is %s", w.layout(), got)
	}
}

// Whatever happens, an eligible host never has more than one instance and its
// replacement, keeps serving during a start-first rollout, and ends with exactly one.
func TestGlobalServiceConverges(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s := global("v0")
		s.Update = state.Update{StopFirst: rapid.Bool().Draw(rt, "stop first"), Parallelism: rapid.IntRange(1, 2).Draw(rt, "parallelism")}
		w := everywhere(t, s)
		for n := range rapid.IntRange(1, 40).Draw(rt, "steps") {
			w.disturbGlobal(rt, s, n)
			before := w.Cluster
			w.round()
			for _, host := range w.EligibleHosts(s) {
				active, ready, all := countOn(w.Cluster, host)
				if _, was, _ := countOn(before, host); active > 2 || (s.Update.StopFirst && all > 1) || (!s.Update.StopFirst && was > 0 && ready == 0) {
					rt.Fatalf("%s has %d active, %d ready and %d in all: %s", host, active, ready, all, w.layout())
				}
			}
		}
		w.runToRest()
		var want []string
		for _, host := range w.EligibleHosts(s) {
			want = append(want, host+":"+w.Spec.Services["web"].Hash)
		}
		if got := w.layout(); got != strings.Join(want, " ") {
			rt.Fatalf("instances %q, want %q", got, want)
		}
	})
}

func (w *world) disturbGlobal(rt *rapid.T, s state.Service, step int) {
	name := rapid.SampledFrom([]string{"a", "b", "c", "d"}).Draw(rt, "host")
	h, known := w.Hosts.Get(name)
	w.now = w.now.Add(time.Second)
	switch event := rapid.SampledFrom([]string{"drain", "lose", "deploy", "crash", "ready", "ready", "gone"}).Draw(rt, "event"); {
	case !known:
		w.host(name)
	case event == "drain":
		w.must(state.DrainHost{Name: name, Off: h.Draining})
	case event == "lose" && h.IsLost():
		w.must(state.HostReturned{Name: name})
	case event == "lose":
		w.must(state.LoseHost{Name: name})
	case event == "deploy":
		s.Hash, s.Container.Image = fmt.Sprint("v", step+1), fmt.Sprint("web:v", step+1)
		w.release(s)
	case event == "gone":
		w.goneFromLiveHosts()
	default:
		for _, i := range w.OnHost(name) {
			if event == "crash" && i.Active() {
				w.must(state.Fail{ID: i.ID, Reason: "exit 1"})
			} else if i.Phase == state.Assigned {
				w.must(append(w.routes(w.Index+1), state.Observe{ID: i.ID, Phase: state.Ready, Container: i.ID})...)
			}
		}
	}
}

func countOn(c state.Cluster, host string) (active, ready, all int) {
	for _, i := range c.OnHost(host) {
		if all++; i.Active() {
			active++
		}
		if i.Phase == state.Ready {
			ready++
		}
	}
	return active, ready, all
}
