package plan_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

var beginRebuild = state.BeginRebuild{Location: "s3://bucket", By: "root"}

// rebuilding returns a new cluster of two hosts whose first revision starts a rebuild.
func rebuilding(t *testing.T, services ...state.Service) *world {
	w := newWorld(t)
	spec := state.Spec{Hash: "rebuilt", Services: map[string]state.Service{}}
	for _, s := range services {
		spec.Services[s.Name] = s
	}
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format},
		beginRebuild, state.SetSpec{Spec: spec, Base: w.Spec.Revision, By: "root", BackedUp: true})
	return w
}

func backedUpIn(name, engine string, m state.Mount) state.Service {
	s := state.Service{Name: name, Hash: "v1", Replicas: 1, Stateful: true, Backup: &state.Backup{Engine: engine, To: []string{"s3://bucket"}}}
	s.Container.Mounts = []state.Mount{m}
	s.Container.Resources.MemoryReservation = 5 << 30
	return s
}

func volumeOf(name string) state.Mount {
	return state.Mount{Type: "volume", Source: name, Target: "/data"}
}

// restores runs a round, after which exactly these services must be in recovery, and no instance may exist.
func (w *world) restores(services ...string) {
	w.t.Helper()
	w.round()
	var got []string
	for t := range w.Tasks.Values() {
		if t.Kind == state.TaskRecover && t.From == beginRebuild.Location {
			got = append(got, t.Service)
		}
	}
	if w.wants(got, services...); w.Instances.Len() > 0 {
		w.t.Fatal("an instance was placed before all data was restored")
	}
}

func (w *world) endRecovery(service, failure string) (host string) {
	task, _ := w.Tasks.Get(service)
	w.must(state.FinishTask{ID: task.ID, Service: service, Error: failure})
	return task.Host
}

func TestRebuildRestoresAllDataBeforeAnyInstanceStarts(t *testing.T) {
	w := rebuilding(t, backedUpIn("db", "postgres", volumeOf("db")), backedUpIn("files", state.EngineFiles, volumeOf("files")), web("v1", 1))
	w.restores("db", "files")
	db := w.endRecovery("db", "")
	other := state.BeginRebuild{Location: "s3://staging"}
	if _, errs := state.Apply(w.Cluster, w.Index+1, state.Proposal{At: w.now, Commands: []state.Command{other}}); !errors.Is(errs[0], state.ErrRefused) {
		t.Errorf("the rebuild continues from another location: %v", errs[0])
	}
	// A long restore misses no deadline.
	w.now = w.now.Add(5 * time.Hour)
	w.restores("files")
	files := w.endRecovery("files", "")
	if db == files {
		t.Errorf("both services are on %s, which has memory for only one", db)
	}
	w.round()
	w.round()
	if w.Rebuild.Active() || w.Rollout.Stalled || w.Instances.Len() != 3 {
		t.Fatalf("rebuild %+v, rollout %+v, %d instances", w.Rebuild, w.Rollout, w.Instances.Len())
	}
	for i := range w.Of("db") {
		if i.Host != db {
			t.Errorf("db runs on %s, but was restored on %s", i.Host, db)
		}
	}
	if _, errs := state.Apply(w.Cluster, w.Index+1, state.Proposal{At: w.now, Commands: []state.Command{beginRebuild}}); !errors.Is(errs[0], state.ErrRefused) {
		t.Errorf("a cluster with data accepts a rebuild: %v", errs[0])
	}
}

func TestFailedRestorePausesTheRebuild(t *testing.T) {
	w := rebuilding(t, backedUpIn("db", "postgres", volumeOf("db")), web("v1", 1))
	w.restores("db")
	w.endRecovery("db", "access denied")
	w.restores()
	if r, _ := w.Releases.Get(state.ReleaseKey(w.Spec.Revision)); r.State != state.ReleasePaused || !strings.Contains(r.Why, "db was not restored: access denied") {
		t.Fatalf("the release is %s: %s", r.State, r.Why)
	}

	w.must(state.ResumeRollout{Revision: w.Spec.Revision})
	w.restores("db")
	lost, _ := w.Tasks.Get("db")
	w.must(state.LoseHost{Name: lost.Host})
	w.restores()
	w.must(state.ResumeRollout{Revision: w.Spec.Revision})
	w.restores("db")
	host := w.endRecovery("db", "the backup is damaged")

	// An operator gives up the data.
	if _, _, err := plan.TaskHost(w.Cluster, plan.TaskOrder{Kind: state.TaskRecover, Service: "db", To: host, Empty: true}); err != nil || host == lost.Host {
		t.Fatalf("start db empty on %s: %v", host, err)
	}
	w.must(state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: host, Empty: true})
	w.endRecovery("db", "")
	w.must(state.ResumeRollout{Revision: w.Spec.Revision})
	if w.round(); w.Rebuild.Active() || w.Instances.Len() == 0 {
		t.Errorf("rebuild %+v, %d instances", w.Rebuild, w.Instances.Len())
	}
}

func TestRebuildRestoresADirectoryBeforeTheDatabaseInsideIt(t *testing.T) {
	inner := state.Mount{Type: "bind", Source: "/srv/data/pg", Target: "/var/lib/postgresql/data"}
	db, files := backedUpIn("db", "postgres", inner), backedUpIn("files", state.EngineFiles, state.Mount{Type: "bind", Source: "/srv/data", Target: "/data"})
	db.Container.Resources.MemoryReservation = 0
	w := rebuilding(t, db, files)
	w.restores("files")
	if left := plan.LeftToDatabases(w.Cluster, "files", "a"); len(left) != 1 || left[0] != inner {
		t.Errorf("the files leave %v to the database", left)
	}
	host := w.endRecovery("files", "")
	w.restores("db")
	if got := w.endRecovery("db", ""); got != host {
		t.Errorf("db is restored on %s, and its parent directory on %s", got, host)
	}
}
