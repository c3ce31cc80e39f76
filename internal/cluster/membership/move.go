package membership

import (
	"cmp"
	"errors"
	"fmt"
	"net"
)

// Moved returns the record with other addresses, which have the same form as in InitOptions. An
// omitted IP or port in advertise stays the same. The daemon registers the addresses when it starts.
func (m Record) Moved(advertise, address string) (Record, error) {
	oldIP, oldPort, err := net.SplitHostPort(m.Advertise)
	if err != nil {
		return m, fmt.Errorf("membership: %w", err)
	}
	if advertise == "" || net.ParseIP(advertise) != nil {
		advertise = net.JoinHostPort(advertise, oldPort)
	}
	if m.Advertise, err = advertised(advertise, func() (net.IP, error) { return net.ParseIP(oldIP), nil }); err != nil {
		return m, err
	}
	newIP, _, _ := net.SplitHostPort(m.Advertise)
	if newIP == oldIP {
		// The instances may be on a private address, and must not move to the advertised one.
		address = cmp.Or(address, m.Address)
	}
	m.Address = cmp.Or(address, newIP)
	ip := net.ParseIP(m.Address)
	if ip == nil || ip.IsUnspecified() {
		return m, fmt.Errorf("--address: %q: expected an IP address of this host", m.Address)
	}
	loopback := ip.IsLoopback() || net.ParseIP(newIP).IsLoopback()
	if loopback && !net.ParseIP(oldIP).IsLoopback() {
		return m, errors.New("other hosts cannot reach a loopback address")
	}
	return m, nil
}
