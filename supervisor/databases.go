package supervisor

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"

	"github.com/supervisord/supervisord/internal/helper/origin"
	"github.com/supervisord/supervisord/supervisor/databases"
	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/internal/containers/owners"
	"github.com/supervisord/supervisord/supervisor/internal/postgres/locks"
	"github.com/supervisord/supervisord/supervisor/relay"
	"github.com/supervisord/supervisord/supervisor/sample"
	"github.com/supervisord/supervisord/supervisor/state"
)

// guardParts holds what the guard of migrations needs from its host.
type guardParts struct {
	open    func(context.Context, state.Instance, state.Service) (locks.Server, error)
	sockets func(pid int) ([]origin.Conn, error)
	ask     func(ctx context.Context, dir string, out []origin.Conn) ([]origin.Hop, error)
	relays  relay.Dirs
}

func (s *Supervisor) guardParts(relays relay.Dirs) *guardParts {
	return &guardParts{open: locks.Opener(databaseContainers{s.engine}), sockets: sample.Established, ask: origin.Ask, relays: relays}
}

// ownerPeers is the part of *peer.Client that traces connections.
type ownerPeers interface {
	Owners(ctx context.Context, address string, conns []origin.Conn) ([]string, error)
}

// assembleDatabases creates the database monitor and the guard of migrations. It returns the source of
// the samples for the leader, or nil.
func (n *Node) assembleDatabases(p Parts) func() []exchange.Database {
	if p.guard != nil {
		n.owners = &owners.Finder{
			Containers: func() []owners.Container { return n.connectedContainers(p.guard.relays) },
			Sockets:    p.guard.sockets, Ask: p.guard.ask, Remote: n.remoteOwners,
		}
		n.guard = locks.New(locks.Options{
			Host: p.Self.Name, Cluster: n.cluster, Open: p.guard.open, Clients: n.owners.Clients, Log: p.Logger.With("part", "locks"),
		})
		n.addLoop(n.guard.Run)
	}
	if p.Databases == nil {
		return nil
	}
	o := *p.Databases
	o.Host, o.Cluster, o.Log = p.Self.Name, n.cluster, p.Logger.With("part", "databases")
	o.Addresses = func() map[string]string { return addressesOf(n.agent.Containers(), n.network) }
	n.databases = databases.NewWatcher(o)
	n.addLoop(n.databases.Run)
	return func() []exchange.Database {
		_, news := n.databaseSamples()
		return databases.Merge(n.databases.Fresh(), news)
	}
}

// databaseSamples returns the latest samples of this host's databases with their current lock waits.
// news has the samples whose waits the leader may not have received.
func (n *Node) databaseSamples() (all, news []exchange.Database) {
	all = n.databases.Looks()
	for k := 0; k < len(all) && n.guard != nil; k++ {
		var changed bool
		if all[k].LockWaits, changed = n.guard.Waits(all[k].Instance); changed {
			news = append(news, all[k])
		}
	}
	return all, news
}

// connectedContainers returns the containers that open or forward connections.
func (n *Node) connectedContainers(relays relay.Dirs) (all []owners.Container) {
	instances, _ := n.namedContainers()
	for _, l := range instances {
		all = append(all, owners.Container{Instance: l.Instance, PID: l.PID, Addresses: l.Addresses})
	}
	if n.network != nil {
		for _, k := range n.network.Relays() {
			all = append(all, owners.Container{Dir: relays.Path(k.Definition), Addresses: parseAddresses(k.Addresses)})
		}
	}
	if n.names != nil {
		for definition, addresses := range n.names.Addresses() {
			all = append(all, owners.Container{Dir: filepath.Join(filepath.Dir(n.names.File), definition), Addresses: addresses})
		}
	}
	return all
}

func (n *Node) remoteOwners(ctx context.Context, server string, conns [][2]netip.AddrPort) ([]string, error) {
	c, _ := n.cluster.Current()
	hosts := slices.Collect(c.Hosts.Values())
	at := slices.IndexFunc(hosts, func(h state.Host) bool { return h.Server == server })
	peers, ok := n.peers.(ownerPeers)
	if at < 0 || !ok {
		return nil, fmt.Errorf("server %s is not in the cluster", server)
	}
	ids, err := peers.Owners(ctx, hosts[at].Peer, conns)
	if err != nil {
		return nil, fmt.Errorf("trace connections on %s: %w", hosts[at].Name, err)
	}
	return ids, nil
}
