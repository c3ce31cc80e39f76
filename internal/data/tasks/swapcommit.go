package tasks

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// This file obtains the cluster's consent before a restore replaces live data.

// retryDelay is the pause before repeating a report whose outcome is unknown.
const retryDelay = 2 * time.Second

// AwaitSwapCommit reports that a task's copy is loaded, and waits until its swap is committed. It waits through
// a partition. If some hosts cannot record the commit, it returns immediately.
func AwaitSwapCommit(ctx context.Context, cluster follow.Writable, t state.Task) error {
	loaded := state.ReportLoaded{Task: t.ID, Service: t.Service, InServer: t.InServer && len(t.Set) > 0}
	for {
		c, changed := cluster.Current()
		now, _ := c.Tasks.Get(t.Service)
		switch {
		case now.ID != t.ID:
			return fmt.Errorf("task %s was canceled", t.ID)
		case now.Irrevocable():
			return nil
		case now.Loaded.IsZero():
			// After any other error, the outcome shows in the state.
			if err := cluster.Propose(ctx, loaded); errors.Is(err, state.ErrRefused) {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-time.After(retryDelay):
		}
	}
}
