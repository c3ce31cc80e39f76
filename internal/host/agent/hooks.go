package agent

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/host/hooks"
	"github.com/supervisord/supervisord/internal/state"
)

// hookRetryLongest is the longest pause before a stateful instance's post_start hook runs again.
const hookRetryLongest = 10 * time.Second

// postStart runs the post_start hooks of an instance and commits the result. It returns once this host's
// state no longer awaits the hooks, so that they are not started twice, and so that a hook that hangs
// does not delay a stop.
func (a *Agent) postStart(ctx context.Context, c state.Cluster, op Op) error {
	awaited, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		defer cancel()
		for awaited.Err() == nil {
			now, changed := a.Replica.Current()
			if i, _ := now.Instances.Get(op.Instance.ID); !state.AwaitsPostStart(now, i) {
				return
			}
			select {
			case <-awaited.Done():
			case <-changed:
			}
		}
	})
	result, err := a.runPostStart(awaited, c, op)
	if result == nil && awaited.Err() == nil {
		return err
	}
	for awaited.Err() == nil {
		if err := a.commit(awaited, result); err != nil && awaited.Err() == nil {
			a.Log.WarnContext(ctx, "cannot report the post_start hooks, retrying", "instance", op.Instance.Name, "err", err)
		}
		if ctxtime.Sleep(awaited, retryAfter) != nil {
			break
		}
	}
	return ctx.Err()
}

// runPostStart runs the post_start hooks and returns the command that reports the result, or nil if the
// container has exited. A failure fails the instance, with two exceptions. A job is judged by its exit
// code alone. A stateful instance may be initializing its data, so its hook has no timeout, and is retried until
// it has failed in a healthy instance after the timeout.
func (a *Agent) runPostStart(ctx context.Context, c state.Cluster, op Op) (state.Command, error) {
	i := op.Instance
	s := definitionOf(c, op.Instance, op.Container)
	list := hooks.Exec(a.RunHook).PostStart(s, op.Container.ID)
	patient := c.HoldsData(i) && !s.Once()
	due := time.Now().Add(list.Timeout)
	if patient {
		limit := list.Timeout
		list.Timeout = 0
		var reporter sync.WaitGroup
		defer reporter.Wait()
		running, finished := context.WithCancel(ctx)
		defer finished()
		reporter.Go(func() {
			for wait := limit; ctxtime.Sleep(running, wait) == nil; wait = retryAfter {
				if a.reportSlowStart(running, i, errors.New("its post_start hooks have not succeeded"), false) {
					return
				}
			}
		})
	}
	for failures := 1; ; failures++ {
		last := patient && !time.Now().Before(due) && a.check(ctx, s, op.Container) == nil
		failure := list.Run(ctx)
		if failure == nil {
			return state.FinishHooks{ID: i.ID}, nil
		}
		if runs, err := a.outlivesHook(ctx, op.Container); err != nil || !runs {
			return nil, err
		}
		switch {
		case errors.Is(failure, ErrUnavailable):
			return nil, failure
		case s.Once():
			a.reportHook(ctx, op, failure, "the job continues")
			return state.FinishHooks{ID: i.ID}, nil
		case !patient:
			return state.Fail{ID: i.ID, Reason: failure.Error()}, nil
		case last:
			a.reportHook(ctx, op, failure, "the instance is healthy, and continues without its remaining hooks")
			return state.FinishHooks{ID: i.ID}, nil
		case failures == 1:
			a.reportHook(ctx, op, failure, "the hook is retried")
		}
		if err := ctxtime.Sleep(ctx, ctxtime.Backoff(failures, retryAfter, hookRetryLongest)); err != nil {
			return nil, err
		}
	}
}

// outlivesHook reports whether a container is still running after one of its hooks has failed. If not, its exit
// has killed the hook. Docker may record the hook's exit first.
func (a *Agent) outlivesHook(ctx context.Context, k Container) (bool, error) {
	if err := ctxtime.Sleep(ctx, listLag); err != nil {
		return false, err
	}
	if err := a.inspect(ctx, k); err != nil {
		return false, err
	}
	now, exists := a.view.get(k.Instance)
	return exists && now.Running, nil
}

// preStop runs the pre_stop hooks of a container. A hook that fails does not prevent the stop.
func (a *Agent) preStop(ctx context.Context, s state.Service, op Op) error {
	// A parked container cannot run a command.
	if op.Container.Paused {
		if err := a.Engine.Unpause(ctx, op.Container.ID); err != nil {
			return fmt.Errorf("unpause %s for its pre_stop hooks: %w", op.Container.Name, err)
		}
	}
	failure := hooks.Exec(a.RunHook).PreStop(s, op.Container.ID).Run(ctx)
	if failure == nil || errors.Is(failure, ErrUnavailable) {
		return failure
	}
	// A hook may make the application exit.
	runs, err := a.outlivesHook(ctx, op.Container)
	if runs {
		a.reportHook(ctx, op, failure, "it is stopped anyway")
	}
	return err
}

// preStopOnce runs the pre_stop hooks of an instance unless the state has a record of them. It stores that
// record in the background, because the application expects its signal even if there is no leader. The
// returned function waits for that attempt.
func (a *Agent) preStopOnce(ctx context.Context, s state.Service, op Op) (wait func(), err error) {
	var recorder sync.WaitGroup
	if !state.AwaitsPreStop(s, op.Instance) {
		return recorder.Wait, nil
	}
	if err := a.preStop(ctx, s, op); err != nil {
		return recorder.Wait, err
	}
	recorder.Go(func() {
		if err := a.report(ctx, state.FinishHooks{ID: op.Instance.ID, PreStop: true}); err != nil && ctx.Err() == nil {
			a.Log.WarnContext(ctx, "cannot record the pre_stop hooks, so they may run again", "instance", op.Instance.Name, "err", err)
		}
	})
	return recorder.Wait, nil
}

// postRestart runs the post_start hooks of a container that this host has restarted without a leader. A stateful
// instance may be recovering its data, so its hook is retried until the timeout.
func (a *Agent) postRestart(ctx context.Context, c state.Cluster, op Op) error {
	if op.Instance.Role == state.RoleStandby || state.AwaitsPostStart(c, op.Instance) {
		return nil
	}
	list := hooks.Exec(a.RunHook).PostStart(definitionOf(c, op.Instance, op.Container), op.Container.ID)
	for failures, end := 1, time.Now().Add(list.Timeout); ; failures++ {
		failure := list.Run(ctx)
		if failure == nil {
			return nil
		}
		runs, err := a.outlivesHook(ctx, op.Container)
		if !runs || !c.HoldsData(op.Instance) || !time.Now().Before(end) {
			return fmt.Errorf("%s runs again, but: %w", op.Instance.Name, errors.Join(failure, err))
		}
		if err := ctxtime.Sleep(ctx, ctxtime.Backoff(failures, retryAfter, hookRetryLongest)); err != nil {
			return err
		}
	}
}

// reportHook records a failed hook and its consequence as an event.
func (a *Agent) reportHook(ctx context.Context, op Op, failure error, consequence string) {
	e := state.Event{
		Kind: state.EventHookFailed, Severity: state.SeverityWarning, Service: op.Container.Service, Instance: op.Container.Name,
		Host: a.Host, Reason: failure.Error(), Detail: consequence,
	}
	if err := a.report(ctx, state.Note{Event: e}); err != nil && ctx.Err() == nil {
		a.Log.WarnContext(ctx, "cannot report a failed hook", "instance", e.Instance, "failure", failure, "err", err)
	}
}
