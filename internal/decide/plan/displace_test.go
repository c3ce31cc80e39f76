package plan_test

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func statefulService(name string, gib int64) state.Service {
	s := poolService(name, 1, gib)
	s.Stateful = true
	return s
}

// withStaging returns sharedHost with a permanent side project.
func withStaging(t *testing.T, main state.Service, staging ...state.Service) *poolWorld {
	w := sharedHost(t, 0, main)
	w.deployIn("staging", state.ProjectOptions{}, staging...)
	w.run(30)
	w.placed = 0
	return w
}

func TestMainProjectDisplacesTheLeastValuableInstances(t *testing.T) {
	w := withStaging(t, poolService("web", 1, 1), statefulService("db", 3), poolService("api", 1, 1), poolService("web", 3, 1))
	for _, test := range []struct{ replicas, main, api, web int }{{3, 3, 1, 1}, {8, 5, 0, 0}, {1, 1, 1, 3}} {
		w.deployMain(poolService("web", test.replicas, 1))
		w.run(20)
		want := map[string]int{"web": test.main, "staging.api": test.api, "staging.web": test.web, "staging.db": 1}
		for service, count := range want {
			w.expectServing(service, count, 0)
		}
	}
	if w.placed != 8 {
		t.Errorf("%d instances were placed, want 4 of each project", w.placed)
	}
}

func TestLostHostDisplacesForAllReplacementsTogether(t *testing.T) {
	w := withStaging(t, poolService("web", 1, 2), poolService("web", 3, 2))
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	w.deployMain(poolService("web", 3, 2))
	w.run(30)
	w.expectServing("staging.web", 3, 0)
	w.must(state.LoseHost{Name: "b"})
	w.run(6)
	w.expectServing("web", 3, 0)
	w.expectServing("staging.web", 1, 0)
}

func TestSideProjectStaysIfDisplacementWouldNotHelp(t *testing.T) {
	w := withStaging(t, poolService("web", 1, 1), statefulService("db", 5), poolService("web", 1, 2))
	next := sideSpec("", poolService("web", 1, 1), poolService("api", 1, 3))
	if short, displaced := plan.Fit(w.Cluster, next); len(short) != 1 || len(displaced) != 0 {
		t.Errorf("the release is short of %v and displaces %v, want it to lack only api", short, displaced)
	}
	w.deployMain(poolService("web", 1, 1), poolService("api", 1, 3))
	if w.run(30); w.placed != 0 || w.Working("staging.web") != 1 {
		t.Errorf("%d instances were placed, and staging.web has %d", w.placed, w.Working("staging.web"))
	}
}

func TestRolloutDisplacesOnlyIfItCannotMakeRoom(t *testing.T) {
	for replicas, want := range map[int][]string{1: {"staging.web"}, 2: nil} {
		s := poolService("web", replicas, 2)
		s.Update.Delay = time.Minute
		w := withStaging(t, s, poolService("web", 4-replicas, 2))
		next := sideSpec("", revised(s))
		if short, displaced := plan.Fit(w.Cluster, next); len(short) > 0 || !slices.Equal(displaced, want) {
			t.Errorf("%d replicas: the release is short of %v and displaces %v, want %v", replicas, short, displaced, want)
		}
		for w.deployMain(revised(s)); w.Rollout.Active(); w.run(1) {
			if w.Working("web") < 1 || w.Working("staging.web") < 2 || w.Rollout.Stalled {
				t.Fatalf("web has %d instances and staging.web %d; pending: %v", w.Working("web"), w.Working("staging.web"), w.last.Pending)
			}
		}
		w.run(10)
		if w.expectServing("staging.web", 4-replicas, 0); w.placed != 2 {
			t.Errorf("%d replicas: %d instances were placed, want 2", replicas, w.placed)
		}
	}
}

func TestLargerDatabaseServesUntilSideProjectHasLeft(t *testing.T) {
	for name, image := range map[string]string{"resized": "db", "replaced": "db:2"} {
		t.Run(name, func(t *testing.T) {
			db := statefulService("db", 4)
			w := withStaging(t, db, poolService("web", 2, 2))
			db.Hash, db.Container.Image, db.Container.Resources.MemoryLimit = "v2", image, 6<<30
			w.deployMain(db)
			w.run(3)
			w.expectServing("db", 1, 0)
			w.run(20)
			w.expectServing("staging.web", 1, 0)
			want := map[string]int{"resized": 0, "replaced": 1}[name]
			if i := slices.Collect(w.Of("db"))[0]; i.Revision != "v2" || w.placed != want {
				t.Errorf("db runs %s after %d placements, want v2 after %d", i.Revision, w.placed, want)
			}
		})
	}
}

func TestSideProjectsDisplaceNothing(t *testing.T) {
	w := withStaging(t, poolService("web", 2, 2), poolService("web", 2, 2))
	w.deployIn("other", state.ProjectOptions{}, poolService("web", 1, 2))
	if w.run(30); w.placed != 0 {
		t.Errorf("%d instances were placed on a full host", w.placed)
	}
}

func TestMainProjectUsesThePoolBeforeItDisplaces(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Max: 1}, poolService("web", 1, 4))
	w.deployIn("staging", state.ProjectOptions{}, poolService("web", 1, 3))
	w.run(30)
	w.deploy(poolService("web", 2, 4))
	for range 120 {
		if w.run(1); w.Working("staging.web") == 0 {
			t.Fatalf("staging lost its instance although the pool could grow; pending: %v", w.last.Pending)
		}
	}
	w.expectServing("web", 2, 1)
	w.deploy(poolService("web", 4, 4))
	w.run(60)
	w.expectServing("web", 4, 2)
	w.expectServing("staging.web", 0, 0)
}
