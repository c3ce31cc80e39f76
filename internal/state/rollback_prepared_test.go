package state_test

import (
	"flag"
	"path/filepath"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

var writeRollbackLog = flag.Bool("write-rollback-log", false, "write testdata/v18-rollback, which must never change again")

// commitPreparedRollback cancels a rollback with data, and takes a second one as far as its swap.
func commitPreparedRollback(commit func(...state.Command), c *state.Cluster) {
	spec := func(hash string) state.Spec {
		db := state.Service{Name: "db", Hash: "1", Replicas: 1, Backup: &state.Backup{Engine: "postgres", To: []string{"/backups"}}}
		return state.Spec{Hash: hash, Project: "acme", Services: map[string]state.Service{"db": db, "web": {Name: "web", Hash: hash, Replicas: 1}}}
	}
	host := state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 18}
	commit(state.CreateCluster{ID: "c1"}, host, state.SetSpec{Spec: spec("1"), By: "root"}, state.FinishRollout{Revision: 1})
	commit(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a"})
	task, _ := c.Tasks.Get("db")
	commit(state.FinishTask{ID: task.ID, Service: "db", Record: &state.BackupRecord{Engine: "postgres", Copies: []string{"/backups"}}})
	commit(state.SetSpec{Spec: spec("2"), By: "root", Base: 1}, state.FinishRollout{Revision: 2})

	prepare := state.PrepareRollback{
		Command: state.RollBack{Revision: 2, To: 1, Data: &state.RollbackData{Backups: []string{task.Backup}}},
		Loads:   []state.Restore{{Service: "db", Backup: task.Backup}},
	}
	commit(prepare)
	commit(state.CancelRollback{ID: c.RollbackFrom(2).ID, Why: "db is down"})
	commit(prepare, state.BeginTask{Kind: state.TaskRestore, Service: "db", Host: "a", Backup: task.Backup, ForRollback: true})
	task, _ = c.Tasks.Get("db")
	commit(state.ReportLoaded{Task: task.ID, Service: "db"})
	commit(prepare.Command, state.CommitSwap{Task: task.ID, Service: "db"})
}

func TestRollbackSwapsOnlyAfterTheRevisionHasChanged(t *testing.T) {
	if *writeRollbackLog {
		keepOldLog(t, filepath.Join("testdata", "v18-rollback"), commitPreparedRollback)
	}
	l := &log{Cluster: state.New(), now: epoch}
	commitPreparedRollback(func(cmds ...state.Command) {
		l.must(t, cmds...)
		task, _ := l.Tasks.Get("db")
		swap := state.CommitSwap{Task: task.ID, Service: "db"}
		switch {
		case task.Kind != state.TaskRestore:
			l.refused(t, "canceled", swap)
		case task.Loaded.IsZero():
			l.refused(t, "has not loaded", swap)
		case l.Spec.Revision == 2:
			l.refused(t, "no rollback is waiting", swap)
		}
	}, &l.Cluster)
	if task, _ := l.Tasks.Get("db"); !task.Committed || l.RollbackFrom(2).Result != 3 {
		t.Errorf("the task is %+v, and the rollback %+v", task, l.RollbackFrom(2))
	}
}
