package progress

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// idleStopTime is the time in which an idle instance stops, even if it ignores the stop signal.
const idleStopTime = state.DefaultStopGrace + 5*time.Second

// awaitOldInstances waits until the idle instances that a release has replaced have stopped, because a script may
// go on to drop what they use. It names those that are still draining.
func (p *events) awaitOldInstances(ctx context.Context, r api.Release) error {
	waiting, cancel := context.WithTimeout(ctx, idleStopTime)
	defer cancel()
	var old []api.Instance
	err := p.until(waiting, func() (bool, error) {
		all, err := p.client.Instances(waiting)
		if err != nil {
			return false, err
		}
		old = slices.DeleteFunc(all.Instances, func(i api.Instance) bool { return !isReplaced(i, r) })
		return !slices.ContainsFunc(old, func(i api.Instance) bool { return !i.AfterJobs }), nil
	})
	if errors.Is(ctx.Err(), context.Canceled) {
		return ctx.Err()
	}
	if err != nil && waiting.Err() == nil {
		// The release is complete.
		fmt.Fprintf(p.Err, "warning: cannot check the old instances: %v\n", err)
	}
	var names []string
	for _, i := range old {
		names = append(names, i.Name)
	}
	if len(names) > 0 {
		fmt.Fprintf(p.Err, "old instances are still finishing their work: %s\n", strings.Join(names, ", "))
	}
	return nil
}

func isReplaced(i api.Instance, r api.Release) bool {
	return i.Phase == state.Draining && i.PlacedAt.Before(r.At) && slices.Contains(r.Services, i.Service)
}
