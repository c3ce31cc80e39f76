package notify

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// Log is the local Raft log. It never forwards proposals, because a new leader
// must not commit an earlier leader's observations.
type Log interface {
	Propose(ctx context.Context, cmds ...state.Command) error
}

// Watcher raises and clears alerts while this host is the leader. It runs its
// own loop, so that it can detect stalled planning.
type Watcher struct {
	// Look returns the input for problem detection.
	Look func() problems.View
	Log  Log
	// Logger receives commit failures.
	Logger *slog.Logger
}

// watchEvery is the interval between checks.
const watchEvery = time.Second

// Lead watches until ctx is canceled, which happens when leadership is lost.
func (w Watcher) Lead(ctx context.Context) error {
	var watch problems.Watch
	failing := false
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-ctxtime.NextTick(watchEvery):
		}
		v := w.Look()
		if v.Cluster.ID == "" {
			continue
		}
		cmds := watch.Look(v).Commands()
		if len(cmds) == 0 {
			continue
		}
		err := w.Log.Propose(ctx, cmds...)
		if _, refused := errors.AsType[state.Refusals](err); refused {
			err = nil
		}
		if err != nil && !failing && ctx.Err() == nil {
			w.Logger.WarnContext(ctx, "cannot record problems, retrying", "err", err)
		}
		failing = err != nil
	}
}
