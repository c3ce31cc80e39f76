package vip

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/supervisord/supervisord/internal/helper/socket"
)

// Forward makes the kernel send new TCP connections to some ports of the caller's network
// namespace to an IPv4 target. Without ports, new connections reach the local listeners again.
// Open connections are unaffected in both cases.
func Forward(target netip.Addr, ports []int) error {
	own, err := ownAddresses()
	if err != nil {
		return err
	}
	conn, err := connect()
	if err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	t := emptyTable(conn, false)
	t.forwardTranslated()
	chain := t.chain("prerouting", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, nftables.ChainPriorityNATDest)
	translate := []expr.Any{&expr.Immediate{Register: 1, Data: target.AsSlice()}, t.dnat()}
	for _, address := range slices.DeleteFunc(own, func(p netip.Prefix) bool { return p.Addr().Is6() }) {
		for _, port := range ports {
			t.rule(chain, toAddress(address.Addr()), toPort(port), hasSYN(), translate)
		}
	}
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	return nil
}

// hasSYN excludes open connections that the kernel has not tracked so far, and takes for new.
func hasSYN() []expr.Any {
	const flagsOffset, syn = 13, 0x02
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flagsOffset, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{syn}, Xor: []byte{0}},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{syn}},
	}
}

// CountForwarded returns the number of open connections that the kernel forwards.
func CountForwarded() (open int, err error) {
	err = eachFlow(func(f flow) {
		if f.translated && f.open {
			open++
		}
	})
	return open, err
}

// DropForwarded stops forwarding all connections, and returns both legs of the open ones. Their
// clients and servers notice nothing until they send a segment or receive one.
func DropForwarded() (legs []Leg, err error) {
	var keys [][]byte
	err = eachFlow(func(f flow) {
		if !f.translated {
			return
		}
		keys = append(keys, f.key)
		if f.open {
			legs = append(legs, f.client, f.target)
		}
	})
	if err != nil {
		return nil, err
	}
	return legs, deleteFlows(keys)
}

// Hops returns the open connections that the kernel forwards.
func Hops() (all []socket.Hop, err error) {
	err = eachFlow(func(f flow) {
		if f.translated && f.open {
			all = append(all, socket.Hop{In: socket.Conn{f.client.Peer, f.client.Local}, Out: socket.Conn{f.target.Local, f.target.Peer}})
		}
	})
	return all, err
}
