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

// Message types, attributes and a status bit from linux/netfilter/nfnetlink_conntrack.h and
// nf_conntrack_common.h.
const (
	ctGet    = unix.NFNL_SUBSYS_CTNETLINK<<8 | 1
	ctDelete = unix.NFNL_SUBSYS_CTNETLINK<<8 | 2

	attrOriginal, attrReply, attrStatus = 1, 2, 3
	attrTupleIP, attrTupleProtocol      = 1, 2
	attrSourceIPv4, attrSourceIPv6      = 1, 3
	attrProtocolNumber                  = 1

	statusSeenReply = 1 << 1
)

// flow is a connection tracking entry.
type flow struct {
	// key is a message body that identifies the entry.
	key      []byte
	protocol uint8
	// target is the address that the flow was sent to.
	target  netip.Addr
	replied bool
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
		case isTCP && (f.replied || slices.Contains(tcp, f.target)):
		case !isTCP && slices.Contains(other, f.target):
		default:
			stale = append(stale, f.key)
		}
	})
	if err != nil || len(stale) == 0 {
		return err
	}
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return err
	}
	defer conn.Close()
	for _, key := range stale {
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
		case attrReply:
			d.Nested(f.parseReply)
		case attrStatus:
			f.replied = d.Uint32()&statusSeenReply != 0
		}
	}
	if err := d.Err(); err != nil {
		return f, err
	}
	tuple, err := netlink.MarshalAttributes([]netlink.Attribute{{Type: unix.NLA_F_NESTED | attrOriginal, Data: original}})
	f.key = append([]byte{body[0], unix.NFNETLINK_V0, 0, 0}, tuple...)
	return f, err
}

// parseReply reads the protocol and the source of the reply direction.
func (f *flow) parseReply(tuple *netlink.AttributeDecoder) error {
	for tuple.Next() {
		part := tuple.Type()
		if part != attrTupleIP && part != attrTupleProtocol {
			continue
		}
		tuple.Nested(func(d *netlink.AttributeDecoder) error {
			for d.Next() {
				switch field := d.Type(); {
				case part == attrTupleIP && (field == attrSourceIPv4 || field == attrSourceIPv6):
					f.target, _ = netip.AddrFromSlice(d.Bytes())
				case part == attrTupleProtocol && field == attrProtocolNumber:
					f.protocol = d.Uint8()
				}
			}
			return nil
		})
	}
	return nil
}
