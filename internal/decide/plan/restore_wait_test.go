package plan_test

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// duringRestore returns a world with the service db, in which a backup of source is being restored.
func duringRestore(t *testing.T, source, to string) (*world, state.Task) {
	t.Helper()
	w := healthy(t, postgres("d1"))
	w.must(state.BeginTask{
		Kind: state.TaskRestore, Service: source, Host: "a", Backup: "b1", To: to, By: "root",
		From: "/backups/c1/" + source, Trust: true,
	})
	task, _ := w.Tasks.Get(source)
	return w, task
}

func restartDatabase(w *world) { w.must(state.RestartService{Service: "db", By: "root"}) }

func TestDatabaseIsNotReplacedUnderRestore(t *testing.T) {
	for _, tc := range []struct {
		name, source, to string
		update           func(*world)
	}{
		{"restart", "db", "", restartDatabase},
		{"release", "db", "", func(w *world) { w.release(postgres("d2")) }},
		{"to a new database", "db", "database:copy", restartDatabase},
		{"from another service", "other", "service:db", restartDatabase},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w, task := duringRestore(t, tc.source, tc.to)
			db := w.newest("db")
			tc.update(w)
			if said := w.round(); !slices.Contains(said, "pending db: waiting for the restore of db to finish") {
				t.Errorf("the round is %q", said)
			}
			w.now = w.now.Add(50 * time.Minute)
			w.round()
			w.wantPhase(db.ID, state.Ready)
			w.must(state.FinishTask{ID: task.ID, Service: task.Service})
			w.round()
			w.wantPhase(db.ID, state.Draining)
		})
	}
}

func TestRestartDoesNotWaitForRestoreElsewhere(t *testing.T) {
	for _, to := range []string{"file:/tmp/dump", "service:other"} {
		w, _ := duringRestore(t, "db", to)
		db := w.newest("db")
		restartDatabase(w)
		w.round()
		w.wantPhase(db.ID, state.Draining)
	}
}

func TestRestartOfUnhealthyDatabaseDoesNotWaitForRestore(t *testing.T) {
	w, _ := duringRestore(t, "db", "")
	db := w.newest("db")
	w.must(state.ReportHealth{ID: db.ID, Unhealthy: "it hangs"})
	restartDatabase(w)
	w.round()
	w.wantPhase(db.ID, state.Draining)
}

func TestRestartFailsIfRestoreOutlastsItsDeadline(t *testing.T) {
	w, _ := duringRestore(t, "db", "")
	restartDatabase(w)
	w.round()
	w.now = w.now.Add(time.Hour)
	w.round()
	if scale, _ := w.Scales.Get("db"); scale.Restart.State != state.RestartFailed {
		t.Errorf("the restart is %+v", scale.Restart)
	}
	w.wantPhase(w.newest("db").ID, state.Ready)
}

func TestRestartWaitsForBackup(t *testing.T) {
	w := backedUp(t, nil)
	db := w.newest("db")
	w.must(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a", By: "root"})
	restartDatabase(w)
	if said := w.round(); !slices.Contains(said, "pending db: waiting for the backup of db to finish") {
		t.Errorf("the round is %q", said)
	}
	w.wantPhase(db.ID, state.Ready)
	w.finish("")
	w.round()
	w.wantPhase(db.ID, state.Draining)
}
