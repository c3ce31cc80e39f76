package progress

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Loads waits until a rollback with data has loaded its copies, and returns the release that it has started.
func (w *Watch) Loads(ctx context.Context, client *api.Client, begun api.Deployed) (api.Deployed, error) {
	prepared := begun.Release.Rollback
	if prepared == nil || begun.Repeated {
		return begun, nil
	}
	ctx, cancel := cli.WithTimeout(ctx, w.Timeout)
	defer cancel()
	p := &events{Watch: w, client: client, after: begun.LastEvent, scope: scope{services: []string{}, revision: begun.Release.Revision}}
	var failure error
	err := p.until(ctx, func() (bool, error) {
		all, err := client.Releases(ctx)
		if err != nil {
			return false, err
		}
		// The newest release comes first.
		at := slices.IndexFunc(all.Releases, func(r api.Release) bool { return r.Rollback != nil && r.Rollback.ID >= prepared.ID })
		if at < 0 {
			// This host has not caught up with the rollback yet.
			return false, nil
		}
		switch now := all.Releases[at].Rollback; {
		case now.ID != prepared.ID:
			failure = errors.New("another rollback has replaced this one")
		case now.Result != 0 && at > 0:
			begun.Release = all.Releases[at-1]
		case now.Error != "":
			failure = fmt.Errorf("nothing was changed: %s", console.Printable(now.Error))
		default:
			p.printWaits(now.Progress, time.Now())
			return false, nil
		}
		return true, nil
	})
	if err != nil {
		err = w.unfinished(fmt.Sprintf("the rollback to revision %d", prepared.To), err, "supervisord status")
		return begun, WithCancelHint(err)
	}
	begun.LastEvent = p.after
	return begun, failure
}

// WithCancelHint adds the command that cancels a rollback with data to the error of a wait that has ended early.
func WithCancelHint(err error) error {
	return fmt.Errorf("%w, and supervisord cancel cancels it until it swaps the data", err)
}
