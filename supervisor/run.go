package supervisor

import (
	"context"
	"errors"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/idle"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/data/disks"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/images"
	"github.com/supervisord/supervisord/internal/host/upkeep"
	"github.com/supervisord/supervisord/internal/project/specsync"
	"github.com/supervisord/supervisord/internal/project/watch"
)

// Run runs until the context is done or a component fails, and returns the
// cause. Containers and nginx keep running afterward.
func (s *Daemon) Run(ctx context.Context) error {
	log := s.options.Log
	if err := s.clearRestartedHelpers(ctx); err != nil {
		log.WarnContext(ctx, "cannot remove outdated helper containers", "err", err)
	}
	edits := make(chan specsync.Edit)
	s.addServingLoops(edits)
	s.addEngineLoops()
	err := s.runUntilLeft(ctx, edits)
	if errors.Is(err, membership.ErrLeft) {
		// nginx keeps running, but reaches no instance, so a load balancer must stop using it.
		err = errors.Join(err, s.balance.Withdraw())
	}
	return err
}

// addServingLoops provides the loops that serve clients, other hosts and systemd, and that watch this host.
func (s *Daemon) addServingLoops(edits chan specsync.Edit) {
	l := &s.node.Loops
	l.Add("file watcher", follow.AnyState, func(ctx context.Context) error {
		file := specsync.NewDiskFile(s.options.Config, s.options.StateDir)
		return specsync.WatchInputs(ctx, watch.SpecsWithMore(s.file, s.project.host.Paths), file, edits, s.options.Log)
	})
	l.Add("API", follow.AnyState, func(ctx context.Context) error { return s.listeners.Serve(ctx, s.backend()) })
	l.Add("systemd watchdog", follow.AnyState, func(ctx context.Context) error { return s.notify.Watchdog(ctx, s.node.Alive) })
	l.Add("file server", follow.AnyState, s.serveFiles)
	l.Add("systemd readiness", follow.AnyState, s.announce)
	l.Add("host health", follow.AnyState, s.health.Run)
	l.Add("history", follow.AnyState, s.history.Run)
	l.Add("port filter", follow.AnyState, s.runPorts)
	l.Add("Raft log watcher", follow.AnyState, s.store.Watch)
	l.AddStep("operating system", follow.AnyState, s.system.Step)
	l.Add("disk watcher", follow.AnyState, s.disks.Run)
	if s.member != nil {
		l.Add("membership", follow.AnyState, s.member.Run)
		l.Add("peer API", follow.AnyState, s.serveHosts)
		l.Add("leadership handover", follow.AnyState, s.handOver)
	}
	if s.options.Idle != nil {
		l.Add("idle watcher", follow.AnyState, idle.Watcher{Cluster: s.replica, Machine: s.health.MachineUse, Set: s.options.Idle}.Run)
	}
}

// addEngineLoops provides the loops that maintain images, networks, volumes and mounted files.
func (s *Daemon) addEngineLoops() {
	l := &s.node.Loops
	host := s.options.Host
	log := s.options.Log
	cluster := s.node.Cluster
	l.AddStep("mounted files", follow.AnyState, s.project.copies.NewStep(cluster.Settled))
	l.Add("one-off container collector", follow.AnyState, s.engine.OneOffs().Sweep)
	l.AddStep("volume meter", follow.Current, disks.Meter{
		Host: host, Cluster: cluster, Engine: s.engine, Urgent: s.disks.Runaway, Log: log.With("part", "volumes"),
	}.NewStep())
	l.AddStep("unapplied settings", follow.Current, s.unapplied().NewStep(cluster))
	l.AddStep("image collector", follow.Current, images.NewGC(cluster, removeImage(s.engine), log.With("part", "images")).NewStep())
	l.Add("job images", follow.AnyState, s.jobImages.Run)
	l.AddStep("tag mover", follow.Current, s.tags.NewStep(cluster))
	l.AddStep("network collector", follow.Current, docker.NetworkGC{Engine: s.engine, Current: s.replica.Current, Connected: cluster.Connected}.NewStep())
	keepLog := log.With("part", "keep")
	l.AddStep("volumes of sleeping services", follow.Current, upkeep.KeptVolumes{Host: host, Hold: s.data.HoldVolumes, Log: keepLog}.NewStep())
	l.AddStep("images of sleeping services", follow.Current, upkeep.KeptImages{Host: host, Engine: s.engine, Store: s.imageCopies(), Log: keepLog}.NewStep())
}

// handOver transfers the leadership as soon as the context is done, without
// waiting for the other components to stop, which may take a while.
func (s *Daemon) handOver(ctx context.Context) error {
	<-ctx.Done()
	if err := membership.HandOver(context.WithoutCancel(ctx), s.store); err != nil {
		s.options.Log.WarnContext(ctx, "the other hosts will elect a leader only after a timeout", "err", err)
	}
	return ctx.Err()
}

// announce notifies systemd when the first round is complete, and again when
// the daemon stops.
func (s *Daemon) announce(ctx context.Context) error {
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for s.node.Alive() != nil {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
	}
	s.options.Log.InfoContext(ctx, "supervisord is ready", "host", s.options.Host, "api", s.listeners.Addr(), "socket", s.options.Socket())
	if err := s.notify.Ready(); err != nil {
		s.options.Log.WarnContext(ctx, "cannot notify systemd", "err", err)
	}
	<-ctx.Done()
	if err := s.notify.Stopping(); err != nil {
		s.options.Log.WarnContext(ctx, "cannot notify systemd", "err", err)
	}
	return ctx.Err()
}

// Run opens a Daemon and runs it until the context is done.
func Run(ctx context.Context, o Options) error {
	s, err := New(ctx, o)
	if err != nil {
		return err
	}
	err = s.Run(ctx)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		err = nil
	}
	return errors.Join(err, s.Close(context.WithoutCancel(ctx)))
}
