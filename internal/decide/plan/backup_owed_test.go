package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// runWithFailingBackups lets minutes pass in which everything works but the backups.
func (w *world) runWithFailingBackups(minutes int) {
	for range minutes {
		w.round()
		w.gone()
		w.complete("migrate")
		w.ready()
		if _, running := w.Tasks.Get("db"); running {
			w.finish("the bucket is down")
		}
		w.now = w.now.Add(time.Minute)
	}
}

func (w *world) wantServing(service, version string) {
	w.t.Helper()
	var got []string
	for i := range w.Of(service) {
		if i.Phase == state.Ready {
			got = append(got, i.Revision)
		}
	}
	if len(got) != 1 || got[0] != version {
		w.t.Errorf("%s serves %q, want %s", service, got, version)
	}
}

func TestOwedBackupDelaysNoRepair(t *testing.T) {
	db := database(func(b *state.Backup) { b.BeforeDeploy = true })
	w := migrated(t, db, web("v1", 1))
	w.must(state.StopService{Service: "db", By: "root"})
	w.runWithFailingBackups(3)
	w.release(db, web("v2", 1))
	w.runWithFailingBackups(10)
	w.must(state.StartService{Service: "db", By: "root"})
	w.runWithFailingBackups(5)
	w.crash("web")
	w.runWithFailingBackups(5)
	w.wantServing("web", "v2")
}

func TestStoppedDatabaseHoldsUpNoUnrelatedJob(t *testing.T) {
	db := database(nil)
	w := migrated(t, db, migration("v1", 1), app("v1"))
	w.must(state.StopService{Service: "db", By: "root"})
	w.runWithFailingBackups(3)
	w.release(db, migration("v2", 1), app("v2"))
	if w.runWithFailingBackups(15); w.Rollout.Active() {
		t.Errorf("the release has not finished: %+v", w.Rollout)
	}
}

func TestNewCodeWaitsForBackupAfterNewPassword(t *testing.T) {
	mysql := func(password string) state.Service {
		db := database(func(b *state.Backup) { b.Engine, b.BeforeDeploy = "mysql", true })
		db.Hash, db.Container.Environment = password, []string{"MYSQL_ROOT_PASSWORD=" + password}
		return db
	}
	w := migrated(t, mysql("a"), web("v1", 1))
	w.release(mysql("b"), web("v2", 1))
	w.runWithFailingBackups(10)
	w.wantServing("web", "v1")
}

func TestFirstBackupReadsOnlyExistingStorage(t *testing.T) {
	w, s := empty(t), web("v1", 1)
	uploads := state.Mount{Type: "volume", Source: "shop_uploads", Target: "/uploads"}
	s.Stateful, s.Container.Mounts = true, []state.Mount{uploads, {Type: "volume", Source: "shop_exports", Target: "/exports"}}
	s.Backup = &state.Backup{Engine: "files", To: []string{"/backups"}}
	w.must(state.ImportStorage{Storage: []state.Storage{{Service: "web", Host: "a", Type: "volume", Source: uploads.Source, Target: uploads.Target}}})
	w.release(s)
	if got := w.StorageBefore("web", w.Spec.Revision, w.Spec.BackedUpStorage("web")); len(got) != 1 || got[0] != uploads {
		t.Errorf("the backup reads %v", got)
	}
}
