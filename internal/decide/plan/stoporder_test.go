package plan_test

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func plainService(name string) state.Service {
	c := state.Container{Image: name, Networks: []state.Attachment{{Network: "default", Aliases: []string{name}}}}
	return state.Service{Name: name, Hash: name + "1", Replicas: 1, Container: c}
}

func (w *world) registerPeers() {
	for name, ip := range map[string]string{"a": "10.0.0.1", "b": "10.0.0.2"} {
		w.must(state.RegisterHost{
			Name: name, Address: ip, Peer: ip + ":7946", CPUs: 4, Memory: 8 << 30, Format: state.Format,
			Labels: map[string]string{"name": name},
		})
	}
}

func TestRemovalKeepsDependenciesReachable(t *testing.T) {
	for name, tc := range map[string]struct {
		project string
		remove  func(*world)
	}{
		"from the file":  {"", func(w *world) { w.deployMain() }},
		"a side project": {"staging", func(w *world) { w.must(state.RemoveProject{Project: "staging", By: "root"}) }},
		"an expiry":      {"pr-1", func(w *world) { w.now = w.now.Add(previewLifetime) }},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.registerPeers()
			var options state.ProjectOptions
			if tc.project == "pr-1" {
				options = previewOptions()
			}
			queue, worker := state.Qualify(tc.project, "queue"), state.Qualify(tc.project, "worker")
			w.deployIn(tc.project, options, onlyOn(plainService("queue"), "a"), onlyOn(needing(plainService("worker"), queue), "b"))
			w.converge()
			dependency, dependent := w.newest(queue), w.newest(worker)
			tc.remove(w)
			w.round()
			w.round()
			w.wantPhase(dependent.ID, state.Draining)
			w.wantPhase(dependency.ID, state.Ready)
			reaches := func(l plan.Link) bool { return l.Service == queue && len(l.Instances) == 1 }
			if !slices.ContainsFunc(plan.Links(w.Cluster)["b"], reaches) {
				t.Errorf("the worker's host has no link to its dependency: %+v", plan.Links(w.Cluster))
			}
			w.gone()
			w.round()
			w.wantPhase(dependency.ID, state.Draining)
		})
	}
}

func TestStopWaitsForIndirectDependentsUnlessTheyAreLost(t *testing.T) {
	w := newWorld(t)
	w.registerPeers()
	w.release(onlyOn(plainService("db"), "a"), onlyOn(needing(plainService("pool"), "db"), "a"),
		onlyOn(needing(plainService("worker"), "pool"), "b"))
	w.converge()
	db := w.newest("db")
	w.must(state.StopService{Service: "worker", By: "root"}, state.StopService{Service: "db", By: "root"})
	w.round()
	w.round()
	w.wantPhase(db.ID, state.Ready)
	h, _ := w.Hosts.Get("b")
	h.Lost = w.now
	w.Hosts = w.Hosts.Put("b", h)
	w.round()
	w.wantPhase(db.ID, state.Draining)
}

func TestDrainMovesDependentsFirst(t *testing.T) {
	for _, stopFirst := range []bool{false, true} {
		for _, hangs := range []bool{false, true} {
			queue := plainService("queue")
			queue.Update.StopFirst = stopFirst
			w := newWorld(t)
			w.release(queue, needing(plainService("worker"), "queue"))
			w.converge()
			dependency, dependent := w.newest("queue"), w.newest("worker")
			w.registerPeers()
			w.must(state.DrainHost{Name: "a"})
			for range 3 {
				w.round()
				w.ready()
			}
			w.wantPhase(dependent.ID, state.Draining)
			w.wantPhase(dependency.ID, state.Ready)
			if hangs {
				w.now = w.now.Add(10 * time.Minute)
			} else {
				w.gone()
			}
			w.round()
			w.wantPhase(dependency.ID, state.Draining)
		}
	}
}

func TestDrainDoesNotWaitForADependentThatStays(t *testing.T) {
	w := newWorld(t)
	w.release(plainService("queue"), needing(statefulDB("d1"), "queue"))
	w.converge()
	dependency := w.newest("queue")
	w.registerPeers()
	w.must(state.DrainHost{Name: "a"})
	w.round()
	w.ready()
	w.round()
	w.wantPhase(dependency.ID, state.Draining)
}

func TestDependentStartsAfterPostStart(t *testing.T) {
	queue := plainService("queue")
	queue.Container.PostStart = []state.Hook{{Command: []string{"warm"}}}
	w := newWorld(t, queue, needing(plainService("worker"), "queue"))
	w.round()
	i := w.launch("queue")
	w.round()
	if n := w.Instances.Len(); n != 1 {
		t.Fatalf("%d instances exist during the hook", n)
	}
	w.must(state.FinishHooks{ID: i.ID})
	w.round()
	w.newest("worker")
}

func TestUpdateDoesNotWaitForTheDependentsOnADrainingHost(t *testing.T) {
	queue, worker := plainService("queue"), needing(plainService("worker"), "queue")
	changed := queue
	changed.Hash, changed.Container.Image = "queue2", "queue:2"
	for name, update := range map[string]func(*world){
		"a release": func(w *world) { w.release(changed, worker) },
		"a restart": func(w *world) { w.must(state.RestartService{Service: "queue", By: "root"}) },
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.release(queue, worker)
			w.converge()
			dependency, dependent := w.newest("queue"), w.newest("worker")
			w.registerPeers()
			w.must(state.DrainHost{Name: "a"})
			for range 3 {
				w.round()
				w.ready()
			}
			w.wantPhase(dependency.ID, state.Ready)
			update(w)
			for range 5 {
				w.round()
				w.ready()
				w.now = w.now.Add(state.DefaultMonitor)
			}
			w.wantPhase(dependent.ID, state.Draining)
			w.wantPhase(dependency.ID, state.Draining)
		})
	}
}

func TestInstanceThatWaitsForItsDependentsBlocksNoScaleIn(t *testing.T) {
	queue := plainService("queue")
	w := newWorld(t)
	w.release(queue, needing(plainService("worker"), "queue"))
	w.converge()
	dependency := w.newest("queue")
	w.registerPeers()
	w.must(state.DrainHost{Name: "a"})
	for _, want := range []int{4, 1} {
		w.must(state.Hold{Service: "queue", Count: &want})
		for range 6 {
			w.round()
			w.ready()
		}
		w.wantPhase(dependency.ID, state.Ready)
		if got := w.Working("queue"); got != want+1 {
			t.Errorf("%d instances are ready, want %d and the one that waits", got, want)
		}
	}
}
