package instances

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// wakeTimeout is the timeout for committing a wake.
	wakeTimeout = 5 * time.Second
	// renewalsPerIdle is how often a session restarts its service's idle time within that time.
	renewalsPerIdle = 3
)

// keepAwake wakes a service, and keeps it and its project awake until release is called.
func (l Local) keepAwake(ctx context.Context, service, by string) (release func()) {
	c, _ := l.Cluster.Current()
	idle := c.IdleTime(service)
	if idle == 0 || l.Propose == nil {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	wake := func() {
		limited, done := context.WithTimeout(ctx, wakeTimeout)
		defer done()
		if err := l.Propose(limited, state.WakeService{Service: service, Why: "a command by " + by}); err != nil && ctx.Err() == nil {
			l.Log.WarnContext(ctx, "cannot keep a service awake for a session", "service", service, "err", err)
		}
	}
	wake()
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for ctxtime.Sleep(ctx, idle/renewalsPerIdle) == nil {
			wake()
		}
	})
	return func() {
		cancel()
		renewing.Wait()
	}
}

// awaitWake waits until the project of a service has woken. It does not wait for services that fail
// or exceed the start timeout, because the command may be their repair.
func (l Local) awaitWake(ctx context.Context, service string) error {
	c, changed := l.Cluster.Current()
	s, _ := c.Service(service)
	timeout := time.NewTimer(s.StartTimeout())
	defer timeout.Stop()
	for ; c.MaySleep(service); c, changed = l.Cluster.Current() {
		asleep := c.Asleep(service) || c.ProjectAsleep(s.Project)
		if !asleep && !waking(c.In(s.Project)) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout.C:
			if asleep {
				return fmt.Errorf("%s is asleep and could not be woken; run supervisord status", service)
			}
			return nil
		}
	}
	return nil
}

// waking reports whether a service of a project's view is waking and has not failed.
func waking(view state.Cluster) bool {
	for name := range view.Spec.Services {
		if view.Waking(name) && !view.WakeFailed(name) {
			return true
		}
	}
	return false
}
