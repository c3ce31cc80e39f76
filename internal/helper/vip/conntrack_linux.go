package vip

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"syscall"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Message types, attributes, status bits and TCP states from the headers in linux/netfilter.
const (
	ctGet    = unix.NFNL_SUBSYS_CTNETLINK<<8 | 1
	ctDelete = unix.NFNL_SUBSYS_CTNETLINK<<8 | 2

	attrOriginal, attrReply, attrStatus, attrProtocolInfo   = 1, 2, 3, 4
	attrTupleIP, attrTupleProtocol                          = 1, 2
	attrSourceIPv4, attrSourceIPv6                          = 1, 3
	attrDestinationIPv4, attrDestinationIPv6                = 2, 4
	attrProtocolNumber, attrSourcePort, attrDestinationPort = 1, 2, 3
	attrInfoTCP, attrTCPState                               = 1, 1

	statusSeenReply, statusDNAT  = 1 << 1, 1 << 5
	tcpEstablished, tcpCloseWait = 3, 5
)

// flow is a connection tracking entry.
type flow struct {
	// key is a message body that identifies the entry.
	key      []byte
	protocol uint8
	// client is the leg on which the flow arrived, and target is the leg on which it was sent on.
	client, target Leg
	// open is set for a TCP connection that at most one side has closed.
	replied, translated, open bool
}

// forgetFlows makes the kernel choose a new target for flows whose target is no longer
// listed, except for established TCP connections. A UDP client that keeps sending from one
// socket would otherwise stay with a removed instance forever, and a retransmitted SYN would
// go to a crashed instance again.
func forgetFlows(c Config) error {
	tcp := slices.Concat(c.TCP...)
	for _, p := range c.Ports {
		tcp = append(tcp, slices.Concat(p.Targets...)...)
	}
	other := slices.Concat(c.Other...)
	var stale [][]byte
	err := eachFlow(func(f flow) {
		switch isTCP := f.protocol == unix.IPPROTO_TCP; {
		case isTCP && (f.replied || slices.Contains(tcp, f.target.Peer.Addr())):
		case !isTCP && slices.Contains(other, f.target.Peer.Addr()):
		default:
			stale = append(stale, f.key)
		}
	})
	if err != nil {
		return err
	}
	return deleteFlows(stale)
}

func deleteFlows(keys [][]byte) error {
	if len(keys) == 0 {
		return nil
	}
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, key := range keys {
		_, err := conn.Execute(netlink.Message{Header: netlink.Header{Type: ctDelete, Flags: netlink.Request | netlink.Acknowledge}, Data: key})
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	return nil
}

// genericHeader is the size of struct nfgenmsg, which starts with the address family.
const genericHeader = 4

// eachFlow calls f for each entry of the network namespace. It reads the table in pieces,
// because a busy service has tens of thousands of entries.
func eachFlow(f func(flow)) error {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_NETFILTER)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	request, err := netlink.Message{
		Header: netlink.Header{Length: unix.NLMSG_HDRLEN + genericHeader, Type: ctGet, Flags: netlink.Request | netlink.Dump},
		Data:   make([]byte, genericHeader),
	}.MarshalBinary()
	if err != nil {
		return err
	}
	if err := unix.Sendto(fd, request, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		return err
	}
	for buffer := make([]byte, 64<<10); ; {
		n, err := unix.Read(fd, buffer)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return err
		}
		if done, err := parseFlows(buffer[:n], f); done || err != nil {
			return err
		}
	}
}

// parseFlows calls f for each entry in a piece of a dump, and reports whether it is the last.
func parseFlows(piece []byte, f func(flow)) (done bool, err error) {
	messages, err := syscall.ParseNetlinkMessage(piece)
	if err != nil {
		return false, err
	}
	for _, m := range messages {
		switch {
		case m.Header.Type == unix.NLMSG_DONE:
			return true, nil
		case len(m.Data) < genericHeader:
			return false, errors.New("truncated netlink message")
		case m.Header.Type == unix.NLMSG_ERROR:
			return false, syscall.Errno(-int32(binary.NativeEndian.Uint32(m.Data)))
		}
		entry, err := parseFlow(m.Data)
		if err != nil {
			return false, err
		}
		f(entry)
	}
	return false, nil
}

func parseFlow(body []byte) (f flow, err error) {
	d, err := netlink.NewAttributeDecoder(body[genericHeader:])
	if err != nil {
		return f, err
	}
	d.ByteOrder = binary.BigEndian
	var original []byte
	for d.Next() {
		switch d.Type() {
		case attrOriginal:
			original = d.Bytes()
			f.client, f.protocol = parseTuple(d)
		case attrReply:
			f.target, _ = parseTuple(d)
		case attrStatus:
			f.replied = d.Uint32()&statusSeenReply != 0
			f.translated = d.Uint32()&statusDNAT != 0
		case attrProtocolInfo:
			eachField(d, func(part uint16, field *netlink.AttributeDecoder) {
				if part == attrInfoTCP && field.Type() == attrTCPState {
					f.open = field.Uint8() >= tcpEstablished && field.Uint8() <= tcpCloseWait
				}
			})
		}
	}
	if err := d.Err(); err != nil {
		return f, err
	}
	tuple, err := netlink.MarshalAttributes([]netlink.Attribute{{Type: unix.NLA_F_NESTED | attrOriginal, Data: original}})
	f.key = append([]byte{body[0], unix.NFNETLINK_V0, 0, 0}, tuple...)
	return f, err
}

// parseTuple reads one direction of a flow, as its packets arrive.
func parseTuple(d *netlink.AttributeDecoder) (leg Leg, protocol uint8) {
	var source, destination netip.Addr
	var sourcePort, destinationPort uint16
	eachField(d, func(part uint16, field *netlink.AttributeDecoder) {
		switch kind := field.Type(); {
		case part == attrTupleIP && (kind == attrSourceIPv4 || kind == attrSourceIPv6):
			source, _ = netip.AddrFromSlice(field.Bytes())
		case part == attrTupleIP && (kind == attrDestinationIPv4 || kind == attrDestinationIPv6):
			destination, _ = netip.AddrFromSlice(field.Bytes())
		case part == attrTupleProtocol && kind == attrProtocolNumber:
			protocol = field.Uint8()
		case part == attrTupleProtocol && kind == attrSourcePort:
			sourcePort = field.Uint16()
		case part == attrTupleProtocol && kind == attrDestinationPort:
			destinationPort = field.Uint16()
		}
	})
	leg.Local = netip.AddrPortFrom(destination, destinationPort)
	leg.Peer = netip.AddrPortFrom(source, sourcePort)
	return leg, protocol
}

// eachField visits the attributes two levels below the current one. d.Err reports failures.
func eachField(d *netlink.AttributeDecoder, visit func(part uint16, field *netlink.AttributeDecoder)) {
	d.Nested(func(parts *netlink.AttributeDecoder) error {
		for parts.Next() {
			if parts.TypeFlags()&netlink.Nested == 0 {
				continue
			}
			parts.Nested(func(fields *netlink.AttributeDecoder) error {
				for fields.Next() {
					visit(parts.Type(), fields)
				}
				return nil
			})
		}
		return nil
	})
}
