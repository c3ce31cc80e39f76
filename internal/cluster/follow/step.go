package follow

import (
	"context"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

// Step does a loop's work for one state, and logs its own errors. The host can fall behind
// during a step, so a removal that follows a slow call must check again with State.
type Step func(context.Context, state.Cluster) Next

// Next specifies when a Step runs again. The zero value waits for a change of the state.
type Next struct {
	// At is the time of the next step if the state does not change earlier.
	At time.Time
	// IgnoreChanges waits for At even if the state changes.
	IgnoreChanges bool
	// Debounce delays the step after a change, so that a series of changes shares one step.
	Debounce time.Duration
}

// Within runs the next step when the state changes, or after d at the latest.
func Within(d time.Duration) Next { return Next{At: time.Now().Add(d)} }

// After runs the next step after d, regardless of changes.
func After(d time.Duration) Next { return Next{At: time.Now().Add(d), IgnoreChanges: true} }

// Tick is like After, but shares its wakeup with other periodic work.
func Tick(interval time.Duration) Next { return After(ctxtime.UntilTick(time.Now(), interval)) }

// Every returns a Step that calls do at the end of each interval.
func Every(interval time.Duration, do func(context.Context, state.Cluster)) Step {
	started := false
	return func(ctx context.Context, c state.Cluster) Next {
		if started {
			do(ctx, c)
		}
		started = true
		return Tick(interval)
	}
}

// Watch runs step on any state until ctx is canceled.
func Watch(ctx context.Context, cluster Cluster, step Step) error {
	for {
		c, changed := cluster.Current()
		if err := step(ctx, c).wait(ctx, changed); err != nil {
			return err
		}
	}
}

// A host becomes current without a notification, usually just after it has applied an entry.
const (
	recheckAfterEntry = 50 * time.Millisecond
	recheckInterval   = time.Second
)

// WatchCurrent is like Watch, but postpones each step until the state is current.
func WatchCurrent(ctx context.Context, cluster Lagging, step Step) error {
	var seen uint64
	for {
		c, changed, current := read(cluster)
		var next Next
		switch {
		case current:
			next = step(ctx, c)
		case c.Index != seen:
			next = Within(recheckAfterEntry)
		default:
			next = Within(ctxtime.UntilTick(time.Now(), recheckInterval))
		}
		seen = c.Index
		if err := next.wait(ctx, changed); err != nil {
			return err
		}
	}
}

func (n Next) wait(ctx context.Context, changed <-chan struct{}) error {
	var due <-chan time.Time
	if !n.At.IsZero() {
		due = time.After(time.Until(n.At))
	}
	if n.IgnoreChanges {
		changed = nil
	}
	select {
	case <-ctx.Done():
	case <-due:
	case <-changed:
		if n.Debounce > 0 {
			return ctxtime.Sleep(ctx, n.Debounce)
		}
	}
	return ctx.Err()
}
