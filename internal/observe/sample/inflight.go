package sample

import (
	"encoding/binary"
	"syscall"
	"time"
)

// InFlight counts, by remote "IP:port", this host's connections on which a
// request is awaiting its response. It excludes idle keep-alive connections and
// those whose response has started.
//
// This gives the number of requests that nginx has in flight to each instance,
// regardless of nginx's configuration and without the delay of its log.
//
// The kernel walks its entire socket table for IPv4 and again for IPv6. That
// takes longer than all other measurements together, so it is done only on
// request.
func InFlight(ipv6 bool) (map[string]int, error) { return InFlightFor(0, ipv6) }

// InFlightFor is like InFlight, but counts only the requests that were sent at least a duration ago. That excludes
// WebSockets whose clients have sent anything since.
func InFlightFor(least time.Duration, ipv6 bool) (map[string]int, error) {
	counts := map[string]int{}
	families := []byte{syscall.AF_INET}
	if ipv6 {
		families = append(families, syscall.AF_INET6)
	}
	err := dumpFamilies(families, inFlightRequest, func(socket []byte) {
		if awaitsResponse(socket) && sinceSent(socket) >= least {
			_, remote := socketEnds(socket)
			counts[unmap(remote).String()]++
		}
	})
	if err != nil {
		return nil, err
	}
	return counts, nil
}

const (
	stateConnecting = 2
	// infoAttribute is the attribute number under which the kernel adds
	// tcp_info to a response.
	infoAttribute = 2
	// firstUnprivileged is the lowest local port examined. nginx's client
	// connections, which can be numerous, are on lower ports.
	firstUnprivileged = 1024
	// bytecodeAttribute holds a filter that the kernel runs. The portAtLeast
	// operation compares the local port, and jumps to the next operation to
	// accept or past the end to reject.
	bytecodeAttribute = 1
	portAtLeast       = 2
	// diagAnswer is the size of a response before its attributes.
	diagAnswer = 72
	// Offsets in tcp_info of the milliseconds since the last data sent, data
	// received and ACK received, and of the total bytes received.
	offsetLastSent     = 44
	offsetLastReceived = 52
	offsetLastAck      = 56
	offsetBytes        = 128
)

// inFlightRequest returns a request for connections with their tcp_info.
func inFlightRequest(family byte) []byte {
	r := request(family)
	r[netlinkHeader+2] = 1 << (infoAttribute - 1)
	binary.NativeEndian.PutUint32(r[netlinkHeader+4:], 1<<stateEstablished|1<<stateConnecting)
	filter := make([]byte, 12)
	binary.NativeEndian.PutUint16(filter[0:], uint16(len(filter)))
	binary.NativeEndian.PutUint16(filter[2:], bytecodeAttribute)
	filter[4], filter[5] = portAtLeast, 8
	binary.NativeEndian.PutUint16(filter[6:], 12)
	binary.NativeEndian.PutUint16(filter[10:], firstUnprivileged)
	r = append(r, filter...)
	binary.NativeEndian.PutUint32(r[0:], uint32(len(r)))
	return r
}

// awaitsResponse reports whether data was sent on a socket and none has been received
// since. The kernel's times have a resolution of a few milliseconds. If both
// times are equal, a later ACK without data shows that a request was sent last.
func awaitsResponse(socket []byte) bool {
	info := tcpInfo(socket)
	if len(info) < offsetBytes+8 {
		return false
	}
	if binary.NativeEndian.Uint64(info[offsetBytes:]) == 0 {
		return true
	}
	sent := binary.NativeEndian.Uint32(info[offsetLastSent:])
	received := binary.NativeEndian.Uint32(info[offsetLastReceived:])
	if sent == received {
		return binary.NativeEndian.Uint32(info[offsetLastAck:]) < received
	}
	return sent < received
}

// sinceSent returns the time since data was last sent on a socket that awaits a response.
func sinceSent(socket []byte) time.Duration {
	return time.Duration(binary.NativeEndian.Uint32(tcpInfo(socket)[offsetLastSent:])) * time.Millisecond
}

// tcpInfo returns the tcp_info attribute of a kernel response, or nil if there
// is none.
func tcpInfo(socket []byte) []byte {
	for rest := socket[min(diagAnswer, len(socket)):]; len(rest) >= attributeHeader; {
		size := int(binary.NativeEndian.Uint16(rest))
		if size < attributeHeader || size > len(rest) {
			return nil
		}
		if binary.NativeEndian.Uint16(rest[2:]) == infoAttribute {
			return rest[attributeHeader:size]
		}
		rest = rest[min(len(rest), (size+3)&^3):]
	}
	return nil
}
