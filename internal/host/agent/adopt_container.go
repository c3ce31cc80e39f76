package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// noRestart is the Docker restart policy for containers that supervisord
// restarts, since only one of them may do so.
const noRestart = "no"

// meet inspects the container of an adopted instance that this agent has not
// seen yet, and takes over restarting it.
func (a *Agent) meet(ctx context.Context, op Op) error {
	i := op.Instance
	c, err := a.Engine.Inspect(ctx, i.Container)
	switch {
	case errors.Is(err, ErrNoContainer) && i.Active():
		return a.commit(ctx, state.Fail{ID: i.ID, Reason: "its container was removed outside supervisord"})
	case errors.Is(err, ErrNoContainer):
		return a.commit(ctx, state.Gone{ID: i.ID})
	case err != nil:
		return fmt.Errorf("inspect %s: %w", i.Adopted.Name, err)
	}
	if !i.Adopted.Return {
		if err := a.Engine.SetRestart(ctx, c.ID, noRestart); err != nil {
			return fmt.Errorf("disable the restart policy of %s: %w", i.Adopted.Name, err)
		}
	}
	a.view.put(c, time.Now())
	switch {
	case i.Phase != state.Assigned:
		return nil
	case !c.Running:
		return a.commit(ctx, state.Fail{ID: i.ID, Reason: exitReason(c)})
	}
	return a.commit(ctx, observed(i, state.Starting, c))
}

// giveBack releases an adopted container, which keeps running with its original
// restart policy.
func (a *Agent) giveBack(ctx context.Context, op Op) error {
	i := op.Instance
	if i.Adopted.Restart != "" {
		err := a.Engine.SetRestart(ctx, i.Container, i.Adopted.Restart)
		if err != nil && !errors.Is(err, ErrNoContainer) {
			return fmt.Errorf("restore the restart policy of %s: %w", i.Adopted.Name, err)
		}
	}
	a.view.remove(i.Container, time.Now())
	a.view.mark(i.ID, Finding{})
	return a.commit(ctx, state.Gone{ID: i.ID})
}
