package docker

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/network"

	"github.com/supervisord/supervisord/internal/state"
)

// labelRanges lists the address ranges of a network that supervisord chose, one per line.
const labelRanges = "io.supervisord.ranges"

// reservation describes the addresses that a spec's services need on a network. Docker has no
// reservations: it assigns any free address in a pool's range, so the range must exclude the fixed ones.
type reservation struct {
	fixed []netip.Addr
	// dynamic is the number of other addresses that may be in use at a time.
	dynamic int
	// project is the side project of the services, or "" for the main project.
	project string
}

func reservationOf(spec state.Spec, name string) reservation {
	// These are for the broadcast address, the router, the gateway relay and a one-off container.
	r := reservation{dynamic: 4, project: spec.SideProject()}
	for _, s := range spec.Services {
		for _, a := range s.Container.Networks {
			if a.Network != name {
				continue
			}
			for _, text := range []string{a.IPv4, a.IPv6} {
				if address, err := netip.ParseAddr(text); err == nil {
					r.fixed = append(r.fixed, address)
				}
			}
			instances := s.Replicas
			if s.Autoscale != nil {
				instances = s.Autoscale.Max
			}
			if a.IPv4 == "" {
				// Each instance may have a successor, and the service a local proxy.
				r.dynamic += 2*instances + 1
			}
		}
	}
	return r
}

// rangeFor returns the largest block of a pool without a fixed address. It returns false if the
// pool has its own range or no fixed address, or if no such block is large enough.
func (r reservation) rangeFor(p state.Pool) (netip.Prefix, bool) {
	subnet, err := netip.ParsePrefix(p.Subnet)
	if err != nil || p.Range != "" || !r.within(subnet) {
		return netip.Prefix{}, false
	}
	// Upper halves come first, because fixed addresses are usually numbered from the bottom.
	for queue := []netip.Prefix{subnet.Masked()}; ; queue = queue[1:] {
		block := queue[0]
		if !r.fits(block) {
			return netip.Prefix{}, false
		}
		if !r.within(block) {
			return block, true
		}
		raw := block.Addr().AsSlice()
		raw[block.Bits()/8] |= 0x80 >> (block.Bits() % 8)
		upper, _ := netip.AddrFromSlice(raw)
		queue = append(queue, netip.PrefixFrom(upper, block.Bits()+1), netip.PrefixFrom(block.Addr(), block.Bits()+1))
	}
}

// fits reports whether a block has room for all dynamic addresses.
func (r reservation) fits(block netip.Prefix) bool {
	hostBits := block.Addr().BitLen() - block.Bits()
	return 1<<min(hostBits, 30) >= r.dynamic
}

func (r reservation) within(block netip.Prefix) bool {
	return slices.ContainsFunc(r.fixed, block.Contains)
}

// applyTo returns a network whose ranges exclude the fixed addresses, and the ranges that it added.
func (r reservation) applyTo(n state.Network) (_ state.Network, added []string) {
	if n.External || n.IPAMDriver != "" {
		return n, nil
	}
	n.Pools = slices.Clone(n.Pools)
	for i, p := range n.Pools {
		block, ok := r.rangeFor(p)
		if !ok {
			continue
		}
		// Docker counts the addresses of a range in 64 bits.
		if block.Addr().Is6() {
			block = netip.PrefixFrom(block.Addr(), max(block.Bits(), 96))
		}
		n.Pools[i].Range, added = block.String(), append(added, block.String())
		if p.Gateway == "" {
			// Docker would move the gateway to the start of the range.
			n.Pools[i].Gateway = netip.MustParsePrefix(p.Subnet).Masked().Addr().Next().String()
		}
	}
	return n, added
}

// differences is like networkDifferences, but accepts any added range that is large enough and excludes
// the fixed addresses.
func (r reservation) differences(want state.Network, got network.Summary) []string {
	added := strings.Fields(got.Labels[labelRanges])
	exposed := false
	outgrown := false
	got.IPAM.Config = slices.Clone(got.IPAM.Config)
	for i, pool := range got.IPAM.Config {
		declared := slices.ContainsFunc(want.Pools, func(p state.Pool) bool { return samePool(p, pool) })
		dynamic, err := netip.ParsePrefix(cmp.Or(pool.IPRange, pool.Subnet))
		if slices.Contains(added, pool.IPRange) && !declared {
			got.IPAM.Config[i].IPRange = ""
			outgrown = outgrown || (err == nil && !r.fits(dynamic))
		}
		_, avoidable := r.rangeFor(state.Pool{Subnet: pool.Subnet, Range: got.IPAM.Config[i].IPRange})
		exposed = exposed || (err == nil && avoidable && r.within(dynamic))
	}
	keys := networkDifferences(want, got)
	if _, ranges := r.applyTo(want); exposed && len(ranges) > 0 {
		keys = append(keys, "range of dynamic addresses (which includes a fixed address)")
	} else if outgrown && !want.External {
		keys = append(keys, "range of dynamic addresses (which is too small for all instances)")
	}
	return keys
}

// withAddressHolder adds to a start error which container has one of the fixed addresses, if any does.
func (e *Engine) withAddressHolder(ctx context.Context, networks []state.Attachment, cause error) error {
	for _, a := range networks {
		if a.IPv4 == "" && a.IPv6 == "" {
			continue
		}
		n, err := e.api().NetworkInspect(ctx, a.Network, network.InspectOptions{})
		if err != nil {
			return fmt.Errorf("%w (inspect network %s: %v)", cause, a.Network, err)
		}
		for _, holder := range n.Containers {
			for _, held := range []string{holder.IPv4Address, holder.IPv6Address} {
				address, _, _ := strings.Cut(held, "/")
				if address != "" && (sameAddress(address, a.IPv4) || sameAddress(address, a.IPv6)) {
					return fmt.Errorf("%w: container %s has %s on network %s; choose another address, or exclude it with ip_range",
						cause, holder.Name, address, a.Network)
				}
			}
		}
	}
	return cause
}
