package tasks

import (
	"context"
	"errors"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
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

func TestRepeatedRestoreFollowsTheRunningTask(t *testing.T) {
	type order = exchange.TaskOrder
	location := state.RestoreOptions{From: "/backups/c/db", Trust: true}
	for name, tc := range map[string]struct {
		// first and second edit an order to restore the live data. first applies to both orders.
		first, second func(*order)
		follows       bool
	}{
		"the same order":      {follows: true},
		"another operator":    {second: func(o *order) { o.By = "alice" }, follows: true},
		"into a new database": {first: func(o *order) { o.To = "database:copy" }, follows: true},
		"into a side project": {first: func(o *order) { o.To = "service:staging.db" }, follows: true},
		"by location":         {first: func(o *order) { o.Service, o.RestoreOptions = "db", location }, follows: true},
		"a point in time":     {first: func(o *order) { o.Backup, o.RestoreOptions = state.Point{Service: "db"}.ID(), location }, follows: true},
		"another destination": {second: func(o *order) { o.To = "database:copy" }},
		"only one database":   {second: func(o *order) { o.Only = "shop" }},
		"another backup":      {first: func(o *order) { o.Service, o.RestoreOptions = "db", location }, second: func(o *order) { o.Backup = "db-2" }},
		"another location":    {second: func(o *order) { o.Service, o.RestoreOptions = "db", location }},
		"a required key":      {second: func(o *order) { o.SignedBy = "key" }},
		"a restore test":      {second: func(o *order) { o.Kind = state.TaskRestoreTest }},
	} {
		t.Run(name, func(t *testing.T) {
			f := newRestoreFixture(t)
			f.deploySide("staging", nil, state.ProjectOptions{})
			o := order{Kind: state.TaskRestore, Backup: f.backup}
			if tc.first != nil {
				tc.first(&o)
			}
			running := f.order(o).task
			if tc.second != nil {
				tc.second(&o)
			}
			got, err := Orders{Runner: f.runner}.BeginTask(t.Context(), o)
			if tc.follows && (err != nil || got.ID != running.ID) {
				t.Errorf("the order returned task %q and %v, want task %s", got.ID, err, running.ID)
			}
			if !tc.follows && !exchange.IsBusy(err) {
				t.Errorf("the order returned task %q and %v, want it to wait", got.ID, err)
			}
		})
	}
}

// racedCluster commits every proposal twice, as if another host had been faster with the same order.
type racedCluster struct{ Cluster }

func (c racedCluster) Propose(ctx context.Context, cmds ...state.Command) error {
	return errors.Join(c.Cluster.Propose(ctx, cmds...), c.Cluster.Propose(ctx, cmds...))
}

func TestSimultaneousRestoresShareATask(t *testing.T) {
	f := newRestoreFixture(t)
	f.runner.Cluster = racedCluster{f.runner.Cluster}
	got := f.order(exchange.TaskOrder{Kind: state.TaskRestore, Backup: f.backup}).task
	if running, _ := f.c.Tasks.Get("db"); got.ID != running.ID {
		t.Errorf("the order returned task %q, want %q", got.ID, running.ID)
	}
}

func TestRepeatedRestoreDoesNotFollowASwapOnALostHost(t *testing.T) {
	f := newRestoreFixture(t)
	o := exchange.TaskOrder{Kind: state.TaskRestore, Backup: f.backup}
	f.commit(state.ReportLoaded{Task: f.order(o).task.ID, Service: "db"}, state.LoseHost{Name: "a"})
	if _, err := (Orders{Runner: f.runner}).BeginTask(t.Context(), o); err == nil || !strings.Contains(err.Error(), "host a is lost") {
		t.Errorf("the order returned %v", err)
	}
}

func TestBackupIsAcceptedDuringAMigration(t *testing.T) {
	f := newRestoreFixture(t)
	next := f.c.Spec
	next.Hash, next.Services = "next", maps.Clone(next.Services)
	next.Services["migrate"] = state.Service{
		Name: "migrate", Hash: "1", Replicas: 1, Job: &state.Job{Attempts: 1}, DependsOn: []state.Dependency{{Service: "db"}},
	}
	f.commit(state.SetSpec{Spec: next, Base: f.c.Spec.Revision, By: "root", BackedUp: true})
	f.commit(state.Place{Service: "migrate", Slot: 1, Host: "a", Revision: "1"})
	migration := state.InstanceID("migrate", 1, f.c.Index)
	f.commit(state.Observe{ID: migration, Phase: state.Ready, Container: "k"})

	order := exchange.TaskOrder{Kind: state.TaskBackup, Service: "db"}
	if _, err := (Orders{Runner: f.runner}).BeginTask(t.Context(), order); err == nil {
		t.Fatal("an order that must not wait is accepted")
	}
	order.AfterMigration = true
	w := f.order(order)
	if waits, err := f.c.AwaitsMigration(w.task, time.Now()); !waits || err != nil {
		t.Fatalf("the task waits: %t, %v", waits, err)
	}
	f.commit(state.Complete{ID: migration})
	if _, err := f.runner.awaitMigration(t.Context(), w.task); err != nil {
		t.Error(err)
	}
}
