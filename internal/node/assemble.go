package node

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/lead"
	"github.com/supervisord/supervisord/internal/cluster/maintenance"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/cluster/statecheck"
	"github.com/supervisord/supervisord/internal/data/locks"
	"github.com/supervisord/supervisord/internal/data/pitr"
	"github.com/supervisord/supervisord/internal/data/standby"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/data/tunnel"
	"github.com/supervisord/supervisord/internal/data/witness"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/host/adoption"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/helpers"
	"github.com/supervisord/supervisord/internal/host/names"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/ingress/avoid"
	"github.com/supervisord/supervisord/internal/ingress/callback"
	"github.com/supervisord/supervisord/internal/ingress/certs"
	"github.com/supervisord/supervisord/internal/ingress/files"
	"github.com/supervisord/supervisord/internal/ingress/frontpage"
	"github.com/supervisord/supervisord/internal/ingress/publish"
	"github.com/supervisord/supervisord/internal/observe/appmetric"
	"github.com/supervisord/supervisord/internal/observe/databases"
	"github.com/supervisord/supervisord/internal/observe/forecast"
	"github.com/supervisord/supervisord/internal/observe/history"
	"github.com/supervisord/supervisord/internal/observe/telemetry"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/project/specsync"
	"github.com/supervisord/supervisord/internal/server/notify"
	"github.com/supervisord/supervisord/internal/state"
)

// Node is one host's part of the cluster, without the edges that only a real
// host has: sockets, signals and systemd.
type Node struct {
	Cluster   *replica.Cluster
	Log       Log
	Peers     Peers
	Agent     *agent.Agent
	Collector *telemetry.Collector
	frames    *telemetry.Standby
	board     *databases.Board
	Observer  *telemetry.Observer
	avoidance *avoid.Tracker
	sender    *telemetry.Sender
	Leader    *lead.Leader
	view      *lead.View
	sync      *specsync.Sync
	// These are nil if the corresponding Parts are.
	discovery  *adoption.Discovery
	Candidates *adoption.Candidates
	Certs      *certs.Certifier
	databases  *databases.Watcher
	Guard      *locks.Guard
	owners     *network.OwnerFinder
	metrics    *appmetric.Reader
	Tasks      *tasks.Runner
	Network    *network.Network
	Helpers    *helpers.Updater
	names      *names.Names
	tunnels    *tunnel.Tunnels
	archiver   *pitr.Archiver
	marker     *witness.Marker
	pairs      *standby.Standbys
	Releases   *deploy.Releases
	health     HostHealth
	Waker      *callback.Waker
	limiter    *callback.Limiter
	imageFiles *files.Copier
	visit      frontpage.Visitor
	requests   *longRequests
	Notifier   *notify.Sender
	history    *history.Recorder
	StateCheck *statecheck.Checker
	// Maintenance is the zero value if maintenance is disabled.
	Maintenance maintenance.Host
	Started     time.Time

	// disk and system are as in Parts.
	disk   func() problems.Disk
	system maintenance.System
	// Loops has the loops of the optional components. The daemon adds its loops before Run.
	Loops follow.Loops
}

// Assemble connects the components of one host without starting them. If Certs
// is set, the caller must Close the node.
func Assemble(p Parts) *Node {
	part := func(name string) *slog.Logger { return p.Logger.With("part", name) }
	n := &Node{disk: p.Disk, Log: p.Log, Peers: p.Peers, health: p.Health, history: p.History, Started: time.Now()}
	n.Cluster = replica.NewCluster(replica.Options{Replica: p.Replica, Log: p.Log, Peers: p.Peers, Self: p.Self, Logger: part("cluster")})
	host := p.Self.Name
	n.assembleStrikes(&p)
	n.assembleWaker(&p)
	n.assembleLimiter(&p)
	n.assembleAgentHelpers(p)
	n.assembleBorrower(p)
	n.assembleStateCheck(p)
	n.assembleImageFiles(p)
	if n.Network != nil {
		n.Loops.AddStep("broken links", follow.Current, n.linkReporter(p))
	}
	n.avoidance = avoid.New(p.Conditions, part("nginx"))
	n.Agent = agent.New(n.agentOptions(p, part("agent")))
	n.Collector, n.board = telemetry.NewCollector(n.Cluster.Now), databases.NewBoard(n.Cluster.Now)
	freshDatabases := n.assembleDatabases(p)
	if p.Runtime != nil {
		n.metrics = appmetric.New(appmetric.Options{
			Host: host, Cluster: n.Cluster, Runtime: p.Runtime, Log: part("metrics"),
			Addresses: func() map[string]string { return runningAt(n.Agent.Containers()) },
		})
		n.Loops.Add("application metrics", follow.AnyState, n.metrics.Run)
	}
	if p.Releases != nil {
		r := *p.Releases
		r.Host, r.Cluster, r.Peers, r.BackUp = host, n.Cluster, p.Peers, n.Orders().BackUpBefore
		r.TakeBackups = n.Orders().TakeBackups
		if p.Peers != nil {
			r.Ping = p.Peers.Ping
		}
		n.Releases = &r
	}
	n.assembleLeader(p)
	n.view = lead.NewView(n.Cluster, n.Leader, p.Peers, part("leader"))
	n.sender = telemetry.NewSender(n.Cluster, p.Peers, n.reported, part("telemetry"))
	n.Observer = telemetry.NewObserver(n.observerOptions(p, freshDatabases, part("telemetry")))
	n.sync = n.newSync(p)
	n.assembleRemoval(p)
	if p.Others != nil {
		n.discovery = adoption.NewDiscovery(host, n.Cluster, p.Others, part("adoption"))
		n.Loops.AddStep("adoption", follow.Current, n.discovery.NewStep())
		n.Candidates = adoption.NewCandidates(host, n.Cluster, p.Others, probeForeign(p.Prober), p.Peers)
	}
	return n
}

// assembleAgentHelpers creates the optional components that the agent depends on.
func (n *Node) assembleAgentHelpers(p Parts) {
	part := func(name string) *slog.Logger { return p.Logger.With("part", name) }
	host := p.Self.Name
	if p.Certs != nil {
		o := *p.Certs
		o.Host, o.Cluster, o.Log, o.Peers, o.Logger = host, n.Cluster, p.Log, p.Peers, part("certs")
		n.Certs = certs.NewCertifier(o)
		n.Loops.Add("certificates", follow.AnyState, n.Certs.Run)
	}
	if p.DiskMark != "" {
		n.marker = witness.NewMarker(host, p.DiskMark, n.Cluster, part("storage"))
		n.Loops.AddStep("disk mark", follow.Current, n.marker.Step)
	}
	n.assembleNetwork(p)
	n.assembleNames(p)
	n.assembleTunnels(p)
	n.assemblePairs(p)
	n.assembleHelpers(p)
	if p.Tasks != nil {
		o := *p.Tasks
		o.Host, o.Cluster, o.Peers, o.Log = host, n.Cluster, p.Peers, part("tasks")
		if n.Certs != nil {
			o.Signer = backupSigner(n.Certs)
			o.Secret = n.Certs.Derive
		}
		if n.Network != nil {
			o.Links = n.Network.Settle
		}
		o.Spare = func() map[string]int64 { return problems.SpareDisk(n.view.Round().Facts) }
		n.Tasks = tasks.NewRunner(o)
		n.Loops.Add("tasks", follow.CaughtUp, n.Tasks.Run)
	}
	n.assembleArchiver(p)
}

// assembleLeader creates the planner and the other loops of the leader.
func (n *Node) assembleLeader(p Parts) {
	proposer := replica.NewProposer(p.Log, p.Replica)
	o := lead.Options{
		Host: p.Self.Name, Cluster: n.Cluster, Log: proposer, Telemetry: n.Collector, Databases: n.board.All,
		Peers: p.Peers, Journal: p.Journal, HandOver: p.Log.HandOver, Grace: p.Grace, Logger: p.Logger.With("part", "leader"),
	}
	o.FrontPages = n.assembleFrontPages(p)
	if n.frames = n.newFrameCopier(p); n.frames != nil {
		o.Inherit = n.frames.HandOver
		n.Loops.Add("frame copier", follow.AnyState, n.frames.Run)
	}
	if n.Releases != nil {
		o.Reachable = n.Releases.Reachable
		o.ReachableIn = func(ctx context.Context, project string, revision uint64) error {
			return n.Releases.In(state.DeployTarget{Project: project}).Reachable(ctx, revision)
		}
	}
	if p.Recorded != nil {
		log := p.Logger.With("part", "forecast")
		decisions := func() map[string]autoscale.Decision { return n.Leader.Round().Decisions }
		memory := &forecast.Memory{Cluster: n.Cluster, History: p.Recorded, Log: log}
		days := &forecast.Days{Cluster: n.Cluster, History: p.Recorded, Decisions: decisions, Log: log}
		previewer := &forecast.Previewer{Cluster: n.Cluster, History: p.Recorded, Decisions: decisions, Log: log}
		o.Memory = memory.Found
		o.Outlook = func() (map[string]int, time.Time) { found := days.Outlook(); return found.Needed, found.FullAt }
		o.Expected = days.Expected
		n.Loops.Add("memory forecast", follow.Leader, memory.Lead)
		n.Loops.Add("daily forecast", follow.Leader, days.Lead)
		n.Loops.Add("scaling preview", follow.Leader, previewer.Lead)
	}
	if n.health != nil {
		log := p.Logger.With("part", "notify")
		n.Notifier = notify.NewSender(notify.Options{
			Host: p.Self.Name, Cluster: n.Cluster, Alive: n.Alive, UIURL: p.UIURL, Log: log,
			Problems: func() []problems.Problem { return problems.Find(n.Symptoms()) },
		})
		n.Loops.Add("alerts", follow.Leader, notify.Watcher{Look: n.Symptoms, Log: proposer, Logger: log}.Lead)
		n.Loops.Add("notifier", follow.Leader, n.Notifier.Lead)
		publisher := publish.Publisher{Cluster: n.Cluster, Look: n.Symptoms, Log: proposer, Logger: p.Logger.With("part", "publish")}
		n.Loops.Add("address publisher", follow.Leader, publisher.Lead)
	}
	n.assemblePool(p, proposer)
	n.assembleMaintenance(p, proposer)
	n.Leader = lead.New(o)
}

func (n *Node) newSync(p Parts) *specsync.Sync {
	s := specsync.New(p.Self.Name, n.Cluster, p.File, p.Logger.With("part", "specsync"))
	s.Project = p.Project
	if n.Releases != nil {
		s.CheckVersions = n.Releases.CheckVersions
		s.CheckStorage = n.Releases.CheckEdit
		s.Pin = func(ctx context.Context, c state.Cluster, spec state.Spec) state.Spec {
			return n.Releases.Pin(ctx, c, spec, func(string) bool { return false })
		}
	}
	return s
}

func (n *Node) agentOptions(p Parts, log *slog.Logger) agent.Options {
	o := agent.Options{
		Host: p.Self.Name, Address: p.Self.Address, Listen: p.Listen, Status: p.Status,
		Balance: p.Balance, Admit: p.Admit, Prober: p.Prober, Connections: p.Connections, HasFiles: p.HasFiles, RunHook: p.RunHook,
		Replica: n.Cluster, Report: n.Cluster, Connected: n.Cluster.Connected, Now: n.Cluster.Now,
		Work: p.Work, Redirect: p.Redirect, Borrower: n.Cluster, Detours: n.avoidance, LacksWAL: p.LacksWAL, HostGrace: p.Grace, Log: log,
	}
	if n.marker != nil {
		o.Connected = n.marker.Connected
	}
	if n.imageFiles != nil {
		o.ImageFiles = n.imageFiles
	}
	if p.LongRequests != nil {
		n.requests = &longRequests{host: p.Self.Name, current: n.Cluster.Current, local: p.LongRequests, peers: p.Peers, log: log}
		o.Awaited = n.requests.awaited
	}
	if p.Logs != nil {
		o.SaveLog = p.Logs.SaveFailed
		o.SaveStoppedLog = p.Logs.SaveStopped
		o.ReadLog = p.Logs.ReadEnd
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
	if n.Certs != nil {
		o.Certify, o.Pages = n.Certs, p.Certs.Challenges.Addr().String()
	}
	runtime := agent.OrderedEngine{Engine: p.Engine, Connected: n.Cluster.Connected, Log: log}
	if n.names != nil {
		runtime.Names = n.names
		o.Leave = n.names.Leave
	}
	if n.Network != nil {
		runtime.Network = n.Network
	}
	if n.pairs != nil {
		runtime.Standbys = n.pairs
	}
	o.Engine = runtime
	return o
}

func (n *Node) observerOptions(p Parts, freshDatabases func() []exchange.Database, log *slog.Logger) telemetry.Options {
	o := telemetry.Options{
		Host: p.Self.Name, Cluster: n.Cluster, Measure: measure(p.Replica, n.Agent.Containers, p.Sampler), Access: p.Access, InFlight: p.InFlight,
		Databases: freshDatabases, NoEngine: agent.OutageOf(n.Agent), Suspect: n.Agent.Suspect, Send: recorded(n.sender.Send, p.Record), Log: log,
		Avoided: n.avoidance.Observe, Overloads: n.avoidance.Overloads, Routes: p.Routes,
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
	if n.Waker != nil {
		o.Quiet = n.Waker.Quiet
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
	n.Collector.Report(r)
	n.board.Report(r)
	n.Leader.Wake()
	if n.history != nil {
		n.history.TakeAsLeader(r)
	}
}

// Run runs the node until the context is done or a component fails.
func (n *Node) Run(ctx context.Context, edits <-chan specsync.Edit) error {
	loops := slices.Clone(n.Loops)
	loops.Add("registration", follow.AnyState, n.Cluster.Run)
	loops.Add("agent", follow.AnyState, n.Agent.Run)
	loops.Add("observer", follow.AnyState, n.Observer.Run)
	loops.Add("report sender", follow.AnyState, n.sender.Run)
	loops.Add("copy of the leader's round", follow.AnyState, n.view.Run)
	loops.Add("planner", follow.LeaderAlone, n.Leader.Lead)
	loops.Add("compose file sync", follow.AnyState, func(ctx context.Context) error { return n.sync.Run(ctx, edits) })
	host := follow.Host{Cluster: n.Cluster, WhileLeader: n.Log.WhileLeader}
	if n.StateCheck != nil {
		host.WhileLeader = n.StateCheck.WhileLeader
	}
	return host.Run(ctx, loops)
}

// Close releases what Assemble opened.
func (n *Node) Close() error {
	if n.Certs == nil {
		return nil
	}
	return n.Certs.Close()
}
