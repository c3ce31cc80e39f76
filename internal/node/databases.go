package node

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/data/locks"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/helper/socket"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/observe/databases"
	"github.com/supervisord/supervisord/internal/state"
)

// GuardParts holds what the guard of migrations needs from its host.
type GuardParts struct {
	Open    func(context.Context, state.Instance, state.Service) (locks.Server, error)
	Sockets func(pid int) ([]socket.Conn, error)
	Ask     func(ctx context.Context, dir string, out []socket.Conn) ([]socket.Hop, error)
	Relays  relay.Dirs
}

// assembleDatabases creates the database monitor and the guard of migrations. It returns the source of
// the samples for the leader, or nil.
func (n *Node) assembleDatabases(p Parts) func() []exchange.Database {
	if p.Guard != nil {
		n.owners = &network.OwnerFinder{
			Containers: func() []network.Owner { return n.connectedContainers(p.Guard.Relays) },
			Sockets:    p.Guard.Sockets, Ask: p.Guard.Ask, Remote: n.remoteOwners,
		}
		n.Guard = locks.New(locks.Options{
			Host: p.Self.Name, Cluster: n.Cluster, Open: p.Guard.Open, Clients: n.owners.Clients, Log: p.Logger.With("part", "locks"),
		})
		n.Loops.Add("migration guard", follow.AnyState, n.Guard.Run)
	}
	if p.Databases == nil {
		return nil
	}
	o := *p.Databases
	o.Host, o.Cluster, o.Log = p.Self.Name, n.Cluster, p.Logger.With("part", "databases")
	o.Addresses = func() map[string]string { return addressesOf(n.Agent.Containers(), n.Network) }
	o.Propose = n.Cluster.Propose
	n.databases = databases.NewWatcher(o)
	n.Loops.Add("database monitor", follow.AnyState, n.databases.Run)
	return func() []exchange.Database {
		_, news := n.databaseSamples()
		return databases.Merge(n.databases.Fresh(), news)
	}
}

// databaseSamples returns the latest samples of this host's databases with their current lock waits.
// news has the samples whose waits the leader may not have received.
func (n *Node) databaseSamples() (all, news []exchange.Database) {
	all = n.databases.Looks()
	for k := 0; k < len(all) && n.Guard != nil; k++ {
		var changed bool
		if all[k].LockWaits, changed = n.Guard.Waits(all[k].Instance); changed {
			news = append(news, all[k])
		}
	}
	return all, news
}

// connectedContainers returns the containers that open or forward connections.
func (n *Node) connectedContainers(relays relay.Dirs) (all []network.Owner) {
	instances, _ := n.namedContainers()
	for _, l := range instances {
		all = append(all, network.Owner{Instance: l.Instance, PID: l.PID, Addresses: l.Addresses})
	}
	if n.Network != nil {
		for _, k := range n.Network.Relays() {
			all = append(all, network.Owner{Dir: relays.Path(k.Definition), Addresses: parseAddresses(k.Addresses)})
		}
	}
	if n.names != nil {
		for definition, addresses := range n.names.Addresses() {
			all = append(all, network.Owner{Dir: filepath.Join(filepath.Dir(n.names.File), definition), Addresses: addresses})
		}
	}
	return all
}

func (n *Node) remoteOwners(ctx context.Context, server string, conns [][2]netip.AddrPort) ([]string, error) {
	c, _ := n.Cluster.Current()
	hosts := slices.Collect(c.Hosts.Values())
	at := slices.IndexFunc(hosts, func(h state.Host) bool { return h.Server == server })
	if at < 0 || n.Peers == nil {
		return nil, fmt.Errorf("server %s is not in the cluster", server)
	}
	ids, err := n.Peers.Owners(ctx, hosts[at].Peer, conns)
	if err != nil {
		return nil, fmt.Errorf("trace connections on %s: %w", hosts[at].Name, err)
	}
	return ids, nil
}
