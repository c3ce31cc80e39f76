package sample

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"syscall"
)

// Constants from sock_diag(7) and netlink(7).
const (
	netlinkSockDiag    = 4
	sockDiagByFamily   = 20
	stateEstablished   = 1
	netlinkHeader      = 16
	requestSize        = 56
	offsetPorts        = 4
	offsetSource       = 8
	offsetDestination  = 24
	smallestDiagAnswer = 40
	// requestDump is NLM_F_REQUEST|NLM_F_DUMP.
	requestDump = 0x301
	// attributeHeader is the size of an attribute's length and type.
	attributeHeader = 4
)

// dumpSockets calls f for each connection that the kernel reports over netlink.
func dumpSockets(f func(local, remote netip.AddrPort)) error {
	return dumpFamilies([]byte{syscall.AF_INET, syscall.AF_INET6}, request, func(socket []byte) {
		f(socketEnds(socket))
	})
}

// dumpFamilies sends a request for each address family and calls f with the
// kernel's response for each socket.
func dumpFamilies(families []byte, request func(family byte) []byte, f func(socket []byte)) error {
	for _, family := range families {
		if err := dump(request(family), f); err != nil {
			return fmt.Errorf("query the kernel for sockets: %w", err)
		}
	}
	return nil
}

// request returns a request for all established TCP sockets of a family.
func request(family byte) []byte {
	r := make([]byte, netlinkHeader+requestSize)
	binary.NativeEndian.PutUint32(r[0:], uint32(len(r)))
	binary.NativeEndian.PutUint16(r[4:], sockDiagByFamily)
	binary.NativeEndian.PutUint16(r[6:], requestDump)
	r[netlinkHeader], r[netlinkHeader+1] = family, syscall.IPPROTO_TCP
	binary.NativeEndian.PutUint32(r[netlinkHeader+4:], 1<<stateEstablished)
	return r
}

// socketEnds returns a socket's addresses from the kernel's response.
func socketEnds(socket []byte) (local, remote netip.AddrPort) {
	size := 4
	if socket[0] == syscall.AF_INET6 {
		size = 16
	}
	from, _ := netip.AddrFromSlice(socket[offsetSource : offsetSource+size])
	to, _ := netip.AddrFromSlice(socket[offsetDestination : offsetDestination+size])
	return netip.AddrPortFrom(from, binary.BigEndian.Uint16(socket[offsetPorts:])),
		netip.AddrPortFrom(to, binary.BigEndian.Uint16(socket[offsetPorts+2:]))
}
