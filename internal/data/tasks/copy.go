package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
	"github.com/supervisord/supervisord/internal/state"
)

// WithCopy restores the backup of a rehearsal into a scratch container, as a restore test does, and calls use
// with the container's ID. It cancels use at the disk's reserve, and finally removes all containers of the task.
func (r *Runner) WithCopy(
	ctx context.Context, task string, o rehearsal.Order, p *backup.Progress, use func(ctx context.Context, id string) error,
) error {
	// The sweep after the daemon's start would remove the copy.
	for !r.swept.Load() {
		if err := ctxtime.Sleep(ctx, readyEach); err != nil {
			return err
		}
	}
	defer r.frugal.begin()()
	w := &work{task: state.Task{ID: task + ".copy", Kind: state.TaskRestoreTest, Service: o.Database.Name, Backup: o.Backup.ID}, progress: p}
	p.Enter("start")
	all, _, _, err := r.archives(ctx, r.current(w.task.Service), w)
	if err != nil {
		return err
	}
	defer r.discard(ctx, task)
	id, err := r.Containers.StartScratch(ctx, Scratch{Task: task, Name: task, Spec: o.Database.Container, Names: o.Names})
	if err != nil {
		return err
	}
	db, err := r.database(o.Database, id, dump.Options{Fresh: true, Copy: true})
	if err != nil {
		return err
	}
	if err = r.awaitScratch(ctx, db, id); err == nil {
		_, err = dumpKind{r.hostTools}.replace(ctx, db, all, w)
	}
	if err != nil && !gone(err) && (isServerError(err) || isBackupFault(err)) {
		return rehearsal.NotRestoredError{Err: fmt.Errorf("restore %s: %w", o.Backup.ID, err)}
	} else if err != nil {
		return fmt.Errorf("restore %s: %w", o.Backup.ID, err)
	}
	err = diskspace.WithinLag(ctx, r.disksOf(ctx, nil), 0, stopLag, func(ctx context.Context) error { return use(ctx, id) })
	if _, full := errors.AsType[*diskspace.Error](err); err != nil && !full && ctx.Err() == nil && db.Ready(ctx) != nil {
		return fmt.Errorf("the temporary database stopped%s: %w", r.scratchLog(ctx, id), err)
	}
	return err
}

// discard removes the containers of a rehearsal, or leaves them to discardLeftovers.
func (r *Runner) discard(ctx context.Context, task string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	if !r.removeScratches(ctx, task) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.leftovers = append(r.leftovers, task)
	}
}

// discardLeftovers retries the removals that have failed, for example while Docker was down.
func (r *Runner) discardLeftovers(ctx context.Context) {
	r.mu.Lock()
	tasks := slices.Clone(r.leftovers)
	r.mu.Unlock()
	for _, task := range tasks {
		if r.removeScratches(ctx, task) {
			r.mu.Lock()
			r.leftovers = slices.DeleteFunc(r.leftovers, func(t string) bool { return t == task })
			r.mu.Unlock()
		}
	}
}
