package plan_test

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func enlarged(s state.Service, gib int64) state.Service {
	s.Hash, s.Container.Image, s.Container.Resources.MemoryLimit = "v2", "v2", gib<<30
	return s
}

func (w *poolWorld) expectPlaced(want int) {
	w.t.Helper()
	if w.placed != want || w.Rollout.Active() {
		w.t.Errorf("%d instances were placed, want %d; rolling: %t, pending: %v", w.placed, want, w.Rollout.Active(), w.last.Pending)
	}
}

func TestStopFirstRolloutDisplacesOnlyForItsNextInstance(t *testing.T) {
	s := poolService("web", 2, 1)
	s.Update.StopFirst = true
	w := withStaging(t, s, poolService("web", 6, 1))
	w.start = 30 * time.Second
	w.deployMain(enlarged(s, 2))
	w.run(120)
	w.expectServing("staging.web", 4, 0)
	w.expectPlaced(2)
}

func TestLargerGlobalServiceDisplacesOnItsOwnHost(t *testing.T) {
	s := poolService("agent", 1, 1)
	s.Global, s.Update.StopFirst = true, true
	w := withStaging(t, s, poolService("web", 7, 1))
	w.deployMain(enlarged(s, 2))
	w.run(60)
	w.expectServing("staging.web", 6, 0)
	w.expectPlaced(1)
}

func TestStartingDatabaseDisplacesNothingUntilItCanBeReplaced(t *testing.T) {
	db := statefulService("db", 4)
	w := withStaging(t, db, poolService("web", 4, 1))
	w.failAll("db")
	w.start = time.Hour
	w.run(30)
	for i := range w.Of("db") {
		w.must(state.Observe{ID: i.ID, Phase: state.Starting, Container: i.ID})
	}
	w.start, w.placed = 0, 0
	w.deployMain(enlarged(db, 5))
	w.run(30)
	if w.expectServing("staging.web", 4, 0); w.placed != 0 {
		t.Errorf("%d instances were placed", w.placed)
	}
}

func TestSidecarOfDisplacedInstanceCountsAsLeaving(t *testing.T) {
	sidecar := poolService("proxy", 1, 1)
	sidecar.Container.Networks = []state.Attachment{{Network: "service:staging.web"}}
	w := withStaging(t, poolService("web", 2, 2), poolService("web", 2, 1), sidecar)
	w.expectServing("staging.proxy", 2, 0)
	w.deployMain(poolService("web", 3, 2))
	w.run(30)
	w.expectServing("staging.web", 1, 0)
	w.expectPlaced(1)
}

func TestDisplacementFollowsTheStorageOfASidecar(t *testing.T) {
	web, sidecar := poolService("web", 1, 2), statefulService("cache", 1)
	sidecar.Container.Networks = []state.Attachment{{Network: "service:web"}}
	w := sharedHost(t, 0, web, sidecar)
	w.deployIn("staging", state.ProjectOptions{}, poolService("web", 1, 5))
	w.run(30)
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 4 << 30, Format: state.Format})
	w.deployIn("staging", state.ProjectOptions{}, poolService("web", 1, 5), poolService("api", 2, 2))
	w.run(30)
	w.must(state.StopService{Service: "web"})
	w.deployMain(enlarged(web, 3), sidecar)
	w.run(30)
	w.placed = 0
	w.must(state.StartService{Service: "web"})
	w.run(60)
	w.expectServing("web", 1, 0)
	w.expectServing("staging.api", 2, 0)
	w.expectPlaced(2)
}

func TestMainProjectDisplacesWhileThePoolFails(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Max: 1}, poolService("web", 1, 4))
	w.deployIn("staging", state.ProjectOptions{}, poolService("web", 2, 2))
	w.run(30)
	w.deploy(poolService("web", 2, 4))
	for range 20 {
		w.run(1)
		for name, m := range w.Machines.All() {
			if m.Phase == state.MachineRequested {
				w.must(state.DeleteMachine{Name: name, Reason: "sold out", Failed: true})
			}
		}
	}
	w.expectServing("web", 2, 0)
	w.run(600)
	w.expectServing("staging.web", 2, 1)
}

func TestDisplacedCoversLargerAndAdditionalInstances(t *testing.T) {
	db := statefulService("db", 2)
	for name, test := range map[string]struct {
		now, next state.Service
		want      []string
	}{
		"a larger database": {db, enlarged(db, 3), []string{"staging.web"}},
		"an equal database": {db, enlarged(db, 2), nil},
		"more replicas":     {poolService("web", 1, 2), poolService("web", 2, 2), []string{"staging.web"}},
		"the same replicas": {poolService("web", 1, 2), poolService("web", 1, 2), nil},
	} {
		w := withStaging(t, test.now, poolService("web", 3, 2))
		if _, got := plan.Fit(w.Cluster, sideSpec("", test.next)); !slices.Equal(got, test.want) {
			t.Errorf("%s: displaces %v, want %v", name, got, test.want)
		}
	}
}

func TestDisplacementRespectsTheConstraintsOfAStorageGroup(t *testing.T) {
	w := sharedHost(t, 0, poolService("web", 1, 1))
	w.deployIn("staging", state.ProjectOptions{}, poolService("web", 1, 7))
	w.run(30)
	reader, writer := poolService("reader", 1, 2), statefulService("writer", 0)
	reader.Container.Mounts = []state.Mount{{Type: "volume", Source: "data", Target: "/data", ReadOnly: true}}
	writer.Container.Mounts = []state.Mount{{Type: "volume", Source: "data", Target: "/data"}}
	writer.Placement.Constraints = []state.Constraint{{Value: "b"}}
	w.deployMain(poolService("web", 1, 1), reader, writer)
	w.placed = 0
	if w.run(30); w.placed != 0 || w.Working("staging.web") != 1 {
		t.Errorf("%d instances were placed, and staging.web has %d", w.placed, w.Working("staging.web"))
	}
}
