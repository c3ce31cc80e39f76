package tasks

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/data/pitr"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Peers calls other hosts by address.
type Peers interface {
	Tasks(ctx context.Context, address string) ([]exchange.TaskProgress, error)
	// Data fetches a service's data from a host for a move task and writes it
	// to to.
	Data(ctx context.Context, address string, o exchange.DataOrder, to io.Writer) error
	// BackupFile fetches a file of a backup from the host that has it, for a restore.
	BackupFile(ctx context.Context, address string, o exchange.BackupFileOrder, to io.Writer) error
}

// Orders handles operators' requests for tasks.
type Orders struct {
	// Runner is this host's task runner.
	Runner *Runner
	// Peers is nil in a single-host cluster.
	Peers Peers
}

// BeginTask assigns an operator's task to a host. If the request is rejected,
// an *exchange.Error gives the reason. If the requested restore is already running or has just
// finished, it returns that task.
func (b Orders) BeginTask(ctx context.Context, o exchange.TaskOrder) (state.Task, error) {
	if o.IsForSet() {
		return b.beginSet(ctx, o)
	}
	c, _ := b.Runner.Cluster.Current()
	if t, repeated := b.repeatedRestore(c, o); repeated {
		return t, nil
	}
	if options, ok := pitr.Unrecorded(c, o.Backup); ok && o.Kind == state.TaskRestore && o.RestoreOptions == (state.RestoreOptions{}) {
		o.RestoreOptions = options
	}
	cmd, err := b.commandFor(c, o)
	if err != nil {
		return state.Task{}, err
	}
	before := c.Index
	// An operator never waits for a scheduled restore test.
	cmds := []state.Command{state.PostponeRestoreTest{Service: cmd.Service}, cmd}
	if err = b.Runner.Cluster.Propose(ctx, cmds...); errors.Is(err, state.ErrRefused) {
		// Another operation may have started since the check.
		c, _ = b.Runner.Cluster.Current()
		if t, repeated := b.repeatedRestore(c, o); repeated {
			return t, nil
		}
		err = cmp.Or(b.checkTurn(c, o, cmd.Service, cmd.Host), err)
	}
	if err != nil {
		return state.Task{}, err
	}
	return b.awaitBegun(ctx, cmd, before)
}

// commandFor returns the command that starts an order's task, or the reason why it cannot start now.
func (b Orders) commandFor(c state.Cluster, o exchange.TaskOrder) (cmd state.BeginTask, err error) {
	service, host, err := plan.TaskHost(c, plan.TaskOrder{
		Kind: o.Kind, Service: o.Service, Backup: o.Backup, To: o.To, From: o.From, Empty: o.Empty, Join: o.Join,
		Repairs: o.Only == "" && loadsCopy(state.Task{Kind: o.Kind, Backup: o.Backup, To: o.To}),
	})
	if err = orderError(err); errors.Is(err, exchange.ErrRefused) {
		// The server may be down because of another operation.
		source, _ := c.FindBackup(o.Backup)
		err = cmp.Or(b.checkTurn(c, o, cmp.Or(source.Service, o.Service), ""), err)
	}
	if err != nil {
		return cmd, err
	}
	if o.Kind == state.TaskRestoreTest {
		host = b.Runner.roomyTestHost(c, o.Backup, host)
	}
	if active := c.For(service).Spec.Revision; o.Before != 0 && o.Before <= active {
		return cmd, conflict("revision %d is already active", active)
	}
	cmd = state.BeginTask{Kind: o.Kind, Service: service, Host: host, Backup: o.Backup, To: o.To, RestoreOptions: o.RestoreOptions, By: o.By, Before: o.Before}
	cmd.Once = o.Kind == state.TaskRestore && !o.Again
	if o.Kind.Relocates() {
		// The destination is already the task's host.
		cmd.To = ""
	}
	if o.Kind == state.TaskRecover && o.Backup == "" && !o.Empty {
		cmd.Backup, cmd.Backups = newestFirst(c, service, host)
	}
	cmd.AfterMigration = b.orderedTask(c, o, service, host).AfterMigration
	return cmd, b.checkTurn(c, o, service, host)
}

// repeatedRestore returns the task that an order to restore repeats.
func (b Orders) repeatedRestore(c state.Cluster, o exchange.TaskOrder) (state.Task, bool) {
	if t, isRunning := runningRestore(c, o); isRunning || o.Again {
		return t, isRunning
	}
	source, _ := c.FindBackup(o.Backup)
	point, _ := state.ParsePoint(o.Backup)
	t := state.Task{Kind: o.Kind, Service: cmp.Or(o.Service, source.Service, point.Service), Backup: o.Backup, To: o.To, RestoreOptions: o.RestoreOptions}
	done, isRepeated := c.AlreadyRestored(t, b.Runner.Cluster.Now())
	return done.Task, isRepeated
}

// orderedTask returns the task of an order, as far as its operations depend on it.
func (b Orders) orderedTask(c state.Cluster, o exchange.TaskOrder, service, host string) state.Task {
	t := state.Task{Kind: o.Kind, Service: service, Host: host, Backup: o.Backup, To: o.To, By: o.By, Before: o.Before}
	t.AfterMigration = o.AfterMigration && (o.Kind == state.TaskBackup || o.Kind == state.TaskRestore)
	// If the task cannot wait for the migration, the request does.
	waits, err := c.AwaitsMigration(t, b.Runner.Cluster.Now())
	t.AfterMigration = waits && err == nil
	return t
}

// runningRestore returns the task that is already carrying out an order to restore. If the order waited for
// its turn instead, it would discard the writes that follow the first restore.
func runningRestore(c state.Cluster, o exchange.TaskOrder) (state.Task, bool) {
	for t := range c.Tasks.Values() {
		restores := o.Kind == state.TaskRestore && t.Kind == state.TaskRestore
		sameData := t.Backup == o.Backup && t.Only == o.Only && t.To == o.To
		// The daemon may have added a location and a key to the first order.
		sameSource := o.From == "" || (t.From == o.From && (o.Service == "" || t.Service == o.Service))
		sameKey := o.SignedBy == "" || t.SignedBy == o.SignedBy
		if restores && sameData && sameSource && sameKey {
			// checkTurn rejects the order if the task may never end.
			_, live := c.LiveHost(t.Host)
			return t, live
		}
	}
	return state.Task{}, false
}

// checkTurn returns an error if an order must wait for another operation.
func (b Orders) checkTurn(c state.Cluster, o exchange.TaskOrder, service, host string) error {
	if running, _ := c.Tasks.Get(service); running.IsScheduledRestoreTest() {
		// The order postpones the test.
		c.Tasks = c.Tasks.Delete(service)
	}
	blocker, blocked := c.BlockerOf(b.Runner.Cluster.Now(), c.TaskOperations(b.orderedTask(c, o, service, host))...)
	if !blocked {
		return nil
	}
	if h, _ := c.Hosts.Get(blocker.Task.Host); h.IsLost() && blocker.Task.Irrevocable() {
		// The host may never return, so the order fails instead of waiting.
		return &exchange.Error{
			Status: http.StatusConflict, Message: blocker.InProgress() + ", and its host " + h.Name + " is lost",
			Hint: "if the host will not return, power it off and follow host_lost in the runbooks",
		}
	}
	return exchange.Busy(blocker)
}

// awaitBegun waits for a committed task, which this host may apply slightly later than the leader.
func (b Orders) awaitBegun(ctx context.Context, cmd state.BeginTask, before uint64) (state.Task, error) {
	late := time.NewTimer(seenWithin)
	defer late.Stop()
	for {
		c, changed := b.Runner.Cluster.Current()
		if t, ok := begun(c, cmd, before); ok {
			return t, nil
		}
		select {
		case <-ctx.Done():
			return state.Task{}, ctx.Err()
		case <-late.C:
			return state.Task{}, &exchange.Error{Status: http.StatusServiceUnavailable, Message: "the task is committed but has not replicated to this host yet", Hint: "run supervisord backup list to see it"}
		case <-changed:
		}
	}
}

// seenWithin is the timeout for this host to apply a command that it has
// committed.
const seenWithin = 5 * time.Second

// begun returns the task that cmd started after Raft log index before. The task
// may already have finished.
func begun(c state.Cluster, cmd state.BeginTask, before uint64) (state.Task, bool) {
	if t, ok := c.Tasks.Get(cmd.Service); ok && t.Kind == cmd.Kind && t.Index() > before {
		return t, true
	}
	for r := range c.TaskResults.Values() {
		if r.Service == cmd.Service && r.Kind == cmd.Kind && r.Index() > before {
			return r.Task, true
		}
	}
	return state.Task{}, false
}

func conflict(format string, args ...any) error {
	return &exchange.Error{Status: http.StatusConflict, Message: fmt.Sprintf(format, args...)}
}

// orderError converts a plan.Refusal to an API error with the matching HTTP
// status.
func orderError(err error) error {
	var r *plan.Refusal
	if !errors.As(err, &r) {
		return err
	}
	status := http.StatusConflict
	switch r.Reason {
	case plan.RefusalUnknown:
		status = http.StatusNotFound
	case plan.RefusalInvalid:
		status = http.StatusBadRequest
	}
	return &exchange.Error{Status: status, Message: r.Message, Hint: r.Hint}
}

// progressTimeout is the timeout for querying another host's progress.
const progressTimeout = time.Second

// TaskProgress returns the progress of a host's tasks, or nil if the host does
// not respond.
func (b Orders) TaskProgress(ctx context.Context, host string) []exchange.TaskProgress {
	if host == b.Runner.Host {
		return b.Runner.Progress()
	}
	c, _ := b.Runner.Cluster.Current()
	h, ok := c.Hosts.Get(host)
	if !ok || h.Peer == "" || b.Peers == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, progressTimeout)
	defer cancel()
	theirs, err := b.Peers.Tasks(ctx, h.Peer)
	if err != nil {
		b.Runner.Log.DebugContext(ctx, "cannot get a host's progress", "host", host, "err", err)
		return nil
	}
	return theirs
}

// BackUpBefore takes the backups that are required before a new revision is
// applied. It fails if any of them fails.
func (b Orders) BackUpBefore(ctx context.Context, c state.Cluster, by string) error {
	_, err := b.TakeBackups(ctx, c, by)
	return err
}

// TakeBackups is BackUpBefore, and maps each service to the ID of its backup. It leaves a stopped
// database to the release, which backs it up once it has started.
func (b Orders) TakeBackups(ctx context.Context, c state.Cluster, by string) (map[string]string, error) {
	ids := map[string]string{}
	type run struct{ service, task string }
	var runs []run
	for _, name := range c.Spec.BackedUp() {
		scale, _ := c.Scales.Get(name)
		postponed := scale.Stopped() && plan.ServingHost(c, name) == "" && c.Supports(stateformat.SafeDefaults)
		if !c.Spec.BackupOf(name).BeforeDeploy || postponed {
			continue
		}
		t, err := b.BeginWhenFree(ctx, exchange.TaskOrder{Kind: state.TaskBackup, Service: name, By: by, Before: c.Spec.Revision + 1})
		if err != nil {
			return nil, notBackedUp(name, err.Error())
		}
		runs = append(runs, run{name, t.ID})
	}
	for _, r := range runs {
		result, err := b.awaitTask(ctx, r.service, r.task)
		if err != nil {
			return nil, err
		}
		if result.Error != "" {
			return nil, notBackedUp(r.service, result.Error)
		}
		ids[r.service] = result.Backup
	}
	return ids, nil
}

func notBackedUp(service, why string) error {
	return &exchange.Error{
		Status: http.StatusConflict, Message: fmt.Sprintf("the backup of %s before the deploy failed, so nothing was changed: %s", service, why),
		Hint: "x-backup.before_deploy requires this backup; pass --no-backup to deploy without it",
	}
}

// BeginWhenFree is like BeginTask, but first waits for the operations that the task
// must not overlap.
func (b Orders) BeginWhenFree(ctx context.Context, o exchange.TaskOrder) (state.Task, error) {
	// A rejected order changes the state too, so the order is repeated only after a task has ended.
	var obstacles []string
	for {
		c, changed := b.Runner.Cluster.Current()
		ids := taskIDs(c)
		ended := obstacles == nil || slices.ContainsFunc(obstacles, func(id string) bool { return !slices.Contains(ids, id) })
		if ended {
			t, err := b.BeginTask(ctx, o)
			now, _ := b.Runner.Cluster.Current()
			obstacles = append(ids, taskIDs(now)...)
			if exchange.IsBusy(err) {
				// Such an order is not proposed again until it can start.
				obstacles = nil
			} else if !errors.Is(err, state.ErrRefused) || obstacles == nil {
				return t, err
			}
		}
		select {
		case <-ctx.Done():
			return state.Task{}, ctx.Err()
		case <-changed:
		}
	}
}

func taskIDs(c state.Cluster) (ids []string) {
	for t := range c.Tasks.Values() {
		ids = append(ids, t.ID)
	}
	return ids
}

func (b Orders) awaitTask(ctx context.Context, service, id string) (state.TaskResult, error) {
	for {
		c, changed := b.Runner.Cluster.Current()
		if r, ok := c.TaskResultOf(id); ok {
			return r, nil
		}
		if t, _ := c.Tasks.Get(service); t.ID != id && c.Time.Sub(t.Began) > time.Minute {
			return state.TaskResult{}, conflict("the result of task %s is no longer available", id)
		}
		select {
		case <-ctx.Done():
			return state.TaskResult{}, ctx.Err()
		case <-changed:
		}
	}
}
