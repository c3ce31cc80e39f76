package agent

import (
	"context"
	"sync"
	"time"
)

// suspicions triggers immediate health checks of instances that return errors
// to clients, since the next regular check may be half a minute away.
type suspicions struct {
	mu    sync.Mutex
	wakes map[string]chan struct{}
}

// of returns the channel that wakes an instance's health check until forget is
// called. The channel has a buffer of one.
func (s *suspicions) of(instance string) (wake <-chan struct{}, forget func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.wakes == nil {
		s.wakes = map[string]chan struct{}{}
	}
	mine := make(chan struct{}, 1)
	s.wakes[instance] = mine
	return mine, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		// Another check of the instance may have started.
		if s.wakes[instance] == mine {
			delete(s.wakes, instance)
		}
	}
}

// Suspect triggers an immediate health check of an instance on this host.
func (a *Agent) Suspect(instance string) {
	a.suspects.mu.Lock()
	defer a.suspects.mu.Unlock()
	select {
	case a.suspects.wakes[instance] <- struct{}{}:
	default:
	}
}

// sleepUnless sleeps for d or until it is woken. It returns the context's error
// if the context is done first.
func sleepUnless(ctx context.Context, d time.Duration, wake <-chan struct{}) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-wake:
	case <-t.C:
	}
	return nil
}
