package agent

import (
	"context"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

// maxJobWait is the time after which a job counts as stuck, as it does in samples.
const maxJobWait = 24 * time.Hour

// awaitJobs delays an optional stop or pause until the container has no declared job.
func (a *Agent) awaitJobs(ctx context.Context, op Op) error {
	if a.Work == nil || !op.Instance.AfterJobs {
		return nil
	}
	k := op.Container
	if k.PID == 0 {
		// After a restart of the daemon, the container has only been listed.
		inspected, err := a.Engine.Inspect(ctx, k.ID)
		a.warnUnreadWork(ctx, k, err)
		k.PID = inspected.PID
	}
	end := time.Now().Add(maxJobWait)
	var awaited []string
	for first := true; k.PID != 0 && time.Now().Before(end); first = false {
		jobs, err := a.Work.Jobs(k.PID)
		a.warnUnreadWork(ctx, k, err)
		if first {
			awaited = jobs
		}
		c, _ := a.Replica.Current()
		if isScaleIn(c, op.Instance.Service) {
			// A worker takes further jobs until its stop signal, so it may never be idle.
			jobs = slices.DeleteFunc(slices.Clone(jobs), func(job string) bool { return !slices.Contains(awaited, job) })
		}
		if len(jobs) == 0 || !stopCanWait(c, op.Instance.ID) {
			return nil
		}
		if first {
			a.Log.InfoContext(ctx, "waiting for declared jobs before stopping an instance", "instance", k.Name, "jobs", len(jobs))
		}
		if err := ctxtime.Sleep(ctx, jobsEvery); err != nil {
			return err
		}
	}
	return nil
}

func isScaleIn(c state.Cluster, service string) bool {
	s, _ := c.Service(service)
	return s.Autoscale != nil && !c.Asleep(service)
}

// stopCanWait reports whether a drain is still optional: nothing since its start needs the instance gone.
func stopCanWait(c state.Cluster, id string) bool {
	i, _ := c.Instances.Get(id)
	c = c.For(i.Service)
	s, _ := c.Service(i.Service)
	scale, _ := c.Scales.Get(i.Service)
	host, _ := c.Hosts.Get(i.Host)
	if !i.AfterJobs || s.Hash != i.Revision {
		return false
	}
	for t := range c.Tasks.Values() {
		if t.Kind != state.TaskBackup && t.Uses() != "" && c.Owns(t.Uses()) {
			// The project's data is being restored or moved.
			return false
		}
	}
	restarted := scale.Restart != nil && scale.Restart.Began.After(i.PhaseAt)
	byOperator := scale.Stopped() || host.Draining || restarted
	blocksWake := scale.Sleep.Waking && (s.Stateful || s.Update.StopFirst)
	return !byOperator && !blocksWake
}
