package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// work performs one operation. After an error, it is retried with a delay.
func (a *Agent) work(ctx context.Context, c state.Cluster, op Op) error {
	c = c.For(op.Instance.Service)
	switch op.Kind {
	case OpLaunch:
		return a.launch(ctx, c, op.Instance)
	case OpAdopt:
		return a.commit(ctx, observed(op.Instance, state.Starting, op.Container))
	case OpMeet:
		return a.meet(ctx, op)
	case OpRecord:
		return a.recordStorage(ctx, c, op)
	case OpPostStart:
		return a.postStart(ctx, c, op)
	case OpFail:
		return a.reportExit(ctx, c, op)
	case OpComplete:
		return a.reportCompletion(ctx, c, op)
	case OpHealth:
		return a.commit(ctx, state.ReportHealth{ID: op.Instance.ID, Unhealthy: op.Why, Slow: op.Slow})
	case OpRelimit:
		return a.resize(ctx, c, op)
	case OpRetire:
		return a.end(ctx, c, op)
	case OpPark:
		return a.park(ctx, c, op)
	case OpUnpark:
		return a.unpark(ctx, c, op)
	case OpClear:
		return a.clear(ctx, c, op)
	case OpReuse:
		return a.reuse(ctx, c, op)
	case OpOrphan:
		return a.orphan(ctx, op.Container)
	case OpInspect:
		return a.inspect(ctx, op.Container)
	case OpRevive:
		return a.revive(ctx, c, op)
	}
	return fmt.Errorf("unknown work %q", op.Kind)
}

// commit commits one command to the Raft log. The error wraps state.ErrRefused
// if the state has changed, and the next pass starts from the new state.
func (a *Agent) commit(ctx context.Context, cmd state.Command) error {
	if err := a.Report.Propose(ctx, cmd); err != nil {
		return fmt.Errorf("report: %w", err)
	}
	return nil
}

// report is like commit but ignores a refusal.
func (a *Agent) report(ctx context.Context, cmd state.Command) error {
	err := a.commit(ctx, cmd)
	if errors.Is(err, state.ErrRefused) {
		a.Log.DebugContext(ctx, "report rejected", "err", err)
		return nil
	}
	return err
}

// observed returns the command that reports that an instance has reached a
// phase in a container.
func observed(i state.Instance, phase state.Phase, c Container) state.Observe {
	o := state.Observe{ID: i.ID, Phase: phase, Container: c.ID, Address: c.Address}
	if !i.IsAdopted() {
		o.Port = portOf(c.Address)
	}
	return o
}

// resize changes the limits of a running instance. If Docker cannot, the
// planner replaces the instance.
func (a *Agent) resize(ctx context.Context, c state.Cluster, op Op) error {
	if err := a.cutOff(); err != nil {
		return err
	}
	done := state.InstanceResized{ID: op.Instance.ID, Revision: op.Instance.Revision}
	container, err := a.Engine.Limit(ctx, op.Container.ID, state.WithPriority(c, c.Spec.Services[op.Instance.Service]).Resources)
	switch {
	case errors.Is(err, ErrCannotResize):
		done.Problem = err.Error()
	case err != nil:
		return fmt.Errorf("change the limits of %s: %w", op.Instance.Name, err)
	default:
		a.view.put(container, time.Now())
	}
	return a.commit(ctx, done)
}

func (a *Agent) inspect(ctx context.Context, c Container) error {
	now, err := a.Engine.Inspect(ctx, c.ID)
	if errors.Is(err, ErrNoContainer) {
		a.view.remove(c.ID, time.Now())
		return nil
	}
	if err != nil {
		return fmt.Errorf("inspect %s: %w", c.Name, err)
	}
	a.view.put(now, time.Now())
	if now.Running && now.PID == 0 {
		return fmt.Errorf("the container engine has not reported the PID of %s yet", c.Name)
	}
	return nil
}

// revive restarts an exited container while no leader can decide to replace it.
func (a *Agent) revive(ctx context.Context, c state.Cluster, op Op) error {
	if err := a.checkStillFilled(ctx, c, op); err != nil {
		return fmt.Errorf("start %s again: %w", op.Instance.Name, err)
	}
	if _, isRewound := a.findRewind(ctx, c, op.Instance, op.Container.ID); isRewound {
		return fmt.Errorf("start %s again: %w", op.Instance.Name, errRewound)
	}
	a.Log.WarnContext(ctx, "restarting an exited instance locally because there is no leader", "instance", op.Instance.Name, "why", op.Why)
	if op.Container.Running {
		// A sidecar joins its owner's new network namespace only when it starts.
		if _, err := a.stopContainer(ctx, op.Container, definitionOf(c, op.Instance, op.Container).GracePeriod()); err != nil {
			return err
		}
	}
	if err := a.Engine.Start(ctx, op.Container.ID); err != nil {
		return fmt.Errorf("start %s again: %w", op.Instance.Name, err)
	}
	return a.postRestart(ctx, c, op)
}
