// Package hostaddr selects and classifies the cluster addresses of hosts, so that setup and the daemon agree.
package hostaddr

import (
	"net/netip"
	"slices"
)

// Address is an address of a network interface.
type Address struct {
	Link string
	IP   netip.Addr
	// Shared reports whether the interface is likely to lead to other hosts. A bridge leads to containers
	// or virtual machines, and a tunnel may lead only to the operator.
	Shared bool
}

// Host holds the addresses of a host.
type Host struct {
	// Outbound is the source address of the default route.
	Outbound  netip.Addr
	Addresses []Address
}

// Preferred returns the first private address that other hosts are likely to reach, or else Outbound.
func (h Host) Preferred() netip.Addr {
	if h.Outbound.IsPrivate() {
		return h.Outbound
	}
	for _, a := range h.Addresses {
		private := a.IP.Is4() && a.IP.IsPrivate()
		if private && a.Shared && !h.IsAnchor(a.Link, a.IP) {
			return a.IP
		}
	}
	return h.Outbound
}

// IsAnchor reports whether ip is a private address on the public interface. Only the provider uses such
// an address, for example as the anchor of a floating IP.
func (h Host) IsAnchor(link string, ip netip.Addr) bool {
	onOutbound := slices.ContainsFunc(h.Addresses, func(a Address) bool { return a.Link == link && a.IP == h.Outbound })
	return onOutbound && ip.IsPrivate() && !h.Outbound.IsPrivate()
}

// IsPublic reports whether an address is routed on the internet.
func IsPublic(a netip.Addr) bool {
	// VPNs and test networks use the ranges of RFC 6598 and RFC 2544.
	reserved := netip.MustParsePrefix("100.64.0.0/10").Contains(a) || netip.MustParsePrefix("198.18.0.0/15").Contains(a)
	return a.IsGlobalUnicast() && !a.IsPrivate() && !reserved
}
