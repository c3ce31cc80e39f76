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

	// A host that lags behind orders the backup anyway.
	f.commit(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a", Before: active})
	task, _ := f.c.Tasks.Get("db")
	if cmd := f.finish(&work{task: task, progress: &backup.Progress{}}); cmd.Record != nil || !strings.Contains(cmd.Error, "became active") {
		t.Errorf("the result is %+v", cmd)
	}
}
