package daemon

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"time"

	"github.com/supervisord/supervisord/lbconfig/nginx"
	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/raftstore/pki"
	"github.com/supervisord/supervisord/raftstore/wire"
	"github.com/supervisord/supervisord/supervisor/agent"
	"github.com/supervisord/supervisord/supervisor/balance"
	"github.com/supervisord/supervisord/supervisor/certs"
	"github.com/supervisord/supervisord/supervisor/compose"
	"github.com/supervisord/supervisord/supervisor/compose/watch"
	"github.com/supervisord/supervisord/supervisor/databases"
	"github.com/supervisord/supervisord/supervisor/engine"
	"github.com/supervisord/supervisord/supervisor/engine/relays"
	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/health"
	"github.com/supervisord/supervisord/supervisor/history"
	"github.com/supervisord/supervisord/supervisor/idle"
	"github.com/supervisord/supervisord/supervisor/images"
	"github.com/supervisord/supervisord/supervisor/instances"
	"github.com/supervisord/supervisord/supervisor/internal/containers/tags"
	"github.com/supervisord/supervisord/supervisor/internal/ingress/direct"
	"github.com/supervisord/supervisord/supervisor/internal/ingress/portguard"
	"github.com/supervisord/supervisord/supervisor/internal/ingress/served"
	"github.com/supervisord/supervisord/supervisor/internal/maintenance/hostos"
	"github.com/supervisord/supervisord/supervisor/internal/node"
	"github.com/supervisord/supervisord/supervisor/internal/pool/bootstrap"
	"github.com/supervisord/supervisord/supervisor/internal/pool/checks"
	"github.com/supervisord/supervisord/supervisor/internal/postgres/rehearsal/sandbox"
	"github.com/supervisord/supervisord/supervisor/internal/redact"
	"github.com/supervisord/supervisord/supervisor/internal/storage/filling"
	"github.com/supervisord/supervisord/supervisor/internal/storage/volumes"
	"github.com/supervisord/supervisord/supervisor/internal/storage/witness"
	"github.com/supervisord/supervisord/supervisor/internal/symptoms"
	"github.com/supervisord/supervisord/supervisor/listen"
	"github.com/supervisord/supervisord/supervisor/membership"
	"github.com/supervisord/supervisord/supervisor/peer"
	"github.com/supervisord/supervisord/supervisor/probe"
	"github.com/supervisord/supervisord/supervisor/replica"
	"github.com/supervisord/supervisord/supervisor/sample"
	"github.com/supervisord/supervisord/supervisor/seal"
	"github.com/supervisord/supervisord/supervisor/specsync"
	"github.com/supervisord/supervisord/supervisor/state"
	"github.com/supervisord/supervisord/supervisor/tasks"
	"github.com/supervisord/supervisord/systemd"
)

// Daemon is the daemon of one host. New opens everything that can fail, and
// Run runs until its context is done.
type Daemon struct {
	options   Options
	replica   *replica.Replica
	store     *raftstore.Store
	engine    *engine.Engine
	pulls     images.Tracker
	fetcher   *images.Fetcher
	binary    *bootstrap.Binary
	logs      *instances.SavedLogs
	jobImages *images.JobImages
	tags      *tags.Mover
	data      engine.Data
	helpers   relays.Helpers
	sampler   *sample.Sampler
	access    sample.AccessLogs
	listeners *listen.Listeners
	file      compose.File
	keys      *seal.Ring
	project   *projectParts
	node      *node.Node
	health    *health.Reporter
	balance   *balance.Nginx
	history   *history.Recorder
	disks     *filling.Watcher
	system    *hostos.Machine
	checks    *checks.Host
	sandbox   *sandbox.Host
	// ports is nil unless the daemon is a systemd service.
	ports *portguard.Guard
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
		notify: systemd.FromEnv(o.Getenv), binary: &bootstrap.Binary{Path: runningBinary},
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

// openEngine connects to Docker. Missing images are fetched from other hosts
// first.
func (s *Daemon) openEngine(ctx context.Context, cluster string) error {
	log := s.options.Log.With("part", "engine")
	fetch := &images.Fetcher{Host: s.options.Host, Cluster: s.replica, Peers: s.peers(), Pulls: &s.pulls, Log: log}
	subnets, err := engine.ParseSubnets(s.options.ProjectSubnets)
	if err != nil {
		return fmt.Errorf("project-subnets: %w", err)
	}
	subnets.Avoid = s.hostAddresses
	s.tags = &tags.Mover{File: filepath.Join(s.options.StateDir, "fetched-images"), Log: log}
	s.engine, err = engine.Dial(ctx, engine.Options{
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
	s.tags.Engine = engine.Names{Engine: s.engine}
	s.logs = &instances.SavedLogs{
		Dir: filepath.Join(s.options.StateDir, "logs"), Tail: engineLogs(s.engine),
		Key: func(ctx context.Context) ([]byte, error) {
			return s.node.Certs.Derive(ctx, "logs of removed instances")
		},
	}
	s.jobImages = &images.JobImages{
		Host: s.options.Host, Cluster: s.replica, Has: engine.HasPinned(s.engine), Fetch: s.engine.Fetch,
	}
	return nil
}

// self returns the information that this host registers with the cluster.
func (s *Daemon) self(ctx context.Context, m *membership.Record) (state.RegisterHost, error) {
	use, err := sample.Host(ctx, s.options.StateDir)
	if err != nil {
		return state.RegisterHost{}, fmt.Errorf("measure this host: %w", err)
	}
	h := state.RegisterHost{
		Name: s.options.Host, Address: s.options.Address, Version: s.options.Version, Server: s.store.ID(),
		CPUs: use.CPUs, Memory: int64(use.MemoryTotal), Labels: s.options.Labels, Format: state.Format, Surveys: true,
		Platform: runtime.GOOS + "/" + runtime.GOARCH,
	}
	if m != nil {
		h.Peer = m.Advertise
	}
	return h, nil
}

// assemble builds this host's node from real parts.
func (s *Daemon) assemble(ctx context.Context, m *membership.Record) (err error) {
	o := s.options
	s.sampler, err = sample.New(sample.Options{Source: engineStats(s.engine)})
	if err != nil {
		return fmt.Errorf("sampler: %w", err)
	}
	s.access = sample.AccessLogs{sample.NewAccessLog(o.Nginx.AccessLog), sample.NewAccessLog(nginx.RequestLog(o.Nginx.AccessLog))}
	self, err := s.self(ctx, m)
	if err != nil {
		return err
	}
	p := probe.New()
	routes := &direct.Routes{Host: o.Host, Network: direct.Kernel{}, Inspect: s.engine.Inspect, Log: o.Log}
	traffic := direct.Traffic{Routes: routes, Logs: s.access, Sockets: sample.InFlight}
	s.balance = balance.New(balance.Options{
		Binary: o.Nginx.Binary, PIDFile: o.Nginx.PIDFile, ErrorLog: o.Nginx.ErrorLog,
		AccessLog: o.Nginx.AccessLog, Conf: o.Nginx.Conf, Dir: o.Nginx.Dir,
		Status: o.Nginx.Status, AlwaysReload: o.Nginx.AlwaysReload, Cluster: s.replica, Log: o.Log.With("part", "nginx"),
		Container: func(name string) nginx.Container { return nginxIn{s.engine.NginxContainer(name)} }, Routes: routes,
		Complete: compose.WithExplicitBuffering,
	})
	s.history = history.NewRecorder(history.RecorderOptions{
		Dir: filepath.Join(o.StateDir, "history"), Host: o.Host, Cluster: s.replica,
		Settled: func() bool { return s.node.Cluster.Settled() },
		Machine: func() exchange.Machine { return s.health.MachineUse() }, Log: o.Log.With("part", "history"),
	})
	s.health, s.system = s.reporter(p), s.newMachine()
	s.disks = &filling.Watcher{
		Host: o.Host, Cluster: s.replica, Engine: s.engine, History: s.history, Machine: s.health.MachineUse,
		Log: o.Log.With("part", "disks"),
	}
	own := s.relays()
	responses := &served.Counter{Logs: traffic, Current: s.replica.Current}
	s.data = engine.NewData(s.engine, own.Image)
	parts := node.Parts{
		Self: self, Listen: o.Nginx.Listen, Status: o.Nginx.Status, Grace: o.HostGrace,
		Log: s.store, Replica: s.replica, Peers: s.peers(),
		Engine: s.engine, HasFiles: s.engine.HasFiles, RunHook: engine.Hooks{Engine: s.engine}.Run, Balance: s.balance,
		Prober: prober{p, routes}, Sampler: s.sampler, Access: responses.Read, Connections: s.connections, InFlight: traffic.InFlight,
		File: specsync.NewDiskFile(o.Config, o.StateDir), Others: s.engine,
		Certs: &certs.CertifierOptions{
			Keys: s.keys, NginxDir: o.Nginx.Dir, ListenTLS: o.Nginx.ListenTLS,
			Challenges: s.listeners.Challenge, Pages: s.publicPage(),
		},
		Tasks: &tasks.Options{
			Containers: databaseContainers{s.engine}, Data: s.data, Getenv: o.Getenv,
			Notes: filepath.Join(o.StateDir, "tasks"), Cache: filepath.Join(o.StateDir, "cache"),
			Machine: witness.Fingerprint(), HasProject: s.project.host.Follows, Directories: s.engine.Directories,
		},
		Databases:  &databases.Options{Containers: databaseContainers{s.engine}},
		Runtime:    metricCommands{s.engine},
		Journal:    s.history.Decisions,
		Record:     s.history.Take,
		Routes:     responses.Routes.Take,
		Activity:   s.balance.Activity,
		Conditions: s.balance.Conditions,
		UIURL:      s.listeners.URL(),
		Logger:     o.Log,
		Health:     s.health,
		Disk:       s.disks.Facts,
		System:     s.system,
		Recorded:   s.allHistory(),
		Names:      s.namesOptions(own),
		Helpers:    s.helperParts(own),
		Archiver:   s.archiverOptions(own),
		Tunnels:    s.tunnelOptions(own),
		Guard:      s.guardParts(own.Dirs),
		Releases:   s.newReleases(),
		Project:    s.project.host,
		Logs:       s.logs,
		History:    s.history,
		UserData:   s.bootstrapSource().UserData,
		HandOver:   s.handOverPoolHost,
	}
	parts.Removal = s.removalSteps()
	parts.OpenProvider = s.openProvider
	if s.wire != nil {
		parts.Network, parts.Pairs = s.networkOptions(own), s.pairOptions(own)
		parts.DiskMark = filepath.Join(o.StateDir, "disk-mark")
		parts.Tasks.FetchImage = s.engine.Fetch
		s.checks = s.newChecks(own)
		parts.CheckMachine = s.checks.Run
	}
	s.guardPorts(ctx, &parts, own)
	s.node = node.Assemble(parts)
	s.assembleSandbox()
	if s.wire != nil {
		s.member = membership.NewMember(membership.Options{
			StateDir: o.StateDir, Record: *m, Self: self, Cluster: s.node.Cluster, Store: s.store,
			Peers: s.node.Peers, Identity: s.wire, Log: o.Log.With("part", "membership"),
		})
	}
	return nil
}

// reporter returns the health reporter for this host and its dependencies.
func (s *Daemon) reporter(p *probe.Prober) *health.Reporter {
	machine := sample.NewMachine(s.options.StateDir, func(ctx context.Context) (string, error) {
		info, err := s.engine.Info(ctx)
		return info.DataRoot, err
	})
	machine.ImageRoot = func(ctx context.Context) string {
		_, images := s.engine.Roots(ctx)
		return images
	}
	o := health.Options{
		Host: s.options.Host, HasImage: engine.HasPinned(s.engine), MissingJobImages: s.jobImages.Missing,
		Cluster: s.replica, Nginx: s.options.Nginx.Status, Routing: s.balance.Routing, Uncounted: s.balance.Uncounted,
		LimitReached: s.balance.LimitReached, UntrustedProxy: s.balance.UntrustedProxy, EarlyHints: s.balance.EarlyHints,
		Raft: s.raft, Unfiltered: s.unfiltered,
		Engine: s.engine.Ping, Machine: machine.Measure,
		Address: func(instance string) (address, ip string, ok bool) { return agent.AddressesOf(s.node.Agent)(instance) },
		Probe:   p.Check,
		Certificates: func() (status, detail string, ok bool) {
			c, _ := s.replica.Current()
			return symptoms.CertsHealth(c, s.replica.Now(), s.node.Certs.Problems())
		},
		DomainsOffline: func() string { return s.node.Certs.DomainsOffline() },
	}
	if s.wire != nil {
		o.DropsLargePackets = s.wire.DropsLargePackets
		// The node and the member are created after the reporter.
		o.RecoveryFailures = func() map[string]string { return s.node.Tasks.RecoveryFailures() }
		o.Removed = func() bool { return s.member.Removed() }
	}
	return health.NewReporter(o)
}

// Run runs until the context is done or a component fails, and returns the
// cause. Containers and nginx keep running afterward.
func (s *Daemon) Run(ctx context.Context) error {
	log := s.options.Log
	if err := s.clearRestartedHelpers(ctx); err != nil {
		log.WarnContext(ctx, "cannot remove outdated helper containers", "err", err)
	}
	edits := make(chan specsync.Edit)
	// The node has the loops that the simulation also runs. The rest needs a real host.
	parts := append(s.node.Loops(edits),
		func(ctx context.Context) error {
			file := specsync.NewDiskFile(s.options.Config, s.options.StateDir)
			return specsync.WatchInputs(ctx, watch.SpecsWithMore(s.file, s.project.host.Paths), file, edits, log)
		},
		func(ctx context.Context) error { return s.project.copies.Run(ctx, s.node.Cluster.Settled) },
		func(ctx context.Context) error { return s.listeners.Serve(ctx, s.backend()) },
		func(ctx context.Context) error { return s.notify.Watchdog(ctx, s.node.Alive) },
		s.health.Run, s.history.Run, s.announce, s.runPorts, s.store.Watch, s.engine.OneOffs().Sweep,
		s.system.Run, s.disks.Run, volumes.Meter{
			Host: s.options.Host, Cluster: s.node.Cluster, Engine: s.engine, Urgent: s.disks.Runaway, Log: log.With("part", "volumes"),
		}.Run,
		func(ctx context.Context) error { return s.unapplied().Run(ctx, s.node.Cluster) },
		images.NewGC(s.node.Cluster, removeImage(s.engine), log.With("part", "images")).Run, s.jobImages.Run, s.keepForSleep,
		func(ctx context.Context) error { return s.tags.Run(ctx, s.node.Cluster) },
		engine.NetworkGC{Engine: s.engine, Current: s.replica.Current, Connected: s.node.Cluster.Connected}.Run,
	)
	if s.member != nil {
		parts = append(parts, s.member.Run, s.serveHosts, s.handOver)
	}
	if s.options.Idle != nil {
		parts = append(parts, idle.Watcher{Cluster: s.replica, Machine: s.health.MachineUse, Set: s.options.Idle}.Run)
	}
	return s.runUntilLeft(ctx, parts...)
}

// serveHosts serves other hosts and joining hosts.
func (s *Daemon) serveHosts(ctx context.Context) error {
	log := s.options.Log.With("part", "peer")
	services := s.node.Services(s.store, imageSource{s.engine, &s.pulls, s.imageCopies()}, s.instances(), s.balance)
	services.History = s.history
	services.Project = s.project.host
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
	machines := bootstrap.Server{Cluster: s.node.Cluster, Binary: s.binary, Log: log}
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
