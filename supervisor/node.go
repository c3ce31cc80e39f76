package supervisor

import (
	"context"
	"log/slog"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/supervisor/adoption"
	"github.com/supervisord/supervisord/supervisor/agent"
	"github.com/supervisord/supervisord/supervisor/appmetric"
	"github.com/supervisord/supervisord/supervisor/certs"
	"github.com/supervisord/supervisord/supervisor/databases"
	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/internal/node"
	"github.com/supervisord/supervisord/supervisor/lead"
	"github.com/supervisord/supervisord/supervisor/network"
	"github.com/supervisord/supervisord/supervisor/replica"
	"github.com/supervisord/supervisord/supervisor/sample"
	"github.com/supervisord/supervisord/supervisor/specsync"
	"github.com/supervisord/supervisord/supervisor/state"
	"github.com/supervisord/supervisord/supervisor/tasks"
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
	node.Peers
}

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
}

func (p Parts) internal() node.Parts {
	return node.Parts{
		Self:        p.Self,
		Listen:      p.Listen,
		Status:      p.Status,
		Grace:       p.Grace,
		Log:         p.Log,
		Replica:     p.Replica,
		Peers:       p.Peers,
		Engine:      p.Engine,
		Balance:     p.Balance,
		Prober:      p.Prober,
		Sampler:     p.Sampler,
		Access:      p.Access,
		Connections: p.Connections,
		HasFiles:    p.HasFiles,
		InFlight:    p.InFlight,
		Dial:        p.Dial,
		File:        p.File,
		Others:      p.Others,
		Certs:       p.Certs,
		Tasks:       p.Tasks,
		Databases:   p.Databases,
		Runtime:     p.Runtime,
		Network:     p.Network,
		Journal:     p.Journal,
		Record:      p.Record,
		Logger:      p.Logger,
	}
}

// Node is one host's part of the cluster, without the edges that only a real
// host has: sockets, signals and systemd.
type Node struct{ node *node.Node }

// Assemble connects the components of one host without starting them. If Certs
// is set, the caller must Close the node.
func Assemble(p Parts) *Node { return &Node{node.Assemble(p.internal())} }

// Run runs the node until the context is done or a component fails.
func (n *Node) Run(ctx context.Context, edits <-chan specsync.Edit) error {
	return n.node.Run(ctx, edits)
}

// Close releases what Assemble opened.
func (n *Node) Close() error {
	if n.node == nil {
		return nil
	}
	return n.node.Close()
}
