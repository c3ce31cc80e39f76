package sample

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Connections counts this host's established TCP connections to any of an
// instance's addresses, each "IP:port". It is used to detect that an instance has drained.
//
// It counts connections made by local programs such as nginx, whether Docker's
// proxy or kernel NAT forwards them, and remote connections that the proxy has
// accepted. Remote connections forwarded by kernel NAT have no local socket and
// are not counted.
//
// It queries the kernel over netlink and falls back to /proc/net/tcp and tcp6.
// The text tables take about 25 times as long, 10 ms on a host with a lot of
// memory.
func Connections(addresses ...string) (int, error) {
	n, err := count(dumpSockets, addresses...)
	if err == nil || errors.Is(err, errAddress) {
		return n, err
	}
	n, tableErr := count(tables("/proc"), addresses...)
	if tableErr != nil {
		return 0, errors.Join(err, tableErr)
	}
	return n, nil
}

var errAddress = errors.New("expected one IP:port")

// sockets calls f with the two endpoints of each established connection. A
// connection with both endpoints on this host is reported twice.
type sockets func(f func(local, remote netip.AddrPort)) error

func count(all sockets, addresses ...string) (int, error) {
	var targets []netip.AddrPort
	for _, address := range addresses {
		target, err := netip.ParseAddrPort(address)
		if err != nil {
			return 0, fmt.Errorf("count connections to %q: %w: %w", address, errAddress, err)
		}
		target = unmap(target)
		if target.Addr().IsUnspecified() || target.Port() == 0 {
			return 0, fmt.Errorf("count connections to %q: %w", address, errAddress)
		}
		targets = append(targets, target)
	}
	// Key each connection by its client endpoint, so that it counts once.
	clients := map[netip.AddrPort]struct{}{}
	err := all(func(local, remote netip.AddrPort) {
		local = unmap(local)
		remote = unmap(remote)
		switch {
		case slices.Contains(targets, local):
			clients[remote] = struct{}{}
		case slices.Contains(targets, remote):
			clients[local] = struct{}{}
		}
	})
	if err != nil {
		return 0, fmt.Errorf("count connections to %s: %w", strings.Join(addresses, " and "), err)
	}
	return len(clients), nil
}

// unmap converts an IPv4-mapped IPv6 address to IPv4.
func unmap(a netip.AddrPort) netip.AddrPort { return netip.AddrPortFrom(a.Addr().Unmap(), a.Port()) }
