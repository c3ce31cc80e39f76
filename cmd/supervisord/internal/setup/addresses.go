package setup

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/supervisord/supervisord/internal/base/hostaddr"
	"github.com/supervisord/supervisord/internal/cluster/membership"
)

// assignAddresses sets Addresses. A member keeps its address unless the user selects a network.
func (p *Plan) assignAddresses() {
	onTunnel := func(h *Host) bool { return h.Tunnel.IsValid() && h.Tunnel.Addr() == h.Advertise.Addr() }
	switch {
	case p.alone():
		// The instances listen on loopback.
		p.WireGuard = false
	case p.WireGuard, !p.Network.IsValid() && slices.ContainsFunc(p.Hosts, onTunnel):
		p.WireGuard = true
		p.assignTunnel()
	case p.Network.IsValid():
		for _, h := range p.Hosts {
			p.assign(h, h.addressIn(p.Network), "in "+p.Network.String())
		}
	default:
		p.assignShared()
		p.avoidPlainText()
	}
}

// assignShared assigns the addresses on the first host's network.
func (p *Plan) assignShared() {
	first := p.firstAddress()
	p.assign(p.First, first, "with a default route")
	for _, h := range p.Hosts {
		if h != p.First && first.IsValid() {
			p.assign(h, cmp.Or(h.Advertise.Addr(), p.addressNear(h, first)), fmt.Sprintf("on the network of %s (%s)", p.First.Name, first))
		}
	}
}

// avoidPlainText builds the tunnel if the hosts share no private network. A cluster that already has several
// hosts moves only at the user's request, because that replaces its instances and needs another open port.
func (p *Plan) avoidPlainText() {
	isCluster := len(p.where(func(h *Host) bool { return h.Advertise.IsValid() }))+len(p.Unlisted) > 1
	allPublic := !slices.ContainsFunc(p.Hosts, func(h *Host) bool { return !hostaddr.IsPublic(h.Outbound) })
	shareNoNetwork := len(p.Failures) > 0 && allPublic
	switch {
	case isCluster && p.isPublic():
		everything := netip.PrefixFrom(p.Addresses[p.First].Addr(), 0).Masked()
		p.fail(p.First, "requests between the hosts cross a public network in plain text", "add --wireguard to encrypt them, "+
			"or --network CIDR to move to a private network; if you trust that network, add --network "+everything.String())
	case !isCluster && (shareNoNetwork || p.isPublic()):
		p.WireGuard, p.Failures = true, nil
		clear(p.Addresses)
		p.assignTunnel()
	}
}

func (p *Plan) assign(h *Host, ip netip.Addr, expected string) {
	const next = "select a network that all hosts share with --network CIDR, or build one with --wireguard"
	at := netip.AddrPortFrom(ip, cmp.Or(h.Advertise.Port(), membership.PeerPort))
	twins := p.where(func(other *Host) bool { return p.Addresses[other] == at })
	switch {
	case !ip.IsValid():
		p.fail(h, "the host has no address "+expected, next)
	case len(twins) > 0:
		p.fail(h, fmt.Sprintf("%s also has the address %s", twins[0].Name, ip), next)
	default:
		p.Addresses[h] = at
	}
}

// firstAddress returns the first host's address, which is private if every host has a private address.
func (p *Plan) firstAddress() netip.Addr {
	if p.First.Advertise.IsValid() {
		return p.First.Advertise.Addr()
	}
	if slices.ContainsFunc(p.Hosts, func(h *Host) bool { return !h.network().Preferred().IsPrivate() }) {
		return p.First.Outbound
	}
	return p.First.network().Preferred()
}

func (f *Facts) network() hostaddr.Host {
	h := hostaddr.Host{Outbound: f.Outbound}
	for _, a := range f.Addresses {
		h.Addresses = append(h.Addresses, hostaddr.Address{Link: a.Link, IP: a.Prefix.Addr(), Shared: a.Kind == "ethernet"})
	}
	return h
}

// addressIn prefers the host's cluster address, and then that of its default route.
func (f *Facts) addressIn(network netip.Prefix) netip.Addr {
	var found []netip.Addr
	for _, a := range f.Addresses {
		if network.Contains(a.Prefix.Addr()) {
			found = append(found, a.Prefix.Addr())
		}
	}
	for _, ip := range append([]netip.Addr{f.Advertise.Addr(), f.Outbound}, found...) {
		if slices.Contains(found, ip) {
			return ip
		}
	}
	return netip.Addr{}
}

// addressNear returns the address of h that most likely shares a network with the first host's address.
// Subnet masks do not help, because some providers route a /32 to each host.
func (p *Plan) addressNear(h *Host, first netip.Addr) netip.Addr {
	bothPublic := !first.IsPrivate() && !h.Outbound.IsPrivate()
	if first == p.First.Outbound && bothPublic && first.BitLen() == h.Outbound.BitLen() {
		return h.Outbound
	}
	for bits := first.BitLen(); bits >= 8; bits-- {
		for _, a := range h.Addresses {
			ip := a.Prefix.Addr()
			usable := ip == h.Outbound || (a.Kind != "bridge" && a.Link != tunnelLink && !h.network().IsAnchor(a.Link, ip))
			if usable && ip.IsPrivate() == first.IsPrivate() && netip.PrefixFrom(first, bits).Contains(ip) {
				return ip
			}
		}
	}
	return netip.Addr{}
}

// peersOf returns the addresses of the other listed hosts.
func (p *Plan) peersOf(h *Host) (peers []netip.AddrPort) {
	for _, other := range p.Hosts {
		if other != h {
			peers = append(peers, p.Addresses[other])
		}
	}
	return peers
}

// isPublic reports whether requests between the hosts cross a public network.
func (p *Plan) isPublic() bool {
	return len(p.Hosts) > 1 && slices.ContainsFunc(p.Hosts, func(h *Host) bool {
		return hostaddr.IsPublic(p.Addresses[h].Addr())
	})
}
