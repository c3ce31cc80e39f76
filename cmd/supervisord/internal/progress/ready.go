package progress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

const (
	// defaultReadyTimeout is the default of Task.ReadyTimeout.
	defaultReadyTimeout = 5 * time.Minute
	// steadyFor is how long a service must stay ready. Without a health check, an instance
	// is ready before it has opened its data.
	steadyFor = 2 * time.Second
)

// RegisterReadyTimeout adds the flag of the commands that replace the data of services.
func (w *Task) RegisterReadyTimeout(c *cobra.Command) {
	c.Flags().DurationVar(&w.ReadyTimeout, "ready-timeout", defaultReadyTimeout, "how long to wait for a service to become ready with the restored data")
}

// AwaitRestored waits until the services whose data a restore has replaced are ready.
func (w *Task) AwaitRestored(ctx context.Context, client *api.Client, end api.TaskAnswer) error {
	services := end.Restored
	errs, running := make([]error, len(services)), make([]bool, len(services))
	since := time.Now()
	var waits sync.WaitGroup
	for n, service := range services {
		waits.Go(func() { running[n], errs[n] = w.awaitReady(ctx, client, service, since, end.Task.Began) })
	}
	waits.Wait()
	for n, service := range services {
		if running[n] && !w.JSON {
			w.Screen().Printf("%s is ready\n", service)
		}
	}
	return errors.Join(errs...)
}

// AwaitReady waits until a service whose data was restored at since has a healthy instance.
// running is false if it needs none, because it is stopped or a job.
func (w *Task) AwaitReady(ctx context.Context, client *api.Client, service string, since time.Time) (running bool, err error) {
	return w.awaitReady(ctx, client, service, since, time.Time{})
}

// awaitReady is AwaitReady for a restore that started at began, in cluster time. An instance that has been ready since
// before then has swapped the data itself, so it need not stay ready for steadyFor.
func (w *Task) awaitReady(ctx context.Context, client *api.Client, service string, since, began time.Time) (running bool, err error) {
	uninterrupted := func(i api.Instance) bool { return i.Serving && i.PhaseAt.Before(began) }
	timeout := cmp.Or(w.ReadyTimeout, defaultReadyTimeout)
	for unready := time.Now(); ; {
		s, err := client.Service(ctx, service)
		reason := notReadyReason(s.Service)
		switch {
		case errors.Is(err, api.ErrUnreachable), errors.Is(err, api.ErrUnavailable):
			reason = err.Error()
		case err != nil:
			return false, fmt.Errorf("wait for %s: %w", service, err)
		case s.Exited && s.Desired > 0:
			return false, fmt.Errorf("%[1]s has the restored data, but has exited and stays down; run supervisord restart %[1]s", service)
		case s.Desired == 0 || s.Job != nil || s.Schedule != nil || s.Phases.Done > 0:
			return false, nil
		}
		ready := err == nil && s.Phases.Ready > s.Unhealthy
		switch {
		case ready && (time.Since(unready) >= steadyFor || slices.ContainsFunc(s.Instances, uninterrupted)):
			return true, nil
		case ready:
		case time.Since(since) < timeout:
			unready = time.Now()
		default:
			return false, fmt.Errorf("%[1]s has the restored data, but is not ready after %[2]s: %[3]s; run supervisord logs %[1]s", service, timeout, reason)
		}
		if err := ctxtime.Sleep(ctx, pollInterval); err != nil {
			return false, err
		}
	}
}

// awaitJobs waits for the jobs that run again after a restore. It returns as soon as one has failed,
// because others may be waiting for it.
func (w *Task) awaitJobs(ctx context.Context, client *api.Client, jobs []string) error {
	timeout := cmp.Or(w.ReadyTimeout, defaultReadyTimeout)
	for since := time.Now(); len(jobs) > 0; {
		var open []string
		for _, name := range jobs {
			switch s, err := client.Service(ctx, name); {
			case errors.Is(err, api.ErrUnreachable), errors.Is(err, api.ErrUnavailable), err == nil && s.Job != nil && s.Job.State == "":
				open = append(open, name)
			case err != nil:
				return fmt.Errorf("wait for %s: %w", name, err)
			case s.Job == nil:
				return fmt.Errorf("the data is restored, but %s is no longer a job", name)
			case s.Job.State == state.JobFailed:
				return fmt.Errorf("the data is restored, but %[1]s failed: %[2]s; run supervisord logs %[1]s", name, s.Job.Why)
			case !w.JSON:
				w.Screen().Printf("%s has run again\n", name)
			}
		}
		if jobs = open; len(jobs) == 0 {
			break
		}
		if time.Since(since) >= timeout {
			return fmt.Errorf("the data is restored, but %s has not completed after %s; run supervisord status", jobs[0], timeout)
		}
		if err := ctxtime.Sleep(ctx, pollInterval); err != nil {
			return err
		}
	}
	return nil
}

func notReadyReason(s api.Service) string {
	switch {
	case s.Failures != nil:
		return s.Failures.Reason
	case s.Unhealthy > 0:
		return "it fails its health check"
	}
	return cmp.Or(s.Pending, s.StateReason, "it is still starting")
}
