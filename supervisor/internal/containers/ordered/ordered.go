// Package ordered defines what must happen before a container starts or stops.
package ordered

import (
	"context"
	"log/slog"
	"time"

	"github.com/supervisord/supervisord/supervisor/agent"
	"github.com/supervisord/supervisord/supervisor/state"
)

// Network connects containers to services on other hosts.
type Network interface {
	Await(ctx context.Context, service string) error
	Leave(ctx context.Context, container string) error
}

// Names runs the load balancers of service names.
type Names interface {
	Await(ctx context.Context, service string, networks []state.Attachment) (balanced bool, err error)
	Update(ctx context.Context)
}

// Standbys operates PostgreSQL primaries and standbys.
type Standbys interface {
	BeforeStop(ctx context.Context, container string)
}

// Engine prepares the other components before it starts or stops a container. Network, Names and
// Standbys may be nil.
type Engine struct {
	agent.Engine
	Network  Network
	Names    Names
	Standbys Standbys
	// Connected returns false while this host is partitioned.
	Connected func() bool
	Log       *slog.Logger
}

// Launch starts a container once the names that it needs work. The local proxies come first,
// because the load balancers point at them.
func (e Engine) Launch(ctx context.Context, l agent.Launch) (agent.Container, error) {
	if e.Network != nil {
		if err := e.afterWait(ctx, l, e.Network.Await(ctx, l.Service)); err != nil {
			return agent.Container{}, err
		}
	}
	if e.Names != nil {
		balanced, err := e.Names.Await(ctx, l.Service, l.Spec.Networks)
		e.Names.Update(ctx)
		if err := e.afterWait(ctx, l, err); err != nil {
			return agent.Container{}, err
		}
		l.Balanced = balanced
	}
	return e.Engine.Launch(ctx, l)
}

// afterWait returns an error if a launch must not continue. A failed wait is only logged, because
// the instance may work without its dependencies.
func (e Engine) afterWait(ctx context.Context, l agent.Launch, failure error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if !e.Connected() {
		return agent.ErrCutOff
	}
	if failure != nil {
		e.Log.WarnContext(ctx, "starting an instance whose dependencies may be unreachable",
			"instance", l.Instance, "err", failure)
	}
	return nil
}

// Stop stops a container after a primary has stopped waiting for its standby, and after clients
// have been routed away.
func (e Engine) Stop(ctx context.Context, id string, grace time.Duration) error {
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
