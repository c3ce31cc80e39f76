package node

import (
	"context"
	"net/netip"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/data/tunnel"
	"github.com/supervisord/supervisord/internal/host/names"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/state"
)

// assembleNetwork creates the component that manages the relays.
func (n *Node) assembleNetwork(p Parts) {
	if p.Network == nil {
		return
	}
	o := *p.Network
	o.Host, o.Cluster, o.Prepare, o.Log = p.Self.Name, n.Cluster, p.Engine.Prepare, p.Logger.With("part", "network")
	o.Containers = n.tunnelTargets
	o.Tunneled = func(c state.Cluster) []state.Instance { return tunnel.Served(wantedTunnels(c), p.Self.Name) }
	o.Balanced = n.balanced
	n.Network = network.New(o)
	n.Loops.Add("relays", follow.AnyState, n.Network.Run)
}

// assembleNames creates the component that balances service names. It must follow assembleNetwork.
//
// The network waits for load balancers in Node.balanced. In the other direction, names only
// reads relayStatus, so the two components cannot deadlock.
func (n *Node) assembleNames(p Parts) {
	if p.Names == nil {
		return
	}
	o := *p.Names
	o.Host, o.Cluster, o.Prepare, o.Log = p.Self.Name, n.Cluster, p.Engine.Prepare, p.Logger.With("part", "names")
	o.Containers = n.namedContainers
	o.Relays = relayStatus{n.Network}
	n.names = names.New(o)
	n.Loops.Add("service names", follow.AnyState, n.names.Run)
}

func (n *Node) namedContainers() (all []names.Local, listed bool) {
	listed = n.Agent.Listed()
	for _, c := range n.Agent.Containers() {
		// A container without a PID was restarted and may have other addresses.
		if c.Running && c.PID != 0 {
			all = append(all, names.Local{
				Instance: c.Instance, Container: c.ID, Service: c.Service, PID: c.PID,
				Addresses: parseAddresses(c.IPs), Balanced: c.Balanced,
			})
		}
	}
	return all, listed
}

// relayStatus adapts the network, which may be nil, for package names.
type relayStatus struct{ network *network.Network }

// Proxy implements names.Relays.
func (r relayStatus) Proxy(ctx context.Context, service string) (names.Proxy, bool) {
	if r.network == nil {
		return names.Proxy{}, false
	}
	p, ok := r.network.Proxy(ctx, service)
	return names.Proxy{
		Addresses: parseAddresses(p.Addresses), Ports: p.Ports,
		Instances: p.Instances, Reachable: p.Reachable, Named: !p.Unnamed,
	}, ok
}

// Addresses implements names.Relays.
func (r relayStatus) Addresses() (all []netip.Addr) {
	if r.network == nil {
		return nil
	}
	for _, k := range r.network.Relays() {
		all = append(all, parseAddresses(k.Addresses)...)
	}
	return all
}

// balanced reports whether a load balancer has a service's names, starting it if necessary.
func (n *Node) balanced(ctx context.Context, service string, networks []state.Attachment) bool {
	if n.names == nil {
		return false
	}
	balanced, err := n.names.Await(ctx, service, networks)
	if err != nil && ctx.Err() == nil {
		n.names.Log.WarnContext(ctx, "some service names may not be balanced", "err", err)
	}
	return balanced
}

// parseAddresses skips the empty addresses of a container that is not running.
func parseAddresses(texts []string) (all []netip.Addr) {
	for _, text := range texts {
		if a, err := netip.ParseAddr(text); err == nil {
			all = append(all, a)
		}
	}
	return all
}
