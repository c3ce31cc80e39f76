package supervisor

import (
	"context"
	"errors"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/idle"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/cluster/pool"
	"github.com/supervisord/supervisord/internal/data/disks"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/images"
	"github.com/supervisord/supervisord/internal/host/instances"
	"github.com/supervisord/supervisord/internal/host/upkeep"
	"github.com/supervisord/supervisord/internal/project/specsync"
	"github.com/supervisord/supervisord/internal/project/watch"
	"github.com/supervisord/supervisord/raftstore/wire"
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
	return s.runUntilLeft(ctx, edits)
}

// addServingLoops provides the loops that serve clients, other hosts and systemd, and that watch this host.
func (s *Daemon) addServingLoops(edits chan specsync.Edit) {
	l := &s.node.Loops
	l.FileWatcher = func(ctx context.Context) error {
		file := specsync.NewDiskFile(s.options.Config, s.options.StateDir)
		return specsync.WatchInputs(ctx, watch.SpecsWithMore(s.file, s.project.host.Paths), file, edits, s.options.Log)
	}
	l.API = func(ctx context.Context) error { return s.listeners.Serve(ctx, s.backend()) }
	l.Watchdog = func(ctx context.Context) error { return s.notify.Watchdog(ctx, s.node.Alive) }
	l.FileServer = s.serveFiles
	l.Announce = s.announce
	l.Health = s.health.Run
	l.History = s.history.Run
	l.Ports = s.runPorts
	l.RaftWatch = s.store.Watch
	l.System = s.system.Step
	l.Disks = s.disks.Run
	if s.member != nil {
		l.Membership = s.member.Run
		l.PeerAPI = s.serveHosts
		l.HandOver = s.handOver
	}
	if s.options.Idle != nil {
		l.Idle = idle.Watcher{Cluster: s.replica, Machine: s.health.MachineUse, Set: s.options.Idle}.Run
	}
}

// addEngineLoops provides the loops that maintain images, networks, volumes and mounted files.
func (s *Daemon) addEngineLoops() {
	l := &s.node.Loops
	host := s.options.Host
	log := s.options.Log
	cluster := s.node.Cluster
	l.Copies = s.project.copies.NewStep(cluster.Settled)
	l.OneOffs = s.engine.OneOffs().Sweep
	l.VolumeMeter = disks.Meter{
		Host: host, Cluster: cluster, Engine: s.engine, Urgent: s.disks.Runaway, Log: log.With("part", "volumes"),
	}.NewStep()
	l.Unapplied = s.unapplied().NewStep(cluster)
	l.ImageGC = images.NewGC(cluster, removeImage(s.engine), log.With("part", "images")).NewStep()
	l.JobImages = s.jobImages.Run
	l.Tags = s.tags.NewStep(cluster)
	l.NetworkGC = docker.NetworkGC{Engine: s.engine, Current: s.replica.Current, Connected: cluster.Connected}.NewStep()
	keepLog := log.With("part", "keep")
	l.KeepVolumes = upkeep.KeptVolumes{Host: host, Hold: s.data.HoldVolumes, Log: keepLog}.NewStep()
	l.KeepImages = upkeep.KeptImages{Host: host, Engine: s.engine, Store: s.imageCopies(), Log: keepLog}.NewStep()
}

// serveHosts serves other hosts and joining hosts.
func (s *Daemon) serveHosts(ctx context.Context) error {
	log := s.options.Log.With("part", "peer")
	services := s.node.Services(s.store, imageSource{s.engine, &s.pulls, s.imageCopies()}, s.instances(), s.balance)
	services.History = s.history
	services.Project = hostProject{s.project.host, s.engine}
	services.Files = s.files
	services.Checks = s.checks
	services.Registry = registry{s}
	services.Migrations = s.sandbox
	services.SavedLogs = instances.All{Host: s.options.Host, Local: s.instances()}
	sealKey := func(id string) []byte {
		key, err := s.keys.Key(id)
		if err != nil {
			return nil
		}
		return key
	}
	machines := pool.BootServer{Cluster: s.node.Cluster, Binary: s.binary, Log: log}
	joining := machines.Handler(membership.NewJoinHandler(s.node.Cluster, sealKey, log))
	return s.wire.Serve(ctx, s.withSources(peer.Handler(services, wire.Caller, log)), joining)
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
