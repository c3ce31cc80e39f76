package deploy

import (
	"context"
	"fmt"
	"net/http"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

func paused(c state.Cluster) bool { return c.Rollout.Paused || c.Rollout.Stalled }

// resume continues the paused release, which an operator has deployed again.
func (r *Releases) resume(ctx context.Context, c state.Cluster, d exchange.Deploy) error {
	if err := r.renew(ctx, c); err != nil {
		return err
	}
	cmds := append(r.rebuild(d), state.ResumeRollout{Revision: c.Rollout.Revision, By: r.author(d), AcceptErrors: d.AcceptErrors})
	if d.NoBackup {
		for _, name := range c.Rollout.Backups {
			cmds = append(cmds, state.SkipReleaseBackup{Revision: c.Rollout.Revision, Service: name, Why: r.author(d) + " passed --no-backup"})
		}
	}
	if err := try(c, cmds...); err != nil {
		return err
	}
	return r.propose(ctx, cmds...)
}

// unrestored returns the error for a deploy that must neither repeat nor cancel the restores of the open rollback.
func unrestored(c state.Cluster) error {
	next := c.Rollout.Restores[0]
	rollback, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Revision))
	return &exchange.Error{
		Status:  http.StatusConflict,
		Message: fmt.Sprintf("revision %d is a rollback that has not restored %s from %s", c.Rollout.Revision, next.Service, next.Backup),
		Hint: fmt.Sprintf("supervisord deploy --resume restores it and discards all later writes; supervisord rollback %d keeps the current data",
			rollback.Back),
	}
}
