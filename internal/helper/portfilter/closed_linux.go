package portfilter

import (
	"encoding/binary"
	"net"
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// The ports on which a machine receives its addresses.
const (
	dhcpClient  = 68
	dhcp6Client = 546
)

// closeToInternet drops TCP and UDP packets from public addresses, unless a permitted client has sent them or
// they go to one of r.PublicPorts. Providers translate a public address to the private interface, so the
// interface shows nothing.
func (t table) closeToInternet(r Rules) error {
	if len(r.PublicPorts) == 0 {
		return nil
	}
	chain := t.hook("internet", nftables.ChainHookPrerouting)
	for _, private := range []string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "169.254.0.0/16", "fc00::/7", "fe80::/10"} {
		t.rule(chain, from(netip.MustParsePrefix(private)), verdict(expr.VerdictAccept))
	}
	for protocol, ports := range map[byte][]uint16{unix.IPPROTO_TCP: r.PublicPorts, unix.IPPROTO_UDP: {dhcpClient, dhcp6Client}} {
		var keys [][]byte
		for _, port := range ports {
			keys = append(keys, binary.BigEndian.AppendUint16(nil, port))
		}
		isOpen, err := t.oneOf(nftables.TypeInetService, keys)
		if err != nil {
			return err
		}
		t.rule(chain, usesProtocol(protocol), destinationPort(), isOpen, verdict(expr.VerdictAccept))
		t.rule(chain, usesProtocol(protocol), []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: clientsChain}})
	}
	return nil
}

// from matches the packets from a network.
func from(network netip.Prefix) []expr.Any { return within(network, familyOf(network.Addr()).source) }

// to matches the packets to a network.
func to(network netip.Prefix) []expr.Any {
	return within(network, familyOf(network.Addr()).destination)
}

func within(network netip.Prefix, offset uint32) []expr.Any {
	f, size := familyOf(network.Addr()), network.Addr().BitLen()
	mask := &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: f.kind.Bytes, Mask: net.CIDRMask(network.Bits(), size), Xor: make([]byte, size/8)}
	return append(f.load(offset), mask, equals(network.Addr().AsSlice()...))
}
