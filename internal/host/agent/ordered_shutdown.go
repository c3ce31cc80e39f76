package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/host/hooks"
	"github.com/supervisord/supervisord/internal/state"
)

// ShutdownLimit is how long Shutdown.Run may delay the shutdown of a host.
const ShutdownLimit = 2 * time.Minute

// Shutdown stops containers on a host that is shutting down. Docker would signal all of them at the same
// time, and would run no hooks.
type Shutdown struct {
	Engine  Lifecycle
	RunHook hooks.Exec
	stops   []*stop
}

type stop struct {
	instance  state.Instance
	container Container
	service   state.Service
	// after lists the stops that come first.
	after []*stop
	done  chan struct{}
}

// Plan selects the containers that have pre_stop hooks or must stop before another one, and reports whether
// there are any. The others are left to Docker, and so are adopted containers, whose restart policy may matter again.
func (s *Shutdown) Plan(c state.Cluster, containers []Container) bool {
	var all []*stop
	for _, k := range containers {
		if i, ok := c.Instances.Get(k.Instance); ok && k.Running && !k.Adopted {
			all = append(all, &stop{instance: i, container: k, service: state.DependencyDefinitionOf(c, i), done: make(chan struct{})})
		}
	}
	for _, first := range all {
		needed := state.AwaitsPreStop(first.service, first.instance)
		for _, next := range all {
			ordered := next.instance.Owner == first.instance.ID || state.DependsOn(c, first.instance, next.instance.Service)
			// Instances of different revisions can depend on each other.
			if ordered && !first.follows(next, map[*stop]bool{}) {
				next.after = append(next.after, first)
				needed = true
			}
		}
		if needed {
			s.stops = append(s.stops, first)
		}
	}
	return len(s.stops) > 0
}

// follows reports whether a stop waits for another, directly or not.
func (s *stop) follows(other *stop, seen map[*stop]bool) bool {
	if seen[s] {
		return false
	}
	seen[s] = true
	return s == other || slices.ContainsFunc(s.after, func(before *stop) bool { return before.follows(other, seen) })
}

// Run stops the planned containers, dependents first. The agent must have stopped, or it would replace them.
func (s *Shutdown) Run(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, ShutdownLimit)
	defer cancel()
	errs := make([]error, len(s.stops))
	var running sync.WaitGroup
	for n, next := range s.stops {
		running.Go(func() {
			defer close(next.done)
			for _, before := range next.after {
				<-before.done
			}
			if err := s.stop(ctx, next); err != nil {
				errs[n] = fmt.Errorf("%s: %w", next.instance.Name, err)
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

func (s *Shutdown) stop(ctx context.Context, k *stop) (err error) {
	if err := ctx.Err(); err != nil {
		return err
	}
	if state.AwaitsPreStop(k.service, k.instance) {
		if k.container.Paused {
			err = s.Engine.Unpause(ctx, k.container.ID)
		}
		if err == nil {
			err = s.RunHook.PreStop(k.service, k.container.ID).Run(ctx)
		}
	}
	return errors.Join(err, s.Engine.Stop(ctx, k.container.ID, k.service.GracePeriod()))
}
