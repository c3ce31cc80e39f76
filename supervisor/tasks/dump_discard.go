package tasks

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/supervisor/plan"
	"github.com/supervisord/supervisord/supervisor/state"
)

// discardCopies removes the copies that failed restores have left in this host's databases, until ctx is
// canceled. It follows the state rather than the local notes, because a copy also reaches the standby.
func (r *Runner) discardCopies(ctx context.Context) {
	var discarded map[string]bool
	for ctx.Err() == nil {
		settled := r.Cluster.Settled()
		c, changed := r.Cluster.Current()
		var retry <-chan time.Time
		var failed bool
		if settled {
			discarded, failed = r.discardFailed(ctx, c, discarded)
		}
		if failed {
			changed = nil
			retry = time.After(swapCleanupRetry)
		} else if !settled || r.isCanceling(c) {
			retry = time.After(lookInterval)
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

// discardFailed returns the set of tasks whose copies are gone. before is the previous such set.
func (r *Runner) discardFailed(ctx context.Context, c state.Cluster, before map[string]bool) (discarded map[string]bool, failed bool) {
	discarded = map[string]bool{}
	for result := range c.TaskResults.Values() {
		inPlace := result.To == "" || strings.HasPrefix(result.To, "service:")
		if result.Kind != state.TaskRestore || result.Error == "" || !inPlace {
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
	if policy := c.Spec.BackupOf(service); policy == nil || policy.SwapsStorage() || replays(t.Backup) {
		return true, nil
	}
	if r.started(t.ID) || plan.ServingHost(c, service) != r.Host {
		return false, nil
	}
	db, err := r.liveDatabase(c, service, dump.Options{})
	if err == nil {
		err = db.Drop(ctx, copyName(t))
	}
	if err != nil {
		return false, err
	}
	if err := os.Remove(filepath.Join(r.Notes, t.ID)); err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, err
	}
	return true, nil
}
