package plan_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

func proxy(hash string) state.Service {
	s := state.Service{Name: "proxy", Hash: hash, Replicas: 1}
	s.Container.Image, s.Container.Networks = hash, []state.Attachment{{Network: "service:web"}}
	return s
}

// runPairs is like runToRest, but owners wait for their sidecars, and the definition "bad" fails. It
// returns the lowest number of ready owners with a ready sidecar.
func (w *world) runPairs() (least int) {
	least = len(w.pairs())
	for range 40 {
		w.round()
		least = min(least, len(w.pairs()))
		w.goneFromLiveHosts()
		w.failNew("bad", "crashed")
		for id, i := range w.Instances.All() {
			if i.Phase == state.Assigned && w.AwaitedSidecar(i) == "" {
				w.must(state.Observe{ID: id, Phase: state.Ready, Container: id})
			}
		}
		w.must(w.routes(w.Index)...)
		w.now = w.now.Add(5 * time.Second)
	}
	return least
}

func (w *world) pairs() (all []string) {
	for owner := range w.Replicas("web") {
		if i, _ := w.SidecarIn(owner, "proxy"); owner.Phase == state.Ready && i.Phase == state.Ready {
			all = append(all, owner.Revision+"+"+i.Revision)
		}
	}
	return all
}

func (w *world) wantsPairs(want string) {
	w.t.Helper()
	scale, _ := w.Scales.Get("proxy")
	got := w.pairs()
	if strings.Join(got, " ") != want || w.Instances.Len() != 2*len(got) || scale.Desired != len(got) || w.Rollout.Revision != 0 {
		w.t.Fatalf("pairs %q of %q with %d desired, want %q; rollout %+v", got, w.layout(), scale.Desired, want, w.Rollout)
	}
}

func TestSidecarReleasesKeepOwnersServing(t *testing.T) {
	for name, owner := range map[string]func(string) state.Service{
		"replicated": func(hash string) state.Service { return web(hash, 2) }, "global": global,
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.host("b")
			w.release(owner("v1"), proxy("p1"))
			w.runPairs()
			for _, step := range [][3]string{
				{"v2", "p1", "v2+p1"}, {"v2", "p2", "v2+p2"}, {"v3", "p3", "v3+p3"}, {"v3", "bad", "v3+p3"}, {"bad", "p4", "v3+p3"},
			} {
				w.release(owner(step[0]), proxy(step[1]))
				if least := w.runPairs(); least != 2 {
					t.Errorf("%v: only %d instances served", step, least)
				}
				w.wantsPairs(step[2] + " " + step[2])
			}
		})
	}
}

func TestSidecarIsReplacedAloneIfItsOwnerCannotSurge(t *testing.T) {
	for name, change := range map[string]func(*state.Service){
		"stateful":   func(s *state.Service) { s.Stateful = true },
		"stop-first": func(s *state.Service) { s.Update.StopFirst = true },
		"no room":    func(s *state.Service) { s.Placement.MaxPerHost = 1 },
	} {
		t.Run(name, func(t *testing.T) {
			w, owner := newWorld(t), web("v1", 1)
			change(&owner)
			w.release(owner, proxy("p1"))
			w.runPairs()
			before := slices.Collect(w.Of("web"))
			w.release(owner, proxy("p2"))
			w.runPairs()
			w.wantsPairs("v1+p2")
			if _, kept := w.Instances.Get(before[0].ID); !kept {
				t.Error("the owner was replaced")
			}
		})
	}
}

func TestOwnerStaysWithItsSidecarsData(t *testing.T) {
	w, sidecar := newWorld(t), proxy("p1")
	sidecar.Stateful = true
	w.release(web("v1", 1), sidecar)
	w.runPairs()
	w.host("b")
	w.release(web("v2", 1), sidecar)
	w.runPairs()
	if got := w.layout(); got != "a:p1 a:v2" {
		t.Fatalf("the instances are %s", got)
	}
	// A move stops the sidecar and changes its home.
	w.failNew("p1", "moved")
	w.Homes = w.Homes.Put("proxy", state.Home{Service: "proxy", Host: "b"})
	w.runPairs()
	if got := w.layout(); got != "b:p1 b:v2" {
		t.Fatalf("the instances are %s", got)
	}
}

func TestSidecarsAreReleasedOnAFullHost(t *testing.T) {
	w := newWorld(t)
	host, _ := w.Hosts.Get("a")
	sized := func(s state.Service) state.Service {
		s.Container.Image, s.Container.Resources = s.Hash, state.Resources{MemoryLimit: host.Memory * 18 / 100}
		return s
	}
	for n, step := range [][2]string{{"v1", "p1"}, {"v2", "p1"}, {"v2", "p2"}, {"v3", "p3"}} {
		w.release(sized(web(step[0], 2)), sized(proxy(step[1])))
		if least := w.runPairs(); n > 0 && least == 0 {
			t.Errorf("%v: no instance served", step)
		}
		pair := step[0] + "+" + step[1]
		w.wantsPairs(pair + " " + pair)
	}
}
