package forecast

import (
	"context"
	"sync"
	"time"
)

// updateInterval is the interval between updates of an estimate.
const updateInterval = 5 * time.Minute

// estimate holds the latest result of a periodic estimate. It is zero while
// this host is not the leader.
type estimate[T any] struct {
	mu    sync.Mutex
	found T
}

func (e *estimate[T]) get() T {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.found
}

func (e *estimate[T]) set(found T) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.found = found
}

// follow updates the estimate periodically until ctx is canceled.
func (e *estimate[T]) follow(ctx context.Context, every time.Duration, look func() T) error {
	var none T
	defer e.set(none)
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		e.set(look())
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
}
