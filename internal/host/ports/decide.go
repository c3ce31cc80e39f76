package ports

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/supervisord/supervisord/internal/helper/portfilter"
	"github.com/supervisord/supervisord/internal/state"
)

// members returns the permitted hosts. A state that is not current changes nothing, because it
// may lack a new host or still have a removed one.
func members(known map[string]portfilter.Member, c state.Cluster, current bool) map[string]portfilter.Member {
	all := map[string]portfilter.Member{}
	if !current {
		maps.Copy(all, known)
		return all
	}
	for h := range c.Hosts.Values() {
		m := known[h.Server]
		m.Registered = registered(h)
		all[h.Server] = m
	}
	return all
}

func registered(h state.Host) (all []netip.Addr) {
	if address, err := netip.ParseAddr(h.Address); err == nil {
		all = append(all, address)
	}
	if peer, err := netip.ParseAddrPort(h.Peer); err == nil {
		all = append(all, peer.Addr())
	}
	return normalized(all)
}

// normalized returns the distinct addresses that another host can have, in order.
func normalized(addresses []netip.Addr) (all []netip.Addr) {
	for _, a := range addresses {
		if a.IsValid() && !a.IsLoopback() {
			all = append(all, a.Unmap().WithZone(""))
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// instancePorts maps the IDs of a host's instances to the ports that are published for nginx.
// The port of an adopted container is the user's own.
func instancePorts(c state.Cluster, host string) map[string]portfilter.Port {
	all := map[string]portfilter.Port{}
	for i := range c.Instances.Values() {
		at, err := netip.ParseAddrPort(i.Address)
		if i.Host != host || i.IsAdopted() || err != nil {
			continue
		}
		s, known := c.For(i.Service).OwnDefinition(i)
		if !known {
			s, _ = c.Service(i.Service)
		}
		all[i.ID] = portfilter.Port{Published: at}
		if s.Ingress != nil {
			all[i.ID] = portOf(at, s.Ingress.Port, s.Container)
		}
	}
	return all
}

// privatePorts returns the ports that any host publishes for the instances of internal services. The result is never nil.
func privatePorts(c state.Cluster) []netip.AddrPort {
	all := []netip.AddrPort{}
	for i := range c.Instances.Values() {
		at, err := netip.ParseAddrPort(i.Address)
		if i.IsAdopted() || err != nil {
			continue
		}
		active, _ := c.Service(i.Service)
		if own, _ := c.For(i.Service).OwnDefinition(i); own.IsInternal() || active.IsInternal() {
			all = append(all, at)
		}
	}
	return all
}

// portOf describes a container's target port that is published at an address.
func portOf(at netip.AddrPort, target int, spec state.Container) portfilter.Port {
	p := portfilter.Port{Published: at, Target: uint16(target)}
	for _, own := range spec.Ports {
		// On a routed network, clients of the user's port connect to the container's address.
		if int(own.Target) == target && own.HostIP == "" && own.Protocol != "udp" {
			return p
		}
	}
	for _, a := range spec.Networks {
		p.Networks = append(p.Networks, a.Network)
	}
	if len(p.Networks) == 0 {
		p.Networks = []string{"bridge"}
	}
	return p
}

// withReported replaces a member's reported addresses. An address that it no longer reports is
// forgotten, because the provider may give it to another customer.
func withReported(m portfilter.Member, sources []netip.Addr) portfilter.Member {
	sources = normalized(sources)
	m.Observed = slices.DeleteFunc(slices.Clone(m.Observed), func(a netip.Addr) bool {
		return slices.Contains(m.Reported, a) && !slices.Contains(sources, a)
	})
	m.Reported = sources
	return m
}

const sshPort = 22

// publicPorts returns portfilter.Rules.PublicPorts. A provider program may create machines without a firewall, so
// those close themselves, and stay closed while they outlive their pool. The cluster port authenticates its
// clients, and must accept a member that this host has not heard of.
func publicPorts(known []uint16, c state.Cluster, host string) []uint16 {
	pool := c.Spec.HostPool
	if pool == nil || len(pool.Exec) == 0 || !c.InPool(host) {
		return known
	}
	h, _ := c.Hosts.Get(host)
	peer, err := netip.ParseAddrPort(h.Peer)
	if err != nil {
		// The host has not registered yet.
		return known
	}
	return []uint16{sshPort, peer.Port()}
}
