package supervisor

import (
	"context"
	"errors"
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/maintenance"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/project/specsync"
)

// newMachine returns this host's operating system.
func (s *Daemon) newMachine() *maintenance.OS {
	return maintenance.NewOS(maintenance.OSOptions{
		Root: "/", Service: s.options.Getenv("NOTIFY_SOCKET") != "", Log: s.options.Log.With("part", "maintenance"),
		Docker: func(ctx context.Context) (string, error) {
			info, err := s.engine.Info(ctx)
			return info.Version, err
		},
		Responds: func() bool {
			reports := s.health.Reports()
			return len(reports) > 0 && !slices.ContainsFunc(reports[len(reports)-1].Components, func(c exchange.Component) bool {
				return (c.Name == "engine" || c.Name == "nginx") && c.Status == exchange.Unhealthy
			})
		},
	})
}

// runUntilLeft runs the node. Its loops outlive ctx while the host prepares for a reboot.
func (s *Daemon) runUntilLeft(ctx context.Context, edits <-chan specsync.Edit) error {
	running, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	defer stop(nil)
	defer s.stopInOrder(ctx)
	s.node.Loops.Add("shutdown", follow.AnyState, func(running context.Context) error {
		select {
		case <-running.Done():
			return running.Err()
		case <-ctx.Done():
		}
		log := s.options.Log
		err := s.node.Maintenance.Leave(running, func() {
			log.InfoContext(running, "the host is rebooting; moving its instances first")
			if err := s.notify.ExtendTimeout(2 * maintenance.LeaveLimit); err != nil {
				log.WarnContext(running, "cannot notify systemd", "err", err)
			}
		})
		if err != nil {
			log.WarnContext(running, "cannot prepare for a reboot", "err", err)
		}
		stop(context.Cause(ctx))
		return ctx.Err()
	})
	return s.node.Run(running, edits)
}

// stopInOrder stops dependents before their dependencies, and runs their pre_stop hooks, if the daemon has
// stopped because the host is shutting down. systemd stops Docker afterward.
func (s *Daemon) stopInOrder(ctx context.Context) {
	if ctx.Err() == nil {
		return
	}
	ctx, log := context.WithoutCancel(ctx), s.options.Log
	down, err := s.system.ShuttingDown(ctx)
	c, _ := s.replica.Current()
	shutdown := agent.Shutdown{Engine: s.engine, RunHook: docker.Hooks{Engine: s.engine}.Run}
	if down && shutdown.Plan(c, s.node.Agent.Containers()) {
		log.InfoContext(ctx, "the host is shutting down; stopping its containers in order")
		err = errors.Join(s.notify.ExtendTimeout(agent.ShutdownLimit+maintenance.LeaveLimit), shutdown.Run(ctx))
	}
	if err != nil {
		log.WarnContext(ctx, "cannot stop the containers in order", "err", err)
	}
}
