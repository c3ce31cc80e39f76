package agent

import (
	"context"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// returnTimeout is how long an instance that failed with the loss of this host waits for the leader
// to notice that the host is back. Its replacement may already be running.
const returnTimeout = 15 * time.Second

// diffReusable returns the operation on an instance that failed with the loss of this host, and whether
// it is due. kept is false if the instance must be removed.
func diffReusable(want state.Cluster, here Local, op Op) (reuse Op, due, kept bool) {
	i := op.Instance
	c := op.Container
	switch {
	case !i.Reusable || !c.Running || c.Paused || c.ID != i.Container:
		return op, false, false
	case want.OnLostHost(i):
		seen, known := here.Seen[i.ID]
		return op, false, !known || here.Now.Sub(seen) < returnTimeout
	case !want.MayReuse(i):
		return op, false, false
	}
	if op.Kind = OpReuse; c.PID == 0 {
		op.Kind = OpInspect
	}
	return op, true, true
}

// reuse checks an instance that has kept running while this host was lost, and reports the result.
func (a *Agent) reuse(ctx context.Context, c state.Cluster, op Op) error {
	cmd := state.ReuseInstance{ID: op.Instance.ID}
	if err := a.check(ctx, c.Spec.Services[op.Instance.Service], op.Container); err != nil {
		cmd.Unfit = err.Error()
	} else if op.Container.Health == HealthUnhealthy {
		cmd.Unfit = "its Docker health check is failing"
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return a.commit(ctx, cmd)
}
