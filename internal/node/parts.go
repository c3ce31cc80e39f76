package node

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/lead"
	"github.com/supervisord/supervisord/internal/cluster/maintenance"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/cluster/pool"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/cluster/statecheck"
	"github.com/supervisord/supervisord/internal/data/pitr"
	"github.com/supervisord/supervisord/internal/data/standby"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/data/tunnel"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/helper/socket"
	"github.com/supervisord/supervisord/internal/host/adoption"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/images"
	"github.com/supervisord/supervisord/internal/host/instances"
	"github.com/supervisord/supervisord/internal/host/names"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/host/upkeep"
	"github.com/supervisord/supervisord/internal/ingress/avoid"
	"github.com/supervisord/supervisord/internal/ingress/balance"
	"github.com/supervisord/supervisord/internal/ingress/callback"
	"github.com/supervisord/supervisord/internal/ingress/certs"
	"github.com/supervisord/supervisord/internal/ingress/files"
	"github.com/supervisord/supervisord/internal/ingress/frontpage"
	"github.com/supervisord/supervisord/internal/observe/appmetric"
	"github.com/supervisord/supervisord/internal/observe/databases"
	"github.com/supervisord/supervisord/internal/observe/forecast"
	"github.com/supervisord/supervisord/internal/observe/history"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/observe/telemetry"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/project/specsync"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/raftstore/pki"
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
	Members() []raftstore.Member
}

// Peers combines the calls that the components make to other hosts' daemons, by
// address. *peer.Client implements it.
type Peers interface {
	clusterPeers
	workPeers
	instancePeers
	statePeers
	trafficPeers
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
	deploy.Peers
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

type statePeers interface {
	peer.Lenders
	statecheck.Peers
	Frames(ctx context.Context, address string, newest map[string]time.Time) (exchange.Memory, error)
}

type trafficPeers interface {
	callback.LimiterPeers
	LongRequests(ctx context.Context, address string) (map[string]int, error)
	Owners(ctx context.Context, address string, conns []socket.Conn) ([]string, error)
	Strikes(ctx context.Context, address, strikes string) error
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
	// Work is as in agent.Options. It may be nil.
	Work agent.WorkReader
	// Admit is as in agent.Options.
	Admit func() error
	// Redirect is as in agent.Options.
	Redirect func(context.Context, state.Service, agent.Container) string
	// Visit is nil if no front page is requested.
	Visit frontpage.Visitor
	// Access returns what nginx has logged since the last call, by instance
	// address. It is nil if there is no access log.
	Access      func() (map[string]accesslog.Counts, error)
	Connections func(address string) (int, error)
	// HasFiles is as in agent.Options.
	HasFiles func(ctx context.Context, container, dir string) (bool, error)
	// ImageFiles needs only Disk and Read. If it is nil, nginx serves no files from images.
	ImageFiles *files.CopierOptions
	// LacksWAL is as in agent.Options.
	LacksWAL func(ctx context.Context, container string, known state.KnownWAL) (bool, time.Time, error)
	// Routes returns samples of the responses that Access has read since the last call. It may be nil.
	Routes func() traffic.RouteReport
	// InFlight counts the requests awaiting a response, by address. It includes
	// IPv6 addresses only if ipv6 is set. It may be nil.
	InFlight func(ipv6 bool) (map[string]int, error)
	// LongRequests serves the call peer.LongRequests. It may be nil.
	LongRequests func() (map[string]int, error)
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

	// RunHook is agent.Options.RunHook.
	RunHook func(ctx context.Context, container string, h state.Hook, output io.Writer) (int, error)
	// Health reports on this host. Nil disables alerts and notifications.
	Health HostHealth
	// Disk reports on this host's disks. It may be nil.
	Disk func() problems.Disk
	// DiskMark is the file of witness.Marker. If it is empty, a disk that has gone back in time is not detected.
	DiskMark string
	// System updates and reboots this host. Nil disables maintenance.
	System maintenance.System
	// Recorded reads the history of all hosts. Nil disables forecasts.
	Recorded forecast.Recorder
	// Releases deploys compose files; Assemble fills in the cluster. Nil disables
	// image pinning and the image check before a rollback.
	Releases *deploy.Releases
	// Names holds the options of the component that balances service names. Nil disables it.
	Names *names.Options
	// Helpers may be nil. It requires Names and Tunnels.
	Helpers *HelperParts
	// Tunnels holds the options of the component that carries database replication. Nil disables it.
	Tunnels *tunnel.Options
	// Removal has the steps that delete the leftovers of a removed side project.
	Removal []upkeep.RemovalStep
	// Activity polls nginx. Nil keeps all sites awake.
	Activity callback.Poll
	// Conditions polls nginx. If it is nil, the daemon judges all instances by the access log.
	Conditions avoid.Poll
	// UIURL is notify.Options.UIURL.
	UIURL string
	// Project is specsync.Sync.Project.
	Project specsync.Project
	// Archiver holds the options of the component that archives WAL. It needs Certs, Tasks and Tunnels. Nil disables it.
	Archiver *pitr.Options
	// Pairs holds the options of the component that operates PostgreSQL standbys. Nil disables it.
	Pairs *standby.Options
	// Guard connects the guard of migrations to this host. Nil disables it.
	Guard *GuardParts
	// History records the reports of pool hosts. It may be nil.
	History *history.Recorder
	// Logs stores the logs of removed instances. It may be nil.
	Logs *instances.SavedLogs
	// OpenProvider, UserData and HandOver are as in pool.Manager. A nil OpenProvider disables the host pool.
	OpenProvider func(spec state.Spec, cluster string) (pool.Provider, error)
	UserData     func(c state.Cluster, name string, token pki.Token) ([]byte, error)
	HandOver     func(ctx context.Context, host string) error
	// CheckMachine is pool.Manager.Check.
	CheckMachine func(ctx context.Context, c state.Cluster, machine state.Host, check state.MachineCheck) (string, error)
}
