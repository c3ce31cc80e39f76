package agent

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

// swapGrace is the grace period of a stateless instance that has used up its time before a rollback's swap.
const swapGrace = time.Second

var errSwapWaits = errors.New("a rollback is waiting to swap its data")

// untilSwap returns a context that is canceled once a leaving instance has held up a rollback's swap for too
// long. The rollback may start at any time during a stop. The caller must call done.
func (a *Agent) untilSwap(ctx context.Context, id string) (limited context.Context, done func()) {
	limited, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for limited.Err() == nil {
			c, changed := a.Replica.Current()
			i, _ := c.Instances.Get(id)
			if left, isAwaited := c.TimeBeforeSwap(i); isAwaited {
				if ctxtime.Sleep(limited, left) == nil && a.holdsUpSwap(id) {
					cancel(errSwapWaits)
				}
				continue
			}
			select {
			case <-limited.Done():
			case <-changed:
			}
		}
	})
	return limited, func() { cancel(nil); watcher.Wait() }
}

func (a *Agent) holdsUpSwap(id string) bool {
	c, _ := a.Replica.Current()
	i, _ := c.Instances.Get(id)
	_, isAwaited := c.TimeBeforeSwap(i)
	return isAwaited
}

// unlessSwapWaits returns err, or nil if untilSwap has caused it.
func unlessSwapWaits(limited context.Context, err error) error {
	if errors.Is(context.Cause(limited), errSwapWaits) {
		return nil
	}
	return err
}

// stopForSwap stops a stateless instance whose writes a rollback discards.
func (a *Agent) stopForSwap(ctx context.Context, c state.Cluster, op Op) error {
	killed, err := a.stopContainer(ctx, op.Container, swapGrace)
	if err != nil || killed == "" {
		return err
	}
	return a.reportKill(ctx, c, op.Instance, "a rollback was waiting to restore the data, which discards its writes")
}
