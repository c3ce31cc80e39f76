package tasks

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/state"
)

func TestNoBackupIsTakenBeforeAnActiveRevision(t *testing.T) {
	f := newRestoreFixture(t)
	active := f.c.Spec.Revision
	_, err := Orders{Runner: f.runner}.BeginTask(t.Context(), exchange.TaskOrder{Kind: state.TaskBackup, Service: "db", Before: active})
	if err == nil || !strings.Contains(err.Error(), "already active") {
		t.Fatalf("the order returned %v", err)
	}

	// The revision is committed before the host starts the backup.
	f.commit(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a", Before: active + 1})
	next := f.c.Spec
	next.Hash = "next"
	f.commit(state.SetSpec{Spec: next, Base: active})
	task, _ := f.c.Tasks.Get("db")
	if cmd := f.finish(&work{task: task, progress: &backup.Progress{}}); cmd.Record != nil || !strings.Contains(cmd.Error, "became active") {
		t.Errorf("the result is %+v", cmd)
	}
}
