package membership

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/supervisord/supervisord/internal/base/hostaddr"
)

// link is a network interface with its IPv4 addresses.
type link struct {
	name      string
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
	return networkOf(outbound, links).Preferred().AsSlice(), nil
}

func networkOf(outbound net.IP, links []link) hostaddr.Host {
	convert := func(ip net.IP) netip.Addr {
		a, _ := netip.AddrFromSlice(ip)
		return a.Unmap()
	}
	h := hostaddr.Host{Outbound: convert(outbound)}
	for _, l := range links {
		local := l.bridge || l.flags&(net.FlagLoopback|net.FlagPointToPoint) != 0
		running := l.flags&net.FlagRunning != 0
		for _, ip := range l.addresses {
			h.Addresses = append(h.Addresses, hostaddr.Address{Link: l.name, IP: convert(ip), Shared: running && !local})
		}
	}
	return h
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
		l := link{name: i.Name, flags: i.Flags, bridge: err == nil}
		for _, a := range addresses {
			if network, ok := a.(*net.IPNet); ok && network.IP.To4() != nil {
				l.addresses = append(l.addresses, network.IP)
			}
		}
		all = append(all, l)
	}
	return all, nil
}
