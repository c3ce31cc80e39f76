package agent

import (
	"context"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// Parker pauses and resumes containers.
type Parker interface {
	// Pause freezes the processes of a container. It does nothing if the
	// container is already paused.
	Pause(ctx context.Context, id string) error
	// Unpause resumes a container. It does nothing if the container is not
	// paused.
	Unpause(ctx context.Context, id string) error
	// Signal sends a signal such as "SIGUSR1" to a container's init process.
	Signal(ctx context.Context, id, signal string) error
	// Call runs a command in a container and returns an error unless it exits
	// with code 0.
	Call(ctx context.Context, id string, command []string) error
}

// unparkTimeout is the timeout for a parked instance to serve again. A cold
// start is the fallback, so waiting longer is not worthwhile.
const unparkTimeout = 5 * time.Second

// park pauses an idle instance. If it is still busy at the drain deadline, it
// is stopped instead, because pausing would leave its clients waiting forever.
func (p *Agent) park(ctx context.Context, c state.Cluster, op Op) error {
	if op.Instance.Phase == state.Draining {
		if err := p.quiet(ctx, op.Container, op.End); err != nil {
			return err
		}
		if !time.Now().Before(op.End) {
			return p.end(ctx, c, op)
		}
		if err := p.awaitJobs(ctx, op); err != nil {
			return err
		}
		if err := p.stillUnrouted(c, op); err != nil {
			return err
		}
	}
	if op.Instance.Phase != state.Draining {
		// Requests meant for a previous instance at this address may still be
		// in flight.
		end := time.Now().Add(unparkTimeout)
		if err := p.quiet(ctx, op.Container, end); err != nil {
			return err
		}
		if !time.Now().Before(end) {
			return fmt.Errorf("park %s: requests are still in progress", op.Instance.Name)
		}
	}
	if err := p.cutOff(); err != nil {
		return err
	}
	if err := p.Engine.Pause(ctx, op.Container.ID); err != nil {
		return fmt.Errorf("pause %s: %w", op.Instance.Name, err)
	}
	p.setPaused(op.Container, true)
	cmd := state.Park{ID: op.Instance.ID}
	if op.Instance.Phase == state.Draining {
		cmd.UnroutedIndex = op.Instance.PhaseIndex
	}
	return p.commit(ctx, cmd)
}

// unpark resumes an instance, runs its unpark hook and checks its health.
func (p *Agent) unpark(ctx context.Context, c state.Cluster, op Op) error {
	if err := p.cutOff(); err != nil {
		return err
	}
	i := op.Instance
	s, _ := c.ServiceOf(i)
	within, cancel := context.WithTimeout(ctx, unparkTimeout)
	defer cancel()
	err := p.Engine.Unpause(within, op.Container.ID)
	if err == nil {
		p.setPaused(op.Container, false)
		err = p.runUnparkHook(within, s, op.Container)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err != nil {
		return p.commit(ctx, state.Fail{ID: i.ID, Phase: i.Phase, Reason: "it could not resume after being parked: " + err.Error()})
	}
	p.awaitReady(ctx, s, i, op.Container)
	return ctx.Err()
}

// runUnparkHook runs the service's unpark hook, which notifies the application
// that time has passed.
func (p *Agent) runUnparkHook(ctx context.Context, s state.Service, c Container) error {
	if s.Parking == nil {
		return nil
	}
	switch w := s.Parking.Unpark; {
	case w.Signal != "":
		return p.Engine.Signal(ctx, c.ID, w.Signal)
	case len(w.Exec) > 0:
		return p.Engine.Call(ctx, c.ID, w.Exec)
	case w.HTTP != "" && s.Ingress != nil:
		asked := *s.Ingress
		asked.Health = lbconfig.Health{Path: w.HTTP, Host: s.Ingress.Health.Host, Timeout: unparkTimeout}
		s.Ingress = &asked
		_, err := p.Prober.Probe(ctx, s, c)
		return err
	}
	return nil
}

// setPaused updates the view ahead of Docker's event.
func (p *Agent) setPaused(c Container, paused bool) {
	if now, ok := p.view.get(c.Instance); ok && now.ID == c.ID {
		c = now
	}
	c.Paused = paused
	p.view.put(c, time.Now())
}
