package supervisor

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/data/disks"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/data/witness"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/relays"
	"github.com/supervisord/supervisord/internal/ingress/balance"
	"github.com/supervisord/supervisord/internal/ingress/certs"
	"github.com/supervisord/supervisord/internal/ingress/frontpage"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/observe/databases"
	"github.com/supervisord/supervisord/internal/observe/health"
	"github.com/supervisord/supervisord/internal/observe/history"
	"github.com/supervisord/supervisord/internal/observe/probe"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/specsync"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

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
	routes := &balance.DirectRoutes{Host: o.Host, Network: balance.Kernel{}, Inspect: s.engine.Inspect, Log: o.Log}
	s.assembleHost(p, routes)
	own := s.relays()
	s.system.RunContainer = func(ctx context.Context) error { return relays.Checks{Relays: own}.RunFor(ctx, 5*time.Second) }
	s.data = docker.NewData(s.engine, own.Image)
	parts := s.nodeParts(self, p, routes, own)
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
	s.files = s.newFileServer()
	s.assembleSandbox()
	if s.wire != nil {
		s.member = membership.NewMember(membership.Options{
			StateDir: o.StateDir, Record: *m, Self: self, Cluster: s.node.Cluster, Store: s.store,
			Peers: s.node.Peers, Identity: s.wire, Log: o.Log.With("part", "membership"),
		})
	}
	return nil
}

// assembleHost creates the components for nginx, the history and this host's health.
func (s *Daemon) assembleHost(p *probe.Prober, routes *balance.DirectRoutes) {
	o := s.options
	s.balance = balance.New(balance.Options{
		Binary: o.Nginx.Binary, PIDFile: o.Nginx.PIDFile, ErrorLog: o.Nginx.ErrorLog,
		AccessLog: o.Nginx.AccessLog, Conf: o.Nginx.Conf, Dir: o.Nginx.Dir,
		Status: o.Nginx.Status, AlwaysReload: o.Nginx.AlwaysReload, Cluster: s.routingState(), Log: o.Log.With("part", "nginx"),
		Container: func(name string) nginx.Container { return nginxIn{s.engine.NginxContainer(name)} }, Routes: routes,
		Complete: compose.WithExplicitBuffering, BootMark: s.bootMark(),
	})
	s.history = history.NewRecorder(history.RecorderOptions{
		Dir: filepath.Join(o.StateDir, "history"), Host: o.Host, Cluster: s.replica,
		Settled: func() bool { return s.node.Cluster.Settled() },
		Machine: func() exchange.Machine { return s.health.MachineUse() }, Log: o.Log.With("part", "history"),
	})
	s.health, s.system = s.reporter(p), s.newMachine()
	s.disks = &disks.Watcher{
		Host: o.Host, Cluster: s.replica, Engine: s.engine, History: s.history, Machine: s.health.MachineUse,
		Log: o.Log.With("part", "disks"),
	}
}

// bootMark returns lbconfig.Config.BootMark. Only the systemd service has one, because other daemons may share a host
// and do not start at a boot. systemd removes RunDir when the daemon stops, so the mark is not in there.
func (s *Daemon) bootMark() string {
	if s.options.Getenv("NOTIFY_SOCKET") == "" {
		return ""
	}
	return "/run/supervisord-routed"
}

// nodeParts returns the parts that a node has even if no host can join its cluster.
func (s *Daemon) nodeParts(self state.RegisterHost, p *probe.Prober, routes *balance.DirectRoutes, own *relays.Engine) node.Parts {
	o := s.options
	counts := balance.DirectTraffic{Routes: routes, Logs: s.access, Sockets: sample.InFlight}
	long := counts
	long.Sockets = func(ipv6 bool) (map[string]int, error) {
		// The margin covers a request that nginx sent just after it confirmed the drain.
		return sample.InFlightFor(state.DefaultDrain-time.Second, ipv6)
	}
	checks := prober{p, routes, &s.sockets}
	responses := &traffic.Counter{Logs: counts, Current: s.replica.Current}
	return node.Parts{
		Self: self, Listen: o.Nginx.Listen, Status: o.Nginx.Status, Grace: o.HostGrace,
		Log: s.store, Replica: s.replica, Peers: s.peers(),
		Engine: s.engine, HasFiles: s.engine.HasFiles, RunHook: docker.Hooks{Engine: s.engine}.Run, Balance: s.balance,
		LacksWAL: lacksWAL(s.engine), Work: s.sampler, Redirect: checks.Redirect,
		Prober: checks, Visit: frontpage.Over(p), Sampler: s.sampler, Access: responses.Read, Connections: s.connections, InFlight: counts.InFlight,
		LongRequests: func() (map[string]int, error) { return long.InFlight(true) },
		File:         specsync.NewDiskFile(o.Config, o.StateDir), Others: s.engine,
		Certs: &certs.CertifierOptions{
			Keys: s.keys, NginxDir: o.Nginx.Dir, ListenTLS: o.Nginx.ListenTLS,
			Challenges: s.listeners.Challenge, Pages: s.publicPage(),
		},
		ImageFiles: s.copierOptions(),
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
		Admit:      s.balance.Admit,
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
		Host: s.options.Host, HasImage: docker.HasPinned(s.engine), MissingJobImages: s.jobImages.Missing,
		Cluster: s.replica, Nginx: s.options.Nginx.Status, Routing: s.balance.Routing, Uncounted: s.balance.Uncounted,
		LimitReached: s.balance.LimitReached, UntrustedProxy: s.balance.UntrustedProxy, EarlyHints: s.balance.EarlyHints,
		LimitsExceeded: s.balance.LimitsExceeded, Raft: s.raft, Unfiltered: s.unfiltered, Netfilter: os.DirFS("/proc/sys/net/netfilter"),
		Engine: s.engine.Ping, Machine: machine.Measure,
		Address: func(instance string) (address, ip string, ok bool) { return agent.AddressesOf(s.node.Agent)(instance) },
		Probe:   p.Check,
		Certificates: func() (status, detail string, ok bool) {
			c, _ := s.replica.Current()
			return health.CertsHealth(c, s.replica.Now(), s.node.Certs.Problems())
		},
		DomainsOffline: func() string { return s.node.Certs.DomainsOffline() },
	}
	if s.wire != nil {
		o.DropsLargePackets = s.wire.DropsLargePackets
		// The node and the member are created after the reporter.
		o.RecoveryFailures = func() map[string]string { return s.node.Tasks.RecoveryFailures() }
		o.WhyUnfit = func() string { return s.node.Agent.WhyUnfit() }
		o.Removed = func() bool { return s.member.Removed() }
	}
	return health.NewReporter(o)
}
