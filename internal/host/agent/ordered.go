package agent

import (
	"context"
	"log/slog"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// This file defines what must happen before a container starts or stops.

// OrderedNetwork connects containers to services on other hosts.
type OrderedNetwork interface {
	Await(ctx context.Context, service string) error
	Leave(ctx context.Context, container string) error
}

// OrderedNames runs the load balancers of service names.
type OrderedNames interface {
	Await(ctx context.Context, service string, networks []state.Attachment) (balanced bool, err error)
	Update(ctx context.Context)
}

// OrderedStandbys operates PostgreSQL primaries and standbys.
type OrderedStandbys interface {
	BeforeStop(ctx context.Context, container string)
}

// OrderedEngine prepares the other components before it starts or stops a container. Network, Names and
// Standbys may be nil.
type OrderedEngine struct {
	Engine
	Network  OrderedNetwork
	Names    OrderedNames
	Standbys OrderedStandbys
	// Connected returns false while this host is partitioned.
	Connected func() bool
	Log       *slog.Logger
}

// Launch starts a container once the names that it needs work. The local proxies come first,
// because the load balancers point at them.
func (e OrderedEngine) Launch(ctx context.Context, l Launch) (Container, error) {
	if e.Network != nil {
		if err := e.afterWait(ctx, l, e.Network.Await(ctx, l.Service)); err != nil {
			return Container{}, err
		}
	}
	if e.Names != nil {
		balanced, err := e.Names.Await(ctx, l.Service, l.Spec.Networks)
		e.Names.Update(ctx)
		if err := e.afterWait(ctx, l, err); err != nil {
			return Container{}, err
		}
		l.Balanced = balanced
	}
	return e.Engine.Launch(ctx, l)
}

// afterWait returns an error if a launch must not continue. A failed wait is only logged, because
// the instance may work without its dependencies.
func (e OrderedEngine) afterWait(ctx context.Context, l Launch, failure error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !e.Connected() {
		return ErrCutOff
	}
	if failure != nil {
		e.Log.WarnContext(ctx, "starting an instance whose dependencies may be unreachable",
			"instance", l.Instance, "err", failure)
	}
	return nil
}

// Stop stops a container after a primary has stopped waiting for its standby, and after clients
// have been routed away.
func (e OrderedEngine) Stop(ctx context.Context, id string, grace time.Duration) error {
	if e.Standbys != nil {
		e.Standbys.BeforeStop(ctx, id)
	}
	if e.Network != nil {
		if err := e.Network.Leave(ctx, id); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			e.Log.WarnContext(ctx, "clients may reach an instance that is shutting down", "err", err)
		}
	}
	return e.Engine.Stop(ctx, id, grace)
}
