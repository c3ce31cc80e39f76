package membership

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
)

// link is a network interface with its IPv4 addresses.
type link struct {
	flags     net.Flags
	bridge    bool
	addresses []net.IP
}

// defaultAddress returns the address of a cluster's first host. Instances are published on it, and requests
// to them are not encrypted, so a private address is preferred.
func defaultAddress(ctx context.Context) (net.IP, error) {
	outbound, err := outgoing(ctx)
	if err != nil {
		return nil, err
	}
	links, err := hostLinks()
	if err != nil {
		return nil, fmt.Errorf("list the network interfaces: %w", err)
	}
	return preferPrivate(outbound, links), nil
}

// preferPrivate returns the first private address that other hosts are likely to reach, or else outbound.
func preferPrivate(outbound net.IP, links []link) net.IP {
	if outbound.IsPrivate() {
		return outbound
	}
	for _, l := range links {
		// A bridge leads to containers or virtual machines, and a tunnel may lead only to the operator.
		local := l.bridge || l.flags&(net.FlagLoopback|net.FlagPointToPoint) != 0
		// A private address on the public interface is the provider's own, such as the anchor of a floating IP.
		public := slices.ContainsFunc(l.addresses, outbound.Equal)
		if local || public || l.flags&net.FlagRunning == 0 {
			continue
		}
		if at := slices.IndexFunc(l.addresses, net.IP.IsPrivate); at >= 0 {
			return l.addresses[at]
		}
	}
	return outbound
}

func hostLinks() (all []link, err error) {
	interfaces, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	for _, i := range interfaces {
		addresses, err := i.Addrs()
		if err != nil {
			return nil, err
		}
		_, err = os.Stat(filepath.Join("/sys/class/net", i.Name, "bridge"))
		l := link{flags: i.Flags, bridge: err == nil}
		for _, a := range addresses {
			if network, ok := a.(*net.IPNet); ok && network.IP.To4() != nil {
				l.addresses = append(l.addresses, network.IP)
			}
		}
		all = append(all, l)
	}
	return all, nil
}
