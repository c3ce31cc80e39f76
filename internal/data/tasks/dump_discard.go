package tasks

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// startingRetry is the interval between attempts to reach a database that is starting.
const startingRetry = 3 * time.Second

// discardCopies removes the copies that failed restores have left in this host's databases, until ctx is
// canceled. It follows the state rather than the local notes, because a copy also reaches the standby.
func (r *Runner) discardCopies(ctx context.Context) {
	var discarded map[string]bool
	for ctx.Err() == nil {
		c, changed := r.Cluster.Current()
		var retry <-chan time.Time
		var failed bool
		discarded, failed = r.discardFailed(ctx, c, discarded)
		if failed {
			changed = nil
			retry = time.After(swapCleanupRetry)
		} else if r.isCanceling(c) {
			retry = time.After(lookInterval)
		} else if r.awaitsServer(c, discarded) {
			retry = time.After(startingRetry)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-retry:
		}
	}
}

// isCanceling reports whether this host still works on a task that has left the state.
func (r *Runner) isCanceling(c state.Cluster) bool {
	for result := range c.TaskResults.Values() {
		if result.Error != "" && r.started(result.ID) {
			return true
		}
	}
	return false
}

// awaitsServer reports whether a database that is starting on this host may have a copy.
func (r *Runner) awaitsServer(c state.Cluster, discarded map[string]bool) bool {
	for result := range c.TaskResults.Values() {
		if gone, failed := discarded[result.ID]; failed && !gone && r.startingContainer(c, restoredService(result.Task)) != "" {
			return true
		}
	}
	return false
}

// loadsCopy reports whether a task may load a copy to replace a live database.
func loadsCopy(t state.Task) bool {
	inPlace := t.To == "" || strings.HasPrefix(t.To, "service:")
	return t.Kind == state.TaskRestore && inPlace && !replays(t.Backup)
}

// discardFailed returns the set of tasks whose copies are gone. before is the previous such set.
func (r *Runner) discardFailed(ctx context.Context, c state.Cluster, before map[string]bool) (discarded map[string]bool, failed bool) {
	discarded = map[string]bool{}
	for result := range c.TaskResults.Values() {
		if result.Error == "" || !loadsCopy(result.Task) {
			continue
		}
		if before[result.ID] {
			discarded[result.ID] = true
			continue
		}
		gone, err := r.discardCopy(ctx, c, result.Task)
		discarded[result.ID] = gone
		if err != nil && ctx.Err() == nil {
			failed = true
			r.Log.WarnContext(ctx, "cannot clean up after a restore, retrying", "task", result.ID, "err", err)
		}
	}
	return discarded, failed
}

// discardCopy removes a task's copy if this host serves its database, and reports whether the copy is gone.
func (r *Runner) discardCopy(ctx context.Context, c state.Cluster, t state.Task) (bool, error) {
	service := restoredService(t)
	c = c.For(service)
	if b, recorded := c.FindBackup(t.Backup); recorded && t.From == "" {
		c = plan.RestoreView(c, b, service)
	}
	if policy := c.Spec.BackupOf(service); policy == nil || policy.SwapsStorage() {
		return true, nil
	}
	starting := r.startingContainer(c, service) != ""
	if r.started(t.ID) || (!starting && plan.ServingHost(c, service) != r.Host) {
		return false, nil
	}
	db, err := r.restoredDatabase(c, service, dump.Options{})
	if err != nil || (starting && db.Ready(ctx) != nil) {
		return false, err
	}
	var busy bool
	err = r.discardInTurn(ctx, func() error {
		if busy = r.isRestoring(service); busy {
			return nil
		}
		return db.Drop(ctx, copyName(t))
	})
	if busy || err != nil {
		return false, err
	}
	if err := os.Remove(filepath.Join(r.Notes, t.ID)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, err
	}
	return true, nil
}

// isRestoring reports whether a restore may be loading or swapping a copy of a service's database.
func (h *hostTools) isRestoring(service string) bool {
	for t := range h.current(service).Tasks.Values() {
		if loadsCopy(t) && restoredService(t) == service {
			return true
		}
	}
	return false
}

// discardEarlier drops the copies of a service's failed restores before the next load. A drop finishes or
// undoes an interrupted swap, so it must not overlap another restore.
func (h *hostTools) discardEarlier(ctx context.Context, db dump.Engine, service string) {
	for result := range h.current(service).TaskResults.Values() {
		if result.Error == "" || !loadsCopy(result.Task) || restoredService(result.Task) != service {
			continue
		}
		// The new restore continues regardless, because it may be the only way to repair the database.
		if err := h.discardInTurn(ctx, func() error { return db.Drop(ctx, copyName(result.Task)) }); err != nil && ctx.Err() == nil {
			h.Log.WarnContext(ctx, "cannot clean up after an earlier restore", "task", result.ID, "err", err)
		}
	}
}

// discardInTurn runs drop once no other copy is being discarded.
func (h *hostTools) discardInTurn(ctx context.Context, drop func() error) error {
	select {
	case h.discarding <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-h.discarding }()
	return drop()
}
