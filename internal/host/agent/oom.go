package agent

import (
	"context"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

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
