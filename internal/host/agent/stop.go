package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// exitKilled is the exit code of a process that was killed with SIGKILL.
	exitKilled = 137
	// resignalEvery is the interval at which a stopping database is signaled again.
	resignalEvery = 10 * time.Second
)

// definitionOf returns the definition that an instance was created from. If that is
// unknown, it returns the active one, with the grace period of the container.
func definitionOf(c state.Cluster, i state.Instance, k Container) state.Service {
	if own, ok := c.OwnDefinition(i); ok {
		return own
	}
	s, _ := c.Service(i.Service)
	s.Container.StopGrace = max(s.GracePeriod(), k.StopGrace)
	s.ExplicitGrace = true
	return s
}

// stop stops an instance's container by the settings of the instance's own revision,
// and reports if the container had to be killed. It calls beforeSignal after the pre_stop hooks.
func (a *Agent) stop(ctx context.Context, c state.Cluster, op Op, beforeSignal func()) error {
	s := definitionOf(c, op.Instance, op.Container)
	recorded, err := a.preStopOnce(ctx, s, op)
	if err != nil {
		return err
	}
	defer recorded()
	beforeSignal()
	grace := s.GracePeriod()
	var resignaler sync.WaitGroup
	stopping, stopped := context.WithCancel(ctx)
	if s.Database != nil && s.Container.StopSignal == "" && !s.Once() {
		resignaler.Go(func() { a.resignal(stopping, s, op.Container) })
	}
	reason, err := a.stopContainer(ctx, op.Container, grace)
	stopped()
	resignaler.Wait()
	if err != nil || reason == "" {
		return err
	}
	return a.reportKill(ctx, op.Instance, reason)
}

// stopContainer stops a container and returns why it was killed, or "" if it exited
// within the grace period.
func (a *Agent) stopContainer(ctx context.Context, k Container, grace time.Duration) (killed string, err error) {
	began := time.Now()
	if err := a.Engine.Stop(ctx, k.ID, grace); err != nil {
		return "", fmt.Errorf("stop %s: %w", k.Name, err)
	}
	took := time.Since(began)
	after, err := a.Engine.Inspect(ctx, k.ID)
	switch {
	case errors.Is(err, ErrNoContainer):
		return "", nil
	case err != nil:
		return "", fmt.Errorf("inspect %s after stopping it: %w", k.Name, err)
	case after.ExitCode == exitKilled && took >= grace:
		return fmt.Sprintf("it did not exit within its grace period of %s; raise stop_grace_period, or make it handle its stop signal", grace), nil
	}
	return killReason(after), nil
}

// killReason returns why a container that exited while it was being stopped was killed,
// or "" if it was not.
func killReason(k Container) string {
	switch {
	case k.Running || k.ExitCode != exitKilled:
		return ""
	case k.OOMKilled:
		return "it ran out of memory while it was stopping"
	}
	return "it received SIGKILL while it was stopping; if its grace period ran out, raise stop_grace_period"
}

func (a *Agent) reportKill(ctx context.Context, i state.Instance, reason string) error {
	return a.report(ctx, state.ReportKill{ID: i.ID, Reason: reason})
}

// resignal keeps a database from sitting out its long grace period, until ctx is canceled.
//
// An entrypoint script that runs as PID 1 discards the stop signal, and the server that
// it starts later never sees it. A database that still accepts connections is therefore
// signaled again. On SIGTERM, PostgreSQL rejects new connections but waits for pooled
// ones forever, so it always gets SIGINT, which is an equally clean shutdown.
func (a *Agent) resignal(ctx context.Context, s state.Service, k Container) {
	for ctxtime.Sleep(ctx, resignalEvery) == nil {
		signal := "SIGINT"
		if s.Database.Engine != "postgres" {
			if applies, err := a.Prober.Probe(ctx, s, k); !applies || err != nil {
				continue
			}
			signal = "SIGTERM"
		}
		if err := a.Engine.Signal(ctx, k.ID, signal); err != nil && ctx.Err() == nil {
			a.Log.WarnContext(ctx, "cannot repeat the stop signal", "instance", k.Name, "err", err)
		}
	}
}

// stopOrphan stops a container that belongs to no instance, with the grace period that
// it was created with.
func (a *Agent) stopOrphan(ctx context.Context, k Container) error {
	// A stateful orphan may have been replaced elsewhere, so nothing may delay its stop.
	c, _ := a.Replica.Current()
	if s, _ := c.Definition(k.Service, k.Revision); len(s.Container.PreStop) > 0 && !s.Stateful {
		if err := a.preStop(ctx, s, Op{Container: k}); err != nil {
			return err
		}
	}
	reason, err := a.stopContainer(ctx, k, cmp.Or(k.StopGrace, state.DefaultStopGrace))
	if err != nil || reason == "" {
		return err
	}
	return a.report(ctx, state.Note{Event: state.Event{
		Kind: state.EventInstanceKilled, Severity: state.SeverityWarning, Service: k.Service, Instance: k.Name, Host: a.Host, Reason: reason,
	}})
}
