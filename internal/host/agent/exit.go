package agent

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// usefulRun is how long a container must have run for an exit with code 0 not to be a failure.
// Docker resets its own restart delay after the same time.
const usefulRun = 10 * time.Second

// cancellationDelay is the time allowed for a database's host to record that it has canceled a job's
// statement. The state adds that event to the failure only if the event comes first.
const cancellationDelay = 2 * time.Second

// reportCompletion performs an OpComplete. It first reports a start that went unseen, because logs are
// read from the container in the state. That report resets the uptime, so a worker that ran for long
// skips the report. Otherwise the worker would be treated as a one-shot command.
func (a *Agent) reportCompletion(ctx context.Context, c state.Cluster, op Op) error {
	i := op.Instance
	k := op.Container
	if i.Phase == state.Assigned && (isJobRun(c, i) || k.EndedAt.Sub(k.StartedAt) < usefulRun) {
		if err := a.report(ctx, observed(i, state.Starting, k)); err != nil {
			return err
		}
	}
	if err := a.commit(ctx, state.Complete{ID: i.ID}); err != nil {
		return err
	}
	return a.lastLines(ctx, op)
}

// reportExit performs an OpFail.
func (a *Agent) reportExit(ctx context.Context, c state.Cluster, op Op) error {
	if s, _ := c.OwnDefinition(op.Instance); op.Instance.Role == state.RoleJob && s.Update.LockWait > 0 {
		if err := ctxtime.Sleep(ctx, cancellationDelay); err != nil {
			return err
		}
		if !a.isConnected() {
			// The event is waiting for a leader too, so the delay must start again.
			return ErrCutOff
		}
	}
	op.Why += a.startError(ctx, c, op)
	return a.commit(ctx, exitReport(c, op))
}

// exitReport returns the command that reports an OpFail.
func exitReport(c state.Cluster, op Op) state.Command {
	i := op.Instance
	k := op.Container
	stopped := k.Stopped || k.Unseen
	clean := !stopped && !k.Running && k.ExitCode == 0 && !k.OOMKilled && !k.StartedAt.IsZero()
	servingRole := i.Role == state.RoleServing || i.Role == state.RoleCanary
	served := i.Phase == state.Ready && i.Unhealthy == "" && servingRole
	// No database exits by design.
	database := definitionOf(c, i, k).Database != nil
	if uptime := k.EndedAt.Sub(k.StartedAt); clean && served && !database && uptime >= usefulRun {
		return state.ReportExit{ID: i.ID, Uptime: uptime}
	}
	return state.Fail{
		ID: i.ID, Reason: op.Why, Stopped: stopped,
		OutOfMemory: k.OOMKilled,
		Exited:      !stopped && !k.Running && !k.StartedAt.IsZero() && c.Supports(stateformat.ExactDeploys),
	}
}

// failLaunch reports a failed launch until the leader responds. A report without a response may still
// be committed, and would then stop the container of a second launch.
func (a *Agent) failLaunch(ctx context.Context, cmd state.Fail) error {
	cmd.Phase = state.Assigned
	for {
		err := a.commit(ctx, cmd)
		if err == nil || errors.Is(err, state.ErrRefused) || ctx.Err() != nil {
			return err
		}
		a.Log.WarnContext(ctx, "cannot report a failed launch, retrying", "instance", cmd.ID, "err", err)
		if err := ctxtime.Sleep(ctx, retryAfter); err != nil {
			return err
		}
	}
}

// engineWasDown reports whether a launch that started at began has failed because Docker is down or has
// restarted. ErrUnavailable alone can also mean that the host with the image is unreachable.
func (a *Agent) engineWasDown(ctx context.Context, i state.Instance, began time.Time, launch error) bool {
	if !errors.Is(launch, ErrUnavailable) {
		return false
	}
	// The list also shows whether the container has started after all.
	down := errors.Is(a.relist(ctx), ErrUnavailable) || a.view.reconnectedSince(began)
	if down {
		a.interrupted.Store(i.Name, true)
	}
	return down
}

// startedUnseen reports whether an outage of Docker has hidden that an earlier launch started the container,
// which then must not start again. A migration is checked even if this daemon has seen no outage.
func (a *Agent) startedUnseen(ctx context.Context, i state.Instance, migration bool) (bool, error) {
	if _, interrupted := a.interrupted.Load(i.Name); !interrupted && !migration {
		return false, nil
	}
	started, err := a.hasStarted(ctx, i)
	if !started && err == nil {
		a.interrupted.Delete(i.Name)
	}
	return started, err
}

// reconnectedSince reports whether the current event stream started after a time.
func (v *view) reconnectedSince(at time.Time) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.watching.After(at)
}

// launchFault classifies the error of a launch.
func launchFault(err error) state.Fault {
	switch {
	case strings.Contains(err.Error(), syscall.ENOSPC.Error()):
		// Docker passes on only the text of a system error.
		return state.FaultDiskFull
	case errors.Is(err, ErrNoImage):
		return state.FaultNoImage
	}
	return state.FaultOther
}

const (
	// oomSettle is how long a container may take to exit after its main process was killed.
	oomSettle = 2 * time.Second
	// oomPause is the least interval between the reports of one host.
	oomPause = 8 * time.Second
	// After oomBurst reports of a service, one in oomEvery keeps its problem raised without
	// displacing other events.
	oomBurst = 3
	oomEvery = 3 * time.Minute
	// oomBacklog is the number of kills that are remembered meanwhile.
	oomBacklog = 64
)

// noteOOM queues the kill of a process in an instance. It drops the kill if the queue is full.
func (a *Agent) noteOOM(instance string) {
	select {
	case a.ooms <- instance:
	default:
	}
}

// reportOOMs reports the processes that the kernel kills inside containers that keep running, such as
// the workers of Gunicorn or Celery. The exit of a container is reported as its failure.
func (a *Agent) reportOOMs(ctx context.Context) error {
	// reported maps a service to the times of its last reports.
	reported := map[string][]time.Time{}
	for {
		hit := map[string]bool{}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case instance := <-a.ooms:
			hit[instance] = true
		}
		if err := ctxtime.Sleep(ctx, oomSettle); err != nil {
			return err
		}
		for range len(a.ooms) {
			hit[<-a.ooms] = true
		}
		for instance := range hit {
			a.reportOOM(ctx, instance, reported)
		}
		if err := ctxtime.Sleep(ctx, oomPause); err != nil {
			return err
		}
	}
}

func (a *Agent) reportOOM(ctx context.Context, instance string, reported map[string][]time.Time) {
	c, _ := a.Replica.Current()
	i, known := c.Instances.Get(instance)
	container, exists := a.view.get(instance)
	last := reported[i.Service]
	tooMany := len(last) == oomBurst && time.Since(last[0]) < oomBurst*oomEvery && time.Since(last[oomBurst-1]) < oomEvery
	if !known || !exists || !container.Running || tooMany {
		return
	}
	reported[i.Service] = append(last[max(0, len(last)-oomBurst+1):], time.Now())
	e := state.Event{Kind: state.EventProcessKilled, Severity: state.SeverityWarning, Service: i.Service, Instance: i.Name, Host: a.Host}
	if err := a.report(ctx, state.Note{Event: e}); err != nil && ctx.Err() == nil {
		a.Log.WarnContext(ctx, "cannot report that a process ran out of memory", "instance", i.Name, "err", err)
	}
}
