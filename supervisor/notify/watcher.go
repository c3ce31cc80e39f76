package notify

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/supervisord/supervisord/supervisor/problems"
	"github.com/supervisord/supervisord/supervisor/state"
	"github.com/supervisord/supervisord/supervisor/tick"
)

// Log commits on this host or not at all: what another leader has seen is not for
// this one to commit.
type Log interface {
	Propose(ctx context.Context, cmds ...state.Command) error
}

// Watcher raises problems and clears them while this host leads. It has a loop of its
// own, so that it notices when the planning is stuck.
type Watcher struct {
	// Look is everything that problems are found in.
	Look func() problems.View
	Log  Log
	// Logger gets what cannot be committed.
	Logger *slog.Logger
}

// watchEvery is the time between two looks.
const watchEvery = time.Second

// Lead watches until the context, which ends with the leadership, does.
func (w Watcher) Lead(ctx context.Context) error {
	var watch problems.Watch
	failing := false
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.Next(watchEvery):
		}
		v := w.Look()
		if v.Cluster.ID == "" {
			continue
		}
		found := watch.Look(v)
		var cmds []state.Command
		for _, a := range found.Raised {
			cmds = append(cmds, state.RaiseAlert{Alert: a})
		}
		for _, a := range found.Cleared {
			cmds = append(cmds, state.ClearAlert{Key: a.Key, Subject: a.Subject})
		}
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
