package plan_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func proxy(hash string) state.Service {
	s := state.Service{Name: "proxy", Hash: hash, Replicas: 1}
	s.Container.Image, s.Container.Networks = hash, []state.Attachment{{Network: "service:web"}}
	return s
}

// runPairs is like runToRest, but owners wait for their sidecars, and the definition "bad" fails. It
// returns the lowest number of ready owners with a ready sidecar.
func (w *world) runPairs() (least int) { return w.runPairsFor(40) }

func (w *world) runPairsFor(rounds int) (least int) {
	least = len(w.pairs())
	for range rounds {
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

// paired returns a world in which the services have been released.
func paired(t *testing.T, services ...state.Service) *world {
	w := newWorld(t)
	w.release(services...)
	w.runPairs()
	return w
}

func specWith(services ...state.Service) state.Spec {
	spec := state.Spec{Hash: "next", Services: map[string]state.Service{}}
	for _, s := range services {
		spec.Services[s.Name] = s
	}
	return spec
}

func (w *world) rejects(cmd state.Command, why string) {
	w.t.Helper()
	_, errs := state.Apply(w.Cluster, w.Index+1, state.Proposal{At: w.now, Commands: []state.Command{cmd}})
	if err := state.Refused(errs); err == nil || !strings.Contains(err.Error(), why) {
		w.t.Errorf("%T: got %v, want %q", cmd, err, why)
	}
}

func TestClientsJudgeASidecarsRelease(t *testing.T) {
	v := visit(t, 1, shop("web", "v1", 4), proxy("p1"))
	v.serve(60)
	v.behave = func(owner state.Instance) behavior {
		if i, _ := v.SidecarIn(owner, "proxy"); i.Revision == "p2" {
			return behavior{errors: 1}
		}
		return behavior{}
	}
	if is, why := v.deploy(shop("web", "v1", 4), proxy("p2")); !v.Rollout.Back || !slices.Contains(v.pairs(), "v1+p1") {
		t.Errorf("the release is %s (%s), and leaves %q", is, why, v.pairs())
	}
}

func TestRemovedSidecarServesOutdatedOwners(t *testing.T) {
	w := paired(t, web("v1", 2), proxy("p1"))
	w.release(web("v2", 2))
	for range 10 {
		w.round()
		for owner := range w.Of("web") {
			if i, _ := w.SidecarIn(owner, "proxy"); owner.Revision == "v1" && i.Phase != state.Ready {
				t.Fatalf("%s is %s without its sidecar", owner.Name, owner.Phase)
			}
		}
		w.gone()
		w.ready()
	}
	w.wantsLayout("a:v2 a:v2")
}

func TestRenamedSidecarWaitsForItsPorts(t *testing.T) {
	for _, owner := range []string{"v1", "v2"} {
		former := proxy("p1")
		former.Name = "former"
		w := paired(t, web("v1", 1), former)
		first := slices.Collect(w.Of("web"))[0]
		w.release(web(owner, 1), proxy("p2"))
		w.round()
		if i, placed := w.SidecarIn(first, "proxy"); placed {
			t.Errorf("%s starts alongside its predecessor", i.Name)
		}
		w.runPairs()
		w.wantsPairs(owner + "+p2")
	}
}

func TestAddedSidecarSkipsOutdatedOwners(t *testing.T) {
	w := paired(t, web("v1", 2))
	w.release(web("v2", 2), proxy("p1"))
	w.round()
	if got := w.layout(); got != "a:p1 a:v1 a:v1 a:v2" {
		t.Errorf("the instances are %s", got)
	}
	w.runPairs()
	w.wantsPairs("v2+p1 v2+p1")
}

func TestSidecarThatWaitsForItsOwnerIsReplacedOneAtATime(t *testing.T) {
	old, next := proxy("p1"), proxy("p2")
	old.DependsOn = []state.Dependency{{Service: "web", Healthy: true}}
	next.DependsOn = old.DependsOn
	w := paired(t, web("v1", 3), old)
	w.release(web("v1", 3), next)
	for range 10 {
		w.round()
		w.gone()
		for i := range w.Of("web") {
			if i.Phase == state.Assigned {
				w.must(state.Observe{ID: i.ID, Phase: state.Ready})
			}
		}
	}
	if got := w.pairs(); len(got) != 2 {
		t.Errorf("before any new sidecar is ready, the pairs are %q", got)
	}
	w.runPairs()
	w.wantsPairs("v1+p2 v1+p2 v1+p2")
}

func TestUnhealthyOwnerWaitsForItsStatefulSidecar(t *testing.T) {
	sidecar := proxy("p1")
	sidecar.Stateful = true
	w := paired(t, web("v1", 1), sidecar)
	owner := slices.Collect(w.Of("web"))[0]
	w.failNew("p1", "crashed")
	w.gone()
	w.must(state.ReportHealth{ID: owner.ID, Unhealthy: "connection refused"})
	w.now = w.now.Add(10 * time.Second)
	w.wants(w.round(), "place proxy-1 p1 on a")
	w.ready()
	w.wants(w.round())
	w.runPairs()
	if _, kept := w.Instances.Get(owner.ID); kept {
		t.Error("the owner is still not replaced after the sidecar's start timeout")
	}
}

func TestCanaryGetsSidecars(t *testing.T) {
	sidecar := proxy("p1")
	sidecar.Container.Resources.MemoryLimit = 2 << 30
	w := paired(t, public("v1", 1), sidecar)
	w.must(state.RegisterHost{Name: "small", Address: "10.0.0.2", CPUs: 4, Memory: 1 << 30, Format: state.Format})
	w.startCanary(.1, public("v2", 1), sidecar)
	w.runPairs()
	if got := w.layout(); got != "a:p1 a:p1 a:v1 a:v2" {
		t.Fatalf("the instances are %s", got)
	}
	w.must(state.Promote{Canary: w.Canary.ID, By: "a test"})
	w.runPairs()
	w.wantsPairs("v2+p1")
}

func TestNoCanaryRunsWithoutItsSidecar(t *testing.T) {
	stateful := proxy("p1")
	stateful.Stateful = true
	for _, w := range []*world{paired(t, public("v1", 1)), paired(t, public("v1", 1), stateful)} {
		next := specWith(public("v2", 1), stateful)
		w.rejects(state.StartCanary{Spec: next, Base: w.Spec.Revision, Share: .1}, "new or stateful sidecar")
	}
}

func TestCapacityCheckCountsSidecars(t *testing.T) {
	sidecar := proxy("p1")
	sidecar.Container.Resources.MemoryLimit = 5 << 30
	w := paired(t, web("v1", 1), sidecar)
	if short := plan.Short(w.Cluster, specWith(web("v2", 1), sidecar)); short["web"] == "" {
		t.Error("a release is accepted although no second pair fits")
	}
}

func TestAdoptedOwnerGetsANewSidecar(t *testing.T) {
	w := surveyed(t, web("v1", 1), proxy("p1"))
	w.sees("web", "proxy")
	w.adopts("web")
	w.runPairs()
	w.rejects(state.Adopt{Containers: []state.Adoptee{{Service: "proxy", Host: "a", Container: "c", Name: "c"}}}, "is a sidecar")
	w.rejects(state.FinishAdoption{}, "remove that container first")
	w.sees()
	w.runPairs()
	w.wantsPairs("v1+p1")
	w.must(state.FinishAdoption{})
	if least := w.runPairs(); least != 1 || w.Adoptions.Len() > 0 {
		t.Errorf("%d pairs served, and %d adoptions are unfinished", least, w.Adoptions.Len())
	}
	w.wantsPairs("v1+p1")
}
