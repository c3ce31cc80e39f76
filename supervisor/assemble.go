package supervisor

import (
	"context"
	"io"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/raftstore/pki"
	"github.com/supervisord/supervisord/supervisor/adoption"
	"github.com/supervisord/supervisord/supervisor/agent"
	"github.com/supervisord/supervisord/supervisor/appmetric"
	"github.com/supervisord/supervisord/supervisor/balance"
	"github.com/supervisord/supervisord/supervisor/certs"
	"github.com/supervisord/supervisord/supervisor/databases"
	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/forecast"
	"github.com/supervisord/supervisord/supervisor/history"
	"github.com/supervisord/supervisord/supervisor/images"
	"github.com/supervisord/supervisord/supervisor/instances"
	"github.com/supervisord/supervisord/supervisor/internal/containers/ordered"
	"github.com/supervisord/supervisord/supervisor/internal/containers/owners"
	"github.com/supervisord/supervisord/supervisor/internal/containers/removal"
	"github.com/supervisord/supervisord/supervisor/internal/ingress/publish"
	"github.com/supervisord/supervisord/supervisor/internal/ingress/wake"
	"github.com/supervisord/supervisord/supervisor/internal/maintenance"
	"github.com/supervisord/supervisord/supervisor/internal/names"
	"github.com/supervisord/supervisord/supervisor/internal/pool"
	"github.com/supervisord/supervisord/supervisor/internal/postgres/locks"
	"github.com/supervisord/supervisord/supervisor/internal/postgres/pitr"
	"github.com/supervisord/supervisord/supervisor/internal/postgres/standby"
	"github.com/supervisord/supervisord/supervisor/internal/postgres/tunnel"
	"github.com/supervisord/supervisord/supervisor/lead"
	"github.com/supervisord/supervisord/supervisor/membership"
	"github.com/supervisord/supervisord/supervisor/network"
	"github.com/supervisord/supervisord/supervisor/notify"
	"github.com/supervisord/supervisord/supervisor/peer"
	"github.com/supervisord/supervisord/supervisor/problems"
	"github.com/supervisord/supervisord/supervisor/release"
	"github.com/supervisord/supervisord/supervisor/replica"
	"github.com/supervisord/supervisord/supervisor/sample"
	"github.com/supervisord/supervisord/supervisor/specsync"
	"github.com/supervisord/supervisord/supervisor/state"
	"github.com/supervisord/supervisord/supervisor/tasks"
	"github.com/supervisord/supervisord/supervisor/telemetry"
)

// Log is the Raft log as used by a node. *raftstore.Store implements it.
type Log interface {
	replica.Log
	certs.Log
	// HandOver transfers the leadership, to one of the named servers if any are
	// given.
	HandOver(ctx context.Context, among ...string) error
	// InContact reports whether a message from another server arrived recently.
	InContact(server string) bool
}

// Peers combines the calls that the components make to other hosts' daemons, by
// address. *peer.Client implements it.
type Peers interface {
	clusterPeers
	workPeers
	instancePeers
}

type clusterPeers interface {
	replica.Peers
	membership.Peers
	telemetry.Peers
	lead.Peers
	lead.Source
}

type workPeers interface {
	tasks.Peers
	images.Peers
	release.Peers
	adoption.Peers
	certs.Peers
}

type instancePeers interface {
	instances.Peers
	balance.Peers
	history.Peers
	// Ping checks whether a daemon is reachable.
	Ping(ctx context.Context, address string) error
}

var _ Peers = (*peer.Client)(nil)

// Sampler takes one sample of each container per call. Containers that could
// not be measured are omitted from the samples and named in the error.
type Sampler interface {
	Sample(ctx context.Context, now time.Time, targets []sample.Target) ([]autoscale.Sample, error)
}

// Parts holds a node's dependencies: the Raft log, this host's copy of the
// state, the other hosts, and this host's Docker, nginx and samplers. Optional
// fields are documented as such.
type Parts struct {
	// Self is the information that this host registers with the cluster.
	Self state.RegisterHost
	// Listen holds nginx's public addresses if the compose file specifies none.
	// Status is the address of nginx's local status server.
	Listen []string
	Status string
	// Grace is how long another host may be unreachable before its instances
	// are replaced.
	Grace   time.Duration
	Log     Log
	Replica *replica.Replica
	// Peers is nil in a single-host cluster that no host can join.
	Peers   Peers
	Engine  agent.Engine
	Balance agent.LoadBalancer
	Prober  agent.Prober
	Sampler Sampler
	// Access returns what nginx has logged since the last call, by instance
	// address. It is nil if there is no access log.
	Access      func() (map[string]accesslog.Counts, error)
	Connections func(address string) (int, error)
	// HasFiles is as in agent.Options.
	HasFiles func(ctx context.Context, container, dir string) (bool, error)
	// InFlight counts the requests awaiting a response, by address. It includes
	// IPv6 addresses only if ipv6 is set. It may be nil.
	InFlight func(ipv6 bool) (map[string]int, error)
	// Dial connects to an instance on another host. If it is nil, TCP is used.
	Dial func(ctx context.Context, address string) error
	File specsync.File
	// Others lists the containers of other tools. nil disables adoption.
	Others adoption.Engine
	// Certs and Tasks are the options of those components, to which Assemble
	// adds the cluster. nil disables the component.
	Certs *certs.CertifierOptions
	Tasks *tasks.Options
	// Databases holds the options of the database monitor, to which Assemble
	// adds the cluster. nil disables it.
	Databases *databases.Options
	// Runtime runs the commands that print application metrics. nil disables
	// those metrics.
	Runtime appmetric.Runtime
	// Network holds the options of the component that reaches services on other
	// hosts by name, to which Assemble adds the cluster. nil disables it.
	Network *network.Options
	// Journal stores decisions, and Record stores this host's measurements.
	// They are nil in simulations.
	Journal lead.Journal
	Record  func(exchange.Report)
	Logger  *slog.Logger

	// runHook is agent.Options.RunHook.
	runHook func(ctx context.Context, container string, h state.Hook, output io.Writer) (int, error)
	// health reports on this host. Nil disables alerts and notifications.
	health hostHealth
	// disk reports on this host's disks. It may be nil.
	disk func() problems.Disk
	// system updates and reboots this host. Nil disables maintenance.
	system maintenance.System
	// recorded reads the history of all hosts. Nil disables forecasts.
	recorded forecast.Recorder
	// releases deploys compose files; Assemble fills in the cluster. Nil disables
	// image pinning and the image check before a rollback.
	releases *release.Releases
	// names holds the options of the component that balances service names. Nil disables it.
	names *names.Options
	// tunnels holds the options of the component that carries database replication. Nil disables it.
	tunnels *tunnel.Options
	// removal has the steps that delete the leftovers of a removed side project.
	removal []removal.Step
	// activity polls nginx. Nil keeps all sites awake.
	activity wake.Poll
	// uiURL is notify.Options.UIURL.
	uiURL string
	// project is specsync.Sync.Project.
	project specsync.Project
	// archiver holds the options of the component that archives WAL. It needs Certs, Tasks and tunnels. Nil disables it.
	archiver *pitr.Options
	// pairs holds the options of the component that operates PostgreSQL standbys. Nil disables it.
	pairs *standby.Options
	// guard connects the guard of migrations to this host. Nil disables it.
	guard *guardParts
	// history records the reports of pool hosts. It may be nil.
	history *history.Recorder
	// logs stores the logs of removed instances. It may be nil.
	logs *instances.SavedLogs
	// openProvider, userData and handOver are as in pool.Manager. A nil openProvider disables the host pool.
	openProvider func(spec state.Spec, cluster string) (pool.Provider, error)
	userData     func(c state.Cluster, name string, token pki.Token) ([]byte, error)
	handOver     func(ctx context.Context, host string) error
	// checkMachine is pool.Manager.Check.
	checkMachine func(ctx context.Context, c state.Cluster, machine state.Host, check state.MachineCheck) (string, error)
}

// Node is one host's part of the cluster, without the edges that only a real
// host has: sockets, signals and systemd.
type Node struct {
	cluster   *replica.Cluster
	log       Log
	peers     Peers
	agent     *agent.Agent
	collector *telemetry.Collector
	frames    *telemetry.Standby
	board     *databases.Board
	observer  *telemetry.Observer
	sender    *telemetry.Sender
	leader    *lead.Leader
	view      *lead.View
	sync      *specsync.Sync
	// These are nil if the corresponding Parts are.
	discovery  *adoption.Discovery
	candidates *adoption.Candidates
	certs      *certs.Certifier
	databases  *databases.Watcher
	guard      *locks.Guard
	owners     *owners.Finder
	metrics    *appmetric.Reader
	tasks      *tasks.Runner
	network    *network.Network
	names      *names.Names
	tunnels    *tunnel.Tunnels
	archiver   *pitr.Archiver
	pairs      *standby.Standbys
	releases   *release.Releases
	health     hostHealth
	waker      *wake.Waker
	notifier   *notify.Sender
	history    *history.Recorder
	// optional is a pointer because Node was released as a comparable type.
	optional *optionalLoops
	started  time.Time
}

// optionalLoops lists the loops of the components that a node may lack.
type optionalLoops struct {
	always, whileLeading []func(context.Context) error
	// disk and system are as in Parts.
	disk        func() problems.Disk
	system      maintenance.System
	maintenance maintenance.Host
}

// addLoop adds a loop that runs as long as the node.
func (n *Node) addLoop(run func(context.Context) error) {
	n.optional.always = append(n.optional.always, run)
}

// addLeaderLoops adds loops that run alongside the planner while this host is the leader.
func (n *Node) addLeaderLoops(loops ...func(context.Context) error) {
	n.optional.whileLeading = append(n.optional.whileLeading, loops...)
}

// Assemble connects the components of one host without starting them. If Certs
// is set, the caller must Close the node.
func Assemble(p Parts) *Node {
	part := func(name string) *slog.Logger { return p.Logger.With("part", name) }
	n := &Node{optional: &optionalLoops{disk: p.disk}, log: p.Log, peers: p.Peers, health: p.health, history: p.history, started: time.Now()}
	n.cluster = replica.NewCluster(replica.Options{Replica: p.Replica, Log: p.Log, Peers: p.Peers, Self: p.Self, Logger: part("cluster")})
	host := p.Self.Name
	n.assembleWaker(&p)
	n.assembleAgentHelpers(p)
	n.agent = agent.New(n.agentOptions(p, part("agent")))
	n.collector, n.board = telemetry.NewCollector(n.cluster.Now), databases.NewBoard(n.cluster.Now)
	freshDatabases := n.assembleDatabases(p)
	if p.Runtime != nil {
		n.metrics = appmetric.New(appmetric.Options{
			Host: host, Cluster: n.cluster, Runtime: p.Runtime, Log: part("metrics"),
			Addresses: func() map[string]string { return runningAt(n.agent.Containers()) },
		})
		n.addLoop(n.metrics.Run)
	}
	if p.releases != nil {
		r := *p.releases
		r.Host, r.Cluster, r.Peers, r.BackUp = host, n.cluster, p.Peers, n.orders().BackUpBefore
		r.TakeBackups = n.orders().TakeBackups
		if p.Peers != nil {
			r.Ping = p.Peers.Ping
		}
		n.releases = &r
	}
	n.assembleLeader(p)
	n.view = lead.NewView(n.cluster, n.leader, p.Peers, part("leader"))
	n.sender = telemetry.NewSender(n.cluster, p.Peers, n.reported, part("telemetry"))
	n.observer = telemetry.NewObserver(n.observerOptions(p, freshDatabases, part("telemetry")))
	n.sync = n.newSync(p)
	n.assembleRemoval(p)
	if p.Others != nil {
		n.discovery = adoption.NewDiscovery(host, n.cluster, p.Others, part("adoption"))
		n.addLoop(n.discovery.Run)
		n.candidates = adoption.NewCandidates(host, n.cluster, p.Others, probeForeign(p.Prober), p.Peers)
	}
	return n
}

// assembleAgentHelpers creates the optional components that the agent depends on.
func (n *Node) assembleAgentHelpers(p Parts) {
	part := func(name string) *slog.Logger { return p.Logger.With("part", name) }
	host := p.Self.Name
	if p.Certs != nil {
		o := *p.Certs
		o.Host, o.Cluster, o.Log, o.Peers, o.Logger = host, n.cluster, p.Log, p.Peers, part("certs")
		n.certs = certs.NewCertifier(o)
		n.addLoop(n.certs.Run)
	}
	n.assembleNetwork(p)
	n.assembleNames(p)
	n.assembleTunnels(p)
	n.assemblePairs(p)
	if p.Tasks != nil {
		o := *p.Tasks
		o.Host, o.Cluster, o.Peers, o.Log = host, n.cluster, p.Peers, part("tasks")
		if n.certs != nil {
			o.Signer, o.Secret = backupSigner(n.certs), n.certs.Derive
		}
		if n.network != nil {
			o.Links = n.network.Settle
		}
		o.Spare = func() map[string]int64 { return problems.SpareDisk(n.view.Round().Facts) }
		n.tasks = tasks.NewRunner(o)
		n.addLoop(n.tasks.Run)
	}
	n.assembleArchiver(p)
}

// assembleLeader creates the planner and the other loops of the leader.
func (n *Node) assembleLeader(p Parts) {
	proposer := replica.NewProposer(p.Log, p.Replica)
	o := lead.Options{
		Host: p.Self.Name, Cluster: n.cluster, Log: proposer, Telemetry: n.collector, Databases: n.board.All,
		Peers: p.Peers, Journal: p.Journal, HandOver: p.Log.HandOver, Grace: p.Grace, Logger: p.Logger.With("part", "leader"),
	}
	if n.frames = n.newFrameCopier(p); n.frames != nil {
		o.Inherit = n.frames.HandOver
		n.addLoop(n.frames.Run)
	}
	if n.releases != nil {
		o.Reachable = n.releases.Reachable
		o.ReachableIn = func(ctx context.Context, project string, revision uint64) error {
			return n.releases.In(state.DeployTarget{Project: project}).Reachable(ctx, revision)
		}
	}
	if p.recorded != nil {
		log := p.Logger.With("part", "forecast")
		decisions := func() map[string]autoscale.Decision { return n.leader.Round().Decisions }
		memory := &forecast.Memory{Cluster: n.cluster, History: p.recorded, Log: log}
		days := &forecast.Days{Cluster: n.cluster, History: p.recorded, Decisions: decisions, Log: log}
		previewer := &forecast.Previewer{Cluster: n.cluster, History: p.recorded, Decisions: decisions, Log: log}
		o.Memory = memory.Found
		o.Outlook = func() (map[string]int, time.Time) { found := days.Outlook(); return found.Needed, found.FullAt }
		o.Expected = days.Expected
		n.addLeaderLoops(memory.Lead, days.Lead, previewer.Lead)
	}
	if n.health != nil {
		log := p.Logger.With("part", "notify")
		n.notifier = notify.NewSender(notify.Options{
			Host: p.Self.Name, Cluster: n.cluster, Alive: n.alive, UIURL: p.uiURL, Log: log,
			Problems: func() []problems.Problem { return problems.Find(n.symptoms()) },
		})
		n.addLeaderLoops(notify.Watcher{Look: n.symptoms, Log: proposer, Logger: log}.Lead, n.notifier.Lead)
		publisher := publish.Publisher{Cluster: n.cluster, Look: n.symptoms, Log: proposer, Logger: p.Logger.With("part", "publish")}
		n.addLeaderLoops(publisher.Lead)
	}
	n.assemblePool(p, proposer)
	n.assembleMaintenance(p, proposer)
	n.leader = lead.New(o)
}

func (n *Node) newSync(p Parts) *specsync.Sync {
	s := specsync.New(p.Self.Name, n.cluster, p.File, p.Logger.With("part", "specsync"))
	s.Project = p.project
	if n.releases != nil {
		s.CheckVersions, s.CheckMounts = n.releases.CheckVersions, n.releases.CheckMounts
		s.Pin = func(ctx context.Context, c state.Cluster, spec state.Spec) state.Spec {
			return n.releases.Pin(ctx, c, spec, func(string) bool { return false })
		}
	}
	return s
}

func (n *Node) agentOptions(p Parts, log *slog.Logger) agent.Options {
	o := agent.Options{
		Host: p.Self.Name, Address: p.Self.Address, Listen: p.Listen, Status: p.Status,
		Balance: p.Balance, Prober: p.Prober, Connections: p.Connections, HasFiles: p.HasFiles, RunHook: p.runHook,
		Replica: n.cluster, Report: n.cluster, Connected: n.cluster.Connected, Now: n.cluster.Now,
		Log: log,
	}
	o.Work, _ = p.Sampler.(agent.WorkReader)
	if p.logs != nil {
		o.SaveLog, o.SaveStoppedLog = p.logs.SaveFailed, p.logs.SaveStopped
	}
	if p.Peers != nil {
		o.Ping = func(ctx context.Context, h state.Host) error {
			if p.Log.InContact(h.Server) {
				return nil
			}
			return p.Peers.Ping(ctx, h.Peer)
		}
		o.Dial = p.Dial
	}
	if n.certs != nil {
		o.Certify, o.Pages = n.certs, p.Certs.Challenges.Addr().String()
	}
	runtime := ordered.Engine{Engine: p.Engine, Connected: n.cluster.Connected, Log: log}
	if n.names != nil {
		runtime.Names, o.Leave = n.names, n.names.Leave
	}
	if n.network != nil {
		runtime.Network = n.network
	}
	if n.pairs != nil {
		runtime.Standbys = n.pairs
	}
	o.Engine = runtime
	return o
}

func (n *Node) observerOptions(p Parts, freshDatabases func() []exchange.Database, log *slog.Logger) telemetry.Options {
	o := telemetry.Options{
		Host: p.Self.Name, Cluster: n.cluster, Measure: measure(p.Replica, n.agent.Containers, p.Sampler), Access: p.Access, InFlight: p.InFlight,
		Databases: freshDatabases, NoEngine: agent.OutageOf(n.agent), Suspect: n.agent.Suspect, Send: recorded(n.sender.Send, p.Record), Log: log,
	}
	if n.metrics != nil {
		o.Own = n.metrics.Values
	}
	if n.names != nil {
		o.Connections = n.names.Connections
	}
	if n.health != nil {
		o.Facts = n.facts
	}
	if n.waker != nil {
		o.Quiet = n.waker.Quiet
	}
	return o
}

// recorded returns a function that both sends and records reports.
func recorded(send, record func(exchange.Report)) func(exchange.Report) {
	if record == nil {
		return send
	}
	return func(r exchange.Report) {
		send(r)
		record(r)
	}
}

// reported processes a host's measurements while this host is the leader.
func (n *Node) reported(r exchange.Report) {
	n.collector.Report(r)
	n.board.Report(r)
	n.leader.Wake()
	if n.history != nil {
		n.history.TakeAsLeader(r)
	}
}

// Run runs the node until the context is done or a component fails.
func (n *Node) Run(ctx context.Context, edits <-chan specsync.Edit) error {
	return runAll(ctx, n.loops(edits)...)
}

// loops returns everything that a node runs, in the daemon and in the simulation.
func (n *Node) loops(edits <-chan specsync.Edit) []func(context.Context) error {
	parts := []func(context.Context) error{
		n.cluster.Run, n.agent.Run, n.observer.Run, n.sender.Run, n.view.Run,
		func(ctx context.Context) error { return n.sync.Run(ctx, edits) },
		func(ctx context.Context) error { return n.log.WhileLeader(ctx, n.leader.Lead) },
	}
	if len(n.optional.whileLeading) > 0 {
		parts = append(parts, func(ctx context.Context) error {
			return n.log.WhileLeader(ctx, func(ctx context.Context) error { return runAll(ctx, n.optional.whileLeading...) })
		})
	}
	return append(parts, n.optional.always...)
}

// runAll runs loops concurrently. The first error cancels the others and is returned.
func runAll(ctx context.Context, loops ...func(context.Context) error) error {
	g, ctx := errgroup.WithContext(ctx)
	for _, run := range loops {
		g.Go(func() error { return run(ctx) })
	}
	return g.Wait()
}

// Close releases what Assemble opened.
func (n *Node) Close() error {
	if n.certs == nil {
		return nil
	}
	return n.certs.Close()
}
