package docker

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/bits"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/network"
)

// subnetBits is the prefix length of a side project's network.
const subnetBits = 24

// Subnets provides the addresses of the networks of side projects. Docker's default pools
// suffice for only about 30 networks, and are left to the main project.
type Subnets struct {
	// Ranges are used in order. If there are none, Docker chooses.
	Ranges []netip.Prefix
	// Avoid returns addresses that must stay reachable although they may have no route of their own. It may be nil.
	Avoid func() []netip.Addr
}

// ParseSubnets returns the Subnets for IPv4 ranges in CIDR notation.
func ParseSubnets(ranges []string) (s Subnets, err error) {
	for _, text := range ranges {
		p, err := netip.ParsePrefix(text)
		if err != nil || !p.Addr().Is4() || !p.Addr().IsGlobalUnicast() || p.Bits() < 8 || p.Bits() > subnetBits {
			return s, fmt.Errorf("%q: expected an IPv4 range from /8 to /%d, such as 10.213.0.0/16", text, subnetBits)
		}
		s.Ranges = append(s.Ranges, p.Masked())
	}
	return s, nil
}

// free returns the first subnet that overlaps none of the used ones.
func (s Subnets) free(used []netip.Prefix) (netip.Prefix, bool) {
	for _, r := range s.Ranges {
		for address := r.Addr().As4(); r.Contains(netip.AddrFrom4(address)); {
			subnet := netip.PrefixFrom(netip.AddrFrom4(address), subnetBits)
			if !slices.ContainsFunc(used, subnet.Overlaps) {
				return subnet, true
			}
			binary.BigEndian.PutUint32(address[:], binary.BigEndian.Uint32(address[:])+1<<(32-subnetBits))
		}
	}
	return netip.Prefix{}, false
}

// createInSubnet creates a network in the first free subnet.
func (e *Engine) createInSubnet(ctx context.Context, name string, options network.CreateOptions) error {
	used, err := e.usedSubnets(ctx)
	if err != nil {
		return err
	}
	for {
		subnet, ok := e.subnets.free(used)
		if !ok {
			return fmt.Errorf("networks and routes of this host use all of %v; "+
				"remove a project, or add a range to the daemon's --project-subnets", e.subnets.Ranges)
		}
		pool := network.IPAMConfig{Subnet: subnet.String(), Gateway: subnet.Addr().Next().String()}
		options.IPAM = &network.IPAM{Config: []network.IPAMConfig{pool}}
		// Another client of Docker may have taken the subnet in the meantime.
		if _, err := e.api().NetworkCreate(ctx, name, options); err == nil || !strings.Contains(err.Error(), "overlap") {
			return err
		}
		used = append(used, subnet)
	}
}

// usedSubnets returns the addresses that a new network must not have. Docker checks the host's
// routes only for the subnets that it chooses itself.
func (e *Engine) usedSubnets(ctx context.Context) ([]netip.Prefix, error) {
	table, err := os.ReadFile("/proc/net/route")
	if err != nil {
		return nil, fmt.Errorf("read the routes of this host: %w", err)
	}
	used := parseRoutes(string(table))
	list, err := e.api().NetworkList(ctx, network.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list networks: %w", err)
	}
	for _, n := range list {
		for _, pool := range n.IPAM.Config {
			if subnet, err := netip.ParsePrefix(pool.Subnet); err == nil {
				used = append(used, subnet)
			}
		}
	}
	if e.subnets.Avoid != nil {
		for _, a := range e.subnets.Avoid() {
			used = append(used, netip.PrefixFrom(a, a.BitLen()))
		}
	}
	return used, nil
}

// parseRoutes returns the destinations in /proc/net/route. It omits the default route, and the
// halves of the address space with which a VPN overrides that route.
func parseRoutes(table string) (all []netip.Prefix) {
	const destinationColumn, maskColumn, widest = 1, 7, 8
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		if len(fields) <= maskColumn {
			continue
		}
		destination, badDestination := strconv.ParseUint(fields[destinationColumn], 16, 32)
		mask, badMask := strconv.ParseUint(fields[maskColumn], 16, 32)
		if length := bits.OnesCount64(mask); badDestination == nil && badMask == nil && length >= widest {
			var address [4]byte
			binary.NativeEndian.PutUint32(address[:], uint32(destination))
			all = append(all, netip.PrefixFrom(netip.AddrFrom4(address), length))
		}
	}
	return all
}
