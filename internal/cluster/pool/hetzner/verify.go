package hetzner

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/supervisord/supervisord/internal/state"
)

// Verify implements pool.Provider. It sends only requests that read.
func (p *Provider) Verify(ctx context.Context, permanent []state.Host) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	order, err := p.newOrder(ctx, "", nil)
	if hcloud.IsError(err, hcloud.ErrorCodeUnauthorized) {
		return fmt.Errorf("the token in %s is wrong or revoked: %w", p.config.TokenFile, markUnauthorized(err))
	}
	if err != nil {
		return err
	}
	network := order.Networks[0]
	for _, h := range permanent {
		peer, _, err := net.SplitHostPort(h.Peer)
		if err != nil {
			return fmt.Errorf("host %s is not open to other hosts; run supervisord init --advertise PRIVATE_IP", h.Name)
		}
		for _, a := range []struct{ ip, flag string }{{peer, "--advertise"}, {h.Address, "--address"}} {
			if !reaches(network, net.ParseIP(a.ip)) {
				return fmt.Errorf("host %s uses %s, which is outside the network %s (%s); attach it to that network, "+
					"and set %s to its address there", h.Name, a.ip, network.Name, network.IPRange, a.flag)
			}
		}
	}
	return p.verifyLocations(ctx, network)
}

// reaches reports whether a network contains an address, or has a route to it other than the default route.
func reaches(network *hcloud.Network, ip net.IP) bool {
	routes := func(r hcloud.NetworkRoute) bool {
		return r.Destination != nil && !r.Destination.IP.IsUnspecified() && r.Destination.Contains(ip)
	}
	return (network.IPRange != nil && network.IPRange.Contains(ip)) || slices.ContainsFunc(network.Routes, routes)
}

// verifyLocations checks that the network has a subnet for one of the locations. Create skips the others.
func (p *Provider) verifyLocations(ctx context.Context, network *hcloud.Network) error {
	for _, name := range p.config.Locations {
		location, _, err := p.api.Location.Get(ctx, name)
		if err != nil {
			return fmt.Errorf("look up location %q at Hetzner: %w", name, err)
		}
		inZone := func(s hcloud.NetworkSubnet) bool { return s.NetworkZone == location.NetworkZone }
		if location != nil && slices.ContainsFunc(network.Subnets, inZone) {
			return nil
		}
	}
	return fmt.Errorf("the network %s has no subnet in the zone of %s; add a subnet, or choose locations in the network's zone",
		network.Name, strings.Join(p.config.Locations, " or "))
}
