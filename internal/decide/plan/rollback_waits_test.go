package plan_test

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestRollbackOfADatabaseAndItsSidecarSwapsWithoutDelay(t *testing.T) {
	at := func(version string) []state.Service {
		all := shopAt(version)
		all[0].Hash = version
		all[0].Container.Command = []string{version}
		pooler := state.Service{Name: "pooler", Hash: version, Replicas: 1, Container: proxy(version).Container}
		pooler.Container.Networks[0].Network = "service:db"
		pooler.Container.Command = []string{version}
		return append(all, pooler)
	}
	w := migrated(t, at("v2")...)
	w.release(at("v3")...)
	w.round()
	w.finish("")
	for range 6 {
		w.round()
		w.complete("migrate")
		w.ready()
		w.gone()
	}
	w.finishRelease()
	w.prepareRollback(0)
	w.round()
	w.reportLoaded()
	w.awaitCommit()
	w.finish("")
	w.converge()
	w.finishRelease()
	w.wantRelease(state.ReleaseHealthy, "")
}

func TestRollbackGivesUpOnAHungJob(t *testing.T) {
	w := migrated(t, shopAt("v2")...)
	good := w.Spec.Revision
	w.release(shopAt("v3")...)
	w.startMigration("v3")
	w.prepareRollback(good)
	for _, wantCanceled := range []bool{false, true} {
		w.now = w.now.Add(40 * time.Minute)
		w.round()
		if p := w.RollbackFrom(good + 1); strings.Contains(p.Error, "is still running") != wantCanceled {
			t.Errorf("after %s, the rollback is %+v", w.now.Sub(p.Began), p)
		}
	}
}

func TestLongLoadOutlastsACrashOfAnotherDatabase(t *testing.T) {
	at := func(version string) []state.Service {
		other := shopAt(version)[0]
		other.Name = "other"
		other.Container.Mounts = nil
		return append(shopAt(version), other)
	}
	w := migrated(t, at("v2")...)
	w.release(at("v3")...)
	w.round()
	task, _ := w.Tasks.Get("other")
	record := &state.BackupRecord{Began: w.now, Ended: w.now, Copies: []string{"/backups"}}
	w.must(state.FinishTask{ID: task.ID, Service: "other", Record: record})
	w.finishRelease()
	w.prepareRollback(0)
	w.round()
	w.reportLoaded()
	w.now = w.now.Add(time.Hour)
	w.crash("db")
	w.round()
	if p, loading := w.LoadingRollback(); !loading {
		t.Errorf("the rollback has ended: %s", p.Error)
	}
}

func TestCopyIsNotLoadedUnderADefinitionThatMaySpoilIt(t *testing.T) {
	byCommand := func(w *world, target *state.Service, restore string) {
		db := w.Spec.Services["db"]
		db.Backup = &state.Backup{Engine: state.EngineCommand, Storage: state.StorageBackup{Restore: []string{"load"}}}
		w.Spec.Services["db"] = db
		target.Backup = &state.Backup{Engine: state.EngineCommand, Storage: state.StorageBackup{Restore: []string{restore}}}
	}
	for name, tc := range map[string]struct {
		change func(w *world, target *state.Service)
		loads  int
	}{
		"the same command": {func(w *world, target *state.Service) { byCommand(w, target, "load") }, 1},
		"another command":  {func(w *world, target *state.Service) { byCommand(w, target, "import") }, 0},
		"the command in another image": {func(w *world, target *state.Service) {
			byCommand(w, target, "load")
			target.Hash = "earlier"
		}, 0},
		"an unhealthy server that the rollback replaces": {func(w *world, target *state.Service) {
			target.Hash = "earlier"
			for i := range w.Of("db") {
				w.must(state.ReportHealth{ID: i.ID, Unhealthy: "it hangs"})
			}
		}, 0},
	} {
		w := migrated(t, shopAt("v2")...)
		w.deployShop("v3")
		p, err := plan.ChooseRollback(w.Cluster, 0, true, w.now)
		if err != nil {
			t.Fatal(err)
		}
		target := p.Target.Spec.Services["db"]
		tc.change(w, &target)
		p.Target.Spec.Services["db"] = target
		if loads := p.Loads(w.Cluster); len(loads) != tc.loads {
			t.Errorf("%s: it loads %v, want %d copies", name, loads, tc.loads)
		}
	}
}

func TestRollbackDoesNotWaitToLoadAnExternalRedis(t *testing.T) {
	w := newWorld(t)
	cache := state.Database{Name: "cache", Engine: "redis", Backup: &state.Backup{Engine: "redis"}}
	w.Spec.Databases = append(w.Spec.Databases, cache)
	p := plan.Rollback{Target: state.Release{Spec: w.Spec}, Backups: []state.BackupRecord{{ID: "cache-1", Service: "cache"}}}
	if loads := p.Loads(w.Cluster); len(loads) > 0 {
		t.Errorf("it loads %v, which can never start", loads)
	}
}
