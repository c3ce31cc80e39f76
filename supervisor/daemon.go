package supervisor

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/supervisord/supervisord/internal/cluster/maintenance"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/cluster/pool"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/data/disks"
	"github.com/supervisord/supervisord/internal/data/sandbox"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/relays"
	"github.com/supervisord/supervisord/internal/host/images"
	"github.com/supervisord/supervisord/internal/host/instances"
	"github.com/supervisord/supervisord/internal/host/ports"
	"github.com/supervisord/supervisord/internal/ingress/balance"
	"github.com/supervisord/supervisord/internal/ingress/fileserver"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/observe/health"
	"github.com/supervisord/supervisord/internal/observe/history"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/server/listen"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/raftstore/pki"
	"github.com/supervisord/supervisord/raftstore/wire"
	"github.com/supervisord/supervisord/systemd"
)

// Daemon is the daemon of one host. New opens everything that can fail, and
// Run runs until its context is done.
type Daemon struct {
	options   Options
	replica   *replica.Replica
	store     *raftstore.Store
	engine    *docker.Engine
	pulls     images.Tracker
	fetcher   *images.Fetcher
	binary    *pool.Binary
	logs      *instances.SavedLogs
	jobImages *images.JobImages
	tags      *images.TagMover
	data      docker.Data
	helpers   relays.Helpers
	sampler   *sample.Sampler
	access    sample.AccessLogs
	sockets   sample.Listeners
	listeners *listen.Listeners
	file      compose.File
	keys      *seal.Ring
	project   *projectParts
	node      *node.Node
	health    *health.Reporter
	balance   *balance.Nginx
	files     *fileserver.Server
	history   *history.Recorder
	disks     *disks.Watcher
	system    *maintenance.OS
	checks    *pool.Checker
	sandbox   *sandbox.Host
	// ports is nil unless the daemon is a systemd service.
	ports *ports.Guard
	// member and wire are nil in a single-host cluster that no host can join.
	member *membership.Member
	wire   *wire.Wire
	notify *systemd.Notifier
}

// New opens the state, creates a cluster if there is none, and binds all
// addresses. It starts nothing and touches no containers. The caller must Close
// the Daemon.
func New(ctx context.Context, o Options) (s *Daemon, err error) {
	m, err := membership.Read(o.StateDir)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(o.complete(m), o.Validate()); err != nil {
		return nil, fmt.Errorf("options: %w", err)
	}
	s = &Daemon{
		options: o, replica: replica.New(),
		file: compose.File{Path: o.Config, Overrides: o.Overrides, Environ: o.Environ}, keys: seal.New(o.StateDir),
		notify: systemd.FromEnv(o.Getenv), binary: &pool.Binary{Path: runningBinary},
	}
	o.Log = redact.Logger(o.Log, s.replica.Current)
	s.options.Log = o.Log
	defer func() {
		if err != nil {
			err = errors.Join(err, s.Close(context.WithoutCancel(ctx)))
			s = nil
		}
	}()
	s.project = s.newProject()
	if s.listeners, err = listen.Open(o.listeners(s.replica, m != nil)); err != nil {
		return s, err
	}
	if err := s.openLog(ctx, m); err != nil {
		return s, err
	}
	cluster, err := s.clusterID(ctx, m)
	if err != nil {
		return s, err
	}
	if err := s.openEngine(ctx, cluster); err != nil {
		return s, err
	}
	return s, s.assemble(ctx, m)
}

// openLog binds the peer address, if other hosts can join, and opens the Raft
// log.
func (s *Daemon) openLog(ctx context.Context, m *membership.Record) error {
	c := raftstore.Config{Dir: s.options.StateDir, Logger: s.options.Log.With("part", "raft")}
	if s.options.WAN {
		c.Timing = raftstore.WAN()
	}
	denied := membership.NewDenylist(s.replica)
	if m != nil {
		identity, err := pki.LoadIdentity(membership.IdentityPath(s.options.StateDir))
		if err != nil {
			return fmt.Errorf("this host's certificate: %w", err)
		}
		s.wire, err = wire.Listen(wire.Options{
			Listen: s.options.PeerListen, Advertise: m.Advertise, Identity: identity, Authority: authorityOf(s.replica),
			Denied: denied.Denied, Now: s.replica.Now, Log: s.options.Log.With("part", "wire"),
		})
		if err != nil {
			return listenError(err)
		}
		c.Transport = s.wire.Transport()
	}
	s.useKeys(ctx, m)
	var err error
	if s.store, err = raftstore.Open(ctx, c, s.replica); err != nil {
		return fmt.Errorf("state directory (--state-dir): %w", err)
	}
	denied.Use(s.store)
	if s.store.Fresh() && m.First() {
		if err := s.store.Bootstrap(ctx); err != nil {
			return fmt.Errorf("create a cluster: %w", err)
		}
	}
	return nil
}

// clusterID returns the ID of this host's cluster, creating the cluster if
// necessary.
func (s *Daemon) clusterID(ctx context.Context, m *membership.Record) (string, error) {
	return membership.Creation{
		StateDir: s.options.StateDir, Log: s.store, Propose: replica.NewProposer(s.store, s.replica).Propose,
		State: func() state.Cluster { c, _ := s.replica.Current(); return c },
		Ready: func(ctx context.Context) error {
			if !s.awaitsProject() {
				return s.file.Load(ctx)
			}
			s.options.Log.InfoContext(ctx, "there is no compose file yet; waiting for the first deploy", "config", s.options.Config)
			return nil
		},
	}.ClusterID(ctx, m)
}

// peers returns the client for other hosts, or nil in a single-host cluster
// that no host can join.
func (s *Daemon) peers() node.Peers {
	if s.wire == nil {
		return nil
	}
	return peer.NewClient(s.wire.Client())
}

// routingState returns the state for nginx and its files. After a boot, the host's own state may be empty.
func (s *Daemon) routingState() replica.Routing { return replica.Routing{Replica: s.replica} }

// openEngine connects to Docker. Missing images are fetched from other hosts
// first.
func (s *Daemon) openEngine(ctx context.Context, cluster string) error {
	log := s.options.Log.With("part", "engine")
	fetch := &images.Fetcher{Host: s.options.Host, Cluster: s.routingState(), Peers: s.peers(), Pulls: &s.pulls, Log: log}
	subnets, err := docker.ParseSubnets(s.options.ProjectSubnets)
	if err != nil {
		return fmt.Errorf("project-subnets: %w", err)
	}
	subnets.Avoid = s.hostAddresses
	s.tags = &images.TagMover{File: filepath.Join(s.options.StateDir, "fetched-images"), Log: log}
	s.engine, err = docker.Dial(ctx, docker.Options{
		Host: s.options.Docker, Cluster: cluster, Obtain: obtain(s.tags.After(s.fromCopyOr(fetch.Fetch))), Subnets: subnets, Log: log,
		Adopted: agent.AdoptedOn(s.replica, s.options.Host),
		Records: storageRecords{s.replica, s.options.Host},
		Source:  s.project.copies.Source,
	})
	if err != nil {
		return fmt.Errorf("container engine: %w", err)
	}
	fetch.Engine, s.fetcher = s.engine, fetch
	s.helpers.Cluster = cluster
	s.tags.Engine = docker.Names{Engine: s.engine}
	s.logs = &instances.SavedLogs{
		Dir: filepath.Join(s.options.StateDir, "logs"), Tail: engineLogs(s.engine),
		Key: func(ctx context.Context) ([]byte, error) {
			return s.node.Certs.Derive(ctx, "logs of removed instances")
		},
	}
	s.jobImages = &images.JobImages{
		Host: s.options.Host, Cluster: s.replica, Has: docker.HasPinned(s.engine), Fetch: s.engine.Fetch,
	}
	return nil
}

// Close closes everything that New opened.
func (s *Daemon) Close(ctx context.Context) error {
	var errs []error
	if s.listeners != nil {
		errs = append(errs, s.listeners.Close())
	}
	if s.node != nil {
		errs = append(errs, s.node.Close())
	}
	if s.sampler != nil {
		errs = append(errs, s.sampler.Close())
	}
	if s.access != nil {
		errs = append(errs, s.access.Close())
	}
	if s.project.stop != nil {
		s.project.stop()
	}
	if s.store != nil {
		errs = append(errs, s.store.Close(ctx))
	}
	if s.wire != nil {
		errs = append(errs, s.wire.Close())
	}
	if s.engine != nil {
		errs = append(errs, s.engine.Close())
	}
	return errors.Join(errs...)
}
