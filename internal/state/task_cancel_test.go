package state_test

import (
	"flag"
	"path/filepath"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

var writeWayBackLog = flag.Bool("write-way-back-log", false, "write testdata/v20-way-back, which must never change again")

// commitWayBack cancels a restore, rolls back without the database, and restores the same backup.
func commitWayBack(commit func(...state.Command), c *state.Cluster) {
	begin := func(cmd state.BeginTask) state.Task {
		cmd.Service, cmd.Host = "db", "a"
		commit(cmd)
		task, _ := c.Tasks.Get("db")
		return task
	}
	commit(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Format: stateformat.Throughput})
	commit(state.SetSpec{Spec: migratingSpec("1"), By: "root"}, state.FinishRollout{Revision: 1})
	next := migratingSpec("2")
	db := next.Services["db"]
	db.Hash = "db2"
	next.Services["db"] = db
	commit(state.SetSpec{Spec: next, Base: 1, By: "root", BackedUp: true}, state.FinishRollout{Revision: 2})
	backup := begin(state.BeginTask{Kind: state.TaskBackup, AfterMigration: true})
	commit(state.FinishTask{ID: backup.ID, Service: "db", Record: &state.BackupRecord{Copies: []string{"/backups"}}})
	restore := state.BeginTask{Kind: state.TaskRestore, Backup: backup.Backup, Once: true}
	commit(state.CancelTask{ID: begin(restore).ID, Service: "db", By: "root"})
	commit(state.RollBack{Revision: 2, To: 1, By: "root", Stays: &map[string]string{"db": "its data is newer"}}, state.FinishRollout{Revision: 3})
	commit(state.FinishTask{ID: begin(restore).ID, Service: "db"})
}

func TestRestoreIsRepeatedOnlyOnPurpose(t *testing.T) {
	if *writeWayBackLog {
		keepOldLog(t, filepath.Join("testdata", "v20-way-back"), commitWayBack)
	}
	for name, tc := range map[string]struct {
		once, deploys, accepted bool
		after                   time.Duration
	}{
		"by mistake":     {once: true},
		"on purpose":     {accepted: true},
		"after a deploy": {once: true, after: time.Minute, deploys: true, accepted: true},
		"an hour later":  {once: true, after: time.Hour, accepted: true},
	} {
		l := &log{Cluster: state.New(), now: epoch}
		commitWayBack(func(cmds ...state.Command) { l.must(t, cmds...) }, &l.Cluster)
		if l.Spec.Services["db"].Hash != "db2" || l.Spec.Services["migrate"].Hash != "1" {
			t.Fatalf("the rollback has led to %+v", l.Spec.Services)
		}
		if l.now = l.now.Add(tc.after); tc.deploys {
			l.must(t, state.SetSpec{Spec: migratingSpec("3"), Base: 3, By: "root", BackedUp: true}, state.FinishRollout{Revision: 4})
		}
		_, backup, _ := l.Backups.First()
		again := state.BeginTask{Kind: state.TaskRestore, Service: "db", Host: "a", Backup: backup.ID, Once: tc.once}
		if errs := l.apply(again); (errs[0] == nil) != tc.accepted {
			t.Errorf("%s: %v", name, errs)
		}
	}
}

func TestOnlyAnUncommittedTaskIsCanceled(t *testing.T) {
	restoring := statetest.With(statetest.New, func(s *scene) { s.StartTask(state.TaskRestore, "a") })
	expect := statetest.Rules(t, restoring, resultOf(state.CancelTask{ID: "db.90", Service: "db", By: "root"}, func(c state.Cluster) string {
		result, _ := c.TaskResultOf("db.90")
		return result.Error
	}))
	expect("it loads", "canceled by root")
	expect("it has committed", "already swapping", func(s *scene) { s.Task.Committed = true })
	expect("another task", "already finished", func(s *scene) { s.Task.ID = "db.91" })
	expect("a backup", "changes no live data", func(s *scene) { s.Task.Kind = state.TaskBackup })
}

func TestRefreshFromTheEndOfAnArchiveIsNoRepetition(t *testing.T) {
	for to, want := range map[string]bool{"": true, "service:web": false} {
		c := statetest.New().Build()
		task := state.Task{ID: "db.1", Kind: state.TaskRestore, Service: "db", Backup: "db@latest", To: to}
		c.TaskResults = c.TaskResults.Put("1", state.TaskResult{Task: task, Ended: c.Time})
		if _, got := c.AlreadyRestored(task, c.Time); got != want {
			t.Errorf("to %q: got %t", to, got)
		}
	}
}
