package agent

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
)

// end drains an instance's container, stops it, removes it and reports it gone.
func (a *Agent) end(ctx context.Context, c state.Cluster, op Op) error {
	if op.Instance.Adopted.Return {
		return a.giveBack(ctx, op)
	}
	if op.Container.ID != "" {
		if op.Container.Running {
			if err := a.drainAndStop(ctx, c, op); err != nil {
				return err
			}
		} else if reason := killReason(op.Container); reason != "" && op.Instance.Phase == state.Draining {
			// An earlier attempt, or an earlier daemon, began the stop.
			if err := a.reportKill(ctx, op.Instance, reason); err != nil {
				return err
			}
		}
		a.saveLog(ctx, c, op)
		if err := a.discard(ctx, op.Container); err != nil {
			return err
		}
	}
	if scale, _ := c.Scales.Get(op.Instance.Service); scale.Stopped() || scale.Wanted() < scale.Desired {
		// A network whose settings have changed may now be unused, and an unused one may be pruned.
		a.prepare.again()
	}
	return a.commit(ctx, state.Gone{ID: op.Instance.ID})
}

// drainAndStop waits for the work of a running container, and stops it.
func (a *Agent) drainAndStop(ctx context.Context, c state.Cluster, op Op) error {
	limited, done := a.untilSwap(ctx, op.Instance.ID)
	defer done()
	if err := unlessSwapWaits(limited, a.awaitWork(limited, c, op)); err != nil {
		return err
	}
	// The wait may have been long, so recheck: a lost host may be back,
	// with an nginx that still routes to the instance.
	if err := cmp.Or(ctx.Err(), a.cutOff(), a.stillUnrouted(c, op)); err != nil {
		return err
	}
	if c.HoldsData(op.Instance) {
		// Its own files may not be among the data that a rollback replaces.
		return a.stopAndReport(ctx, c, op)
	}
	if limited.Err() == nil {
		if err := a.stopAndReport(limited, c, op); err == nil || unlessSwapWaits(limited, err) != nil {
			return err
		}
	}
	return a.stopForSwap(ctx, c, op)
}

// awaitWork waits for a container's connections, requests and jobs.
func (a *Agent) awaitWork(ctx context.Context, c state.Cluster, op Op) error {
	if err := a.quiet(ctx, op.Container, op.End); err != nil {
		return err
	}
	if err := a.awaitRequests(ctx, c, op); err != nil {
		return err
	}
	return a.awaitJobs(ctx, op)
}

// quiet waits until a container has no connections or the deadline passes.
func (a *Agent) quiet(ctx context.Context, c Container, end time.Time) error {
	if a.Leave != nil {
		if err := a.Leave(ctx, c.Instance, end); err != nil {
			return err
		}
	}
	if a.Connections == nil || c.Address == "" {
		return nil
	}
	// nginx's old workers may accept for about 100ms after the new ones
	// respond, so the container must stay idle for longer than that.
	const every, longest, enough = 100 * time.Millisecond, 500 * time.Millisecond, 3
	for still, start := 0, time.Now(); time.Now().Before(end); {
		n, err := a.Connections(c.Address)
		if err != nil {
			return fmt.Errorf("count connections of %s: %w", c.Name, err)
		}
		pause := every
		if still++; n > 0 {
			// Each count makes the kernel search all of the host's sockets.
			still, pause = 0, min(longest, max(every, time.Since(start)/8))
		}
		if still == enough {
			break
		}
		if err := ctxtime.Sleep(ctx, min(pause, time.Until(end))); err != nil {
			return err
		}
	}
	return nil
}

// saveLog saves the log of an exited container. A failure does not delay the container's removal.
func (a *Agent) saveLog(ctx context.Context, c state.Cluster, op Op) {
	save := a.SaveStoppedLog
	if op.Instance.Phase == state.Failed {
		save = a.SaveLog
	}
	logging := definitionOf(c, op.Instance, op.Container).Container.Logging
	if save == nil || (logging != nil && logging.Driver == "none") {
		return
	}
	if err := save(ctx, op.Instance.Name, op.Container.ID); err != nil && ctx.Err() == nil {
		a.Log.WarnContext(ctx, "cannot save the log of an instance", "instance", op.Instance.Name, "err", err)
	}
}

// stillUnrouted checks again that an instance may be stopped. The state that the
// operation was derived from is before.
func (a *Agent) stillUnrouted(before state.Cluster, op Op) error {
	c, _ := a.Replica.Current()
	i, known := c.Instances.Get(op.Instance.ID)
	if !known || c.Unrouted(i, a.Host) {
		return nil
	}
	if time.Now().Before(op.End) || (i.Address != "" && before.Unrouted(op.Instance, a.Host)) {
		return fmt.Errorf("%s receives requests again from a host that was lost", i.Name)
	}
	return nil
}

func (a *Agent) discard(ctx context.Context, c Container) error {
	if err := a.Engine.Remove(ctx, c.ID); err != nil {
		return fmt.Errorf("remove container %s: %w", c.Name, err)
	}
	a.view.remove(c.ID, time.Now())
	a.view.unmark(c.Instance)
	return nil
}

// clear records a failed instance's last log lines and removes its remains.
func (a *Agent) clear(ctx context.Context, c state.Cluster, op Op) error {
	if err := a.lastLines(ctx, op); err != nil {
		return err
	}
	return a.end(ctx, c, op)
}

// lastLines records the tail of a container's log as an event.
func (a *Agent) lastLines(ctx context.Context, op Op) error {
	if op.Container.ID != "" {
		const read, lines, longest = 500, 5, 1000
		tail, err := a.Engine.Tail(ctx, op.Container.ID, read)
		switch {
		case err != nil:
			a.Log.WarnContext(ctx, "cannot read the last log lines", "instance", op.Instance.Name, "err", err)
		case len(tail) > 0:
			shown := headlines(tail, lines)
			for n, line := range shown {
				// An error's message comes first in its line.
				shown[n] = text.Head(line, longest/2)
			}
			text := text.Tail(strings.Join(shown, " | "), longest)
			e := state.Event{Kind: state.EventInstanceLog, Service: op.Instance.Service, Instance: op.Instance.Name,
				Host: a.Host, Detail: text}
			return a.report(ctx, state.Note{Event: e})
		}
	}
	return nil
}

func (a *Agent) orphan(ctx context.Context, c Container) error {
	if c.Running {
		if err := a.stopOrphan(ctx, c); err != nil {
			return fmt.Errorf("remove an orphaned container: %w", err)
		}
	}
	if err := a.discard(ctx, c); err != nil {
		return err
	}
	return a.report(ctx, state.Note{Event: state.Event{
		Kind: state.EventOrphanRemoved, Service: c.Service, Host: a.Host, Object: fmt.Sprintf("%s (%.12s)", c.Name, c.ID),
	}})
}
