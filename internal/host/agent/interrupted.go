package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

// WorkReader reads the work in progress of a process's container. The errors wrap fs.ErrNotExist
// if the process has exited.
type WorkReader interface {
	// Jobs returns the names of the jobs that the application has declared.
	Jobs(pid int) ([]string, error)
	// Clients counts the open connections that the container has accepted.
	Clients(pid int) (int, error)
}

const (
	// jobsEvery is the interval at which the jobs of a stopping container are read.
	jobsEvery = 100 * time.Millisecond
	// promptExit is the time after the stop signal within which a container exits that does not wait for its jobs.
	promptExit = time.Second
	// maxNamedJobs is the number of jobs that an event names.
	maxNamedJobs = 10
)

// stopAndReport stops an instance, and records an event if that has interrupted any work.
func (a *Agent) stopAndReport(ctx context.Context, c state.Cluster, op Op) error {
	i := op.Instance
	k := op.Container
	// A sidecar has the sockets of its owner, and the connections to a database are mostly idle.
	if a.Work == nil || k.PID == 0 || i.Owner != "" || definitionOf(c, i, k).Database != nil {
		return a.stop(ctx, c, op, func() {})
	}
	// The severity is explicit, because earlier versions have another default for this kind.
	e := state.Event{Kind: state.EventWorkInterrupted, Severity: state.SeverityWarning, Service: i.Service, Instance: i.Name, Host: a.Host}
	overdue := !time.Now().Before(op.End)
	var signaled time.Time
	countClients := func() {
		signaled = time.Now()
		if overdue {
			var err error
			e.Count, err = a.Work.Clients(k.PID)
			a.warnUnreadWork(ctx, k, err)
		}
	}
	jobs, readAt, err := a.lastJobs(ctx, k, func() error { return a.stop(ctx, c, op, countClients) })
	if err != nil {
		return err
	}
	if len(jobs) == 0 && e.Count == 0 {
		return nil
	}
	after, err := a.Engine.Inspect(ctx, k.ID)
	a.warnUnreadWork(ctx, k, err)
	e.Names = jobs[:min(len(jobs), maxNamedJobs)]
	// A worker that exits cleanly looks the same whether it has finished its last job or given that job up.
	waited := readAt.Sub(signaled)
	switch {
	case len(jobs) == 0 || after.ExitCode != 0:
	case waited < promptExit:
		e.Reason = "it exited immediately with code 0, so the jobs may also have just finished"
	default:
		e.Reason = fmt.Sprintf("it exited with code 0 after %s, so the jobs may also have just finished", waited.Round(time.Second))
	}
	// Unlike nginx, other callers keep idle connections open, which a server closes when it shuts down cleanly.
	active, _ := c.Service(i.Service)
	own := definitionOf(c, i, k)
	bypassesNginx := own.Ingress == nil || (own.IsInternal() && !active.IsInternal())
	if bypassesNginx && after.ExitCode == 0 {
		e.Count = 0
	}
	if e.Count == 0 && len(e.Names) == 0 {
		return nil
	}
	if e.Count == 0 && after.ExitCode == 0 && waited >= promptExit {
		// Every worker that finishes its job on the stop signal gets here.
		e.Severity = state.SeverityInfo
	}
	return a.report(ctx, state.Note{Event: e})
}

// lastJobs runs stop, and returns the jobs that a container had just before it exited, and when they were read.
func (a *Agent) lastJobs(ctx context.Context, k Container, stop func() error) (jobs []string, readAt time.Time, err error) {
	readAt = time.Now()
	jobs, err = a.Work.Jobs(k.PID)
	if err != nil {
		a.warnUnreadWork(ctx, k, err)
		return nil, readAt, stop()
	}
	var reader sync.WaitGroup
	stopping, stopped := context.WithCancel(ctx)
	reader.Go(func() {
		for ctxtime.Sleep(stopping, jobsEvery) == nil {
			now, err := a.Work.Jobs(k.PID)
			if err != nil {
				a.warnUnreadWork(ctx, k, err)
				return
			}
			jobs, readAt = now, time.Now()
		}
	})
	err = stop()
	stopped()
	reader.Wait()
	return jobs, readAt, err
}

// warnUnreadWork logs an error, unless it is nil or the container is gone. No such error may delay a stop.
func (a *Agent) warnUnreadWork(ctx context.Context, k Container, err error) {
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, ErrNoContainer) && ctx.Err() == nil {
		a.Log.WarnContext(ctx, "cannot determine whether a stop interrupts work", "instance", k.Name, "err", err)
	}
}
