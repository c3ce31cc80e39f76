package tasks

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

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

// rejectingCluster rejects every proposal, which changes its state as any commit does.
type rejectingCluster struct {
	Cluster
	proposals int
	changed   chan struct{}
}

func (c *rejectingCluster) Current() (state.Cluster, <-chan struct{}) {
	now, _ := c.Cluster.Current()
	now.Tasks = now.Tasks.Put("other", state.Task{ID: "other.1", Service: "other"})
	return now, c.changed
}

func (c *rejectingCluster) Propose(context.Context, ...state.Command) error {
	c.proposals++
	close(c.changed)
	c.changed = make(chan struct{})
	return state.ErrRefused
}

func TestRejectedOrderIsNotRepeatedUntilATaskEnds(t *testing.T) {
	f := newRestoreFixture(t)
	cluster := &rejectingCluster{Cluster: f.runner.Cluster, changed: make(chan struct{})}
	f.runner.Cluster = cluster
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	_, err := Orders{Runner: f.runner}.BeginWhenFree(ctx, exchange.TaskOrder{Kind: state.TaskBackup, Service: "db"})
	if !errors.Is(err, context.DeadlineExceeded) || cluster.proposals != 1 {
		t.Errorf("the order returned %v after %d proposals", err, cluster.proposals)
	}
}

func TestOrderDoesNotWaitForASwapOnALostHost(t *testing.T) {
	f := newRestoreFixture(t)
	from := state.RestoreOptions{From: "/backups", Trust: true}
	f.commit(state.BeginTask{Kind: state.TaskRestore, Service: "db", Host: "a", Backup: "db-1", RestoreOptions: from})
	task, _ := f.c.Tasks.Get("db")
	f.commit(state.ReportLoaded{Task: task.ID, Service: "db"}, state.LoseHost{Name: "a"})
	_, err := Orders{Runner: f.runner}.BeginTask(t.Context(), exchange.TaskOrder{Kind: state.TaskBackup, Service: "db"})
	if e, ok := errors.AsType[*exchange.Error](err); !ok || e.WaitsFor != "" || !strings.Contains(e.Message, "host a is lost") {
		t.Errorf("the order returned %#v", err)
	}
}
