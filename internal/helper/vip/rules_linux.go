package vip

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

const tableName = "supervisord_vip"

// table builds the rules of one address family. The inet family has no NAT before Linux 5.2.
type table struct {
	conn *nftables.Conn
	*nftables.Table
}

// connect returns a connection whose buffers hold the rules of a large service, which are
// sent as one transaction.
func connect() (*nftables.Conn, error) {
	const size = 8 << 20
	return nftables.New(nftables.WithSockOptions(func(c *netlink.Conn) error {
		if err := c.SetWriteBuffer(size); err != nil {
			return err
		}
		return c.SetReadBuffer(size)
	}))
}

// emptyTable creates the table of an address family or removes its rules. Its chains stay, so
// open connections are still translated.
func emptyTable(conn *nftables.Conn, ipv6 bool) table {
	family := nftables.TableFamilyIPv4
	if ipv6 {
		family = nftables.TableFamilyIPv6
	}
	t := table{conn, conn.AddTable(&nftables.Table{Family: family, Name: tableName})}
	conn.FlushTable(t.Table)
	return t
}

func (t table) chain(name string, kind nftables.ChainType, hook *nftables.ChainHook, priority *nftables.ChainPriority) *nftables.Chain {
	return t.conn.AddChain(&nftables.Chain{Name: name, Table: t.Table, Type: kind, Hooknum: hook, Priority: priority})
}

func (t table) rule(chain *nftables.Chain, parts ...[]expr.Any) {
	t.conn.AddRule(&nftables.Rule{Table: t.Table, Chain: chain, Exprs: slices.Concat(parts...)})
}

// install atomically replaces the rules of a load balancer with the given addresses.
func install(own []netip.Prefix, c Config) error {
	conn, err := connect()
	if err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	for _, ipv6 := range []bool{false, true} {
		family := slices.DeleteFunc(slices.Clone(own), func(p netip.Prefix) bool { return p.Addr().Is6() != ipv6 })
		if len(family) == 0 {
			continue
		}
		t := emptyTable(conn, ipv6)
		t.forwardTranslated()
		chain := t.chain("prerouting", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, nftables.ChainPriorityNATDest)
		for _, address := range family {
			if err := t.route(chain, address, c); err != nil {
				return fmt.Errorf("nftables: %w", err)
			}
		}
	}
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	return nil
}

// forwardTranslated adds the rules that do not depend on the targets.
func (t table) forwardTranslated() {
	drop := []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
	// A target is on the client's network and would otherwise respond to the client directly.
	postrouting := t.chain("postrouting", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, nftables.ChainPriorityNATSource)
	t.rule(postrouting, hasBit(expr.CtKeySTATUS, statusDNAT), []expr.Any{&expr.Masq{}})
	// The load balancer must not become a router between its networks.
	forward := t.chain("forward", nftables.ChainTypeFilter, nftables.ChainHookForward, nftables.ChainPriorityFilter)
	t.rule(forward, hasBit(expr.CtKeySTATUS, statusDNAT), []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}})
	t.rule(forward, drop)
	// A segment outside the TCP window is not translated. The local reset in response would
	// close a working connection.
	input := t.chain("input", nftables.ChainTypeFilter, nftables.ChainHookInput, nftables.ChainPriorityFilter)
	t.rule(input, isTCP(expr.CmpOpEq), hasBit(expr.CtKeySTATE, expr.CtStateBitINVALID), drop)
}

// route adds the rules for one of the load balancer's addresses.
func (t table) route(chain *nftables.Chain, own netip.Prefix, c Config) error {
	if c.Calls.Port != 0 {
		t.rule(chain, toAddress(own.Addr()), toPort(c.Calls.Port), []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}})
	}
	for _, p := range c.Ports {
		if err := t.balance(chain, own, toPort(p.Port), p.Targets); err != nil {
			return err
		}
	}
	if err := t.balance(chain, own, isTCP(expr.CmpOpEq), c.TCP); err != nil {
		return err
	}
	return t.balance(chain, own, isTCP(expr.CmpOpNeq), c.Other)
}

// balance adds a rule that sends matching connections to the targets on a network in turn.
func (t table) balance(chain *nftables.Chain, own netip.Prefix, match []expr.Any, targets []Target) error {
	var turns []nftables.SetElement
	for _, target := range targets {
		if k := slices.IndexFunc(target, own.Contains); k >= 0 {
			turns = append(turns, nftables.SetElement{Key: binary.NativeEndian.AppendUint32(nil, uint32(len(turns))), Val: target[k].AsSlice()})
		}
	}
	if len(turns) == 0 {
		return nil
	}
	set := &nftables.Set{Table: t.Table, Anonymous: true, Constant: true, IsMap: true, KeyType: nftables.TypeInteger, DataType: nftables.TypeIPAddr}
	if own.Addr().Is6() {
		set.DataType = nftables.TypeIP6Addr
	}
	if err := t.conn.AddSet(set, turns); err != nil {
		return err
	}
	t.rule(chain, toAddress(own.Addr()), match, []expr.Any{
		&expr.Numgen{Register: 1, Modulus: uint32(len(turns)), Type: unix.NFT_NG_INCREMENTAL},
		&expr.Lookup{SourceRegister: 1, DestRegister: 1, IsDestRegSet: true, SetName: set.Name, SetID: set.ID},
		t.dnat(),
	})
	return nil
}

// dnat translates the destination to the address in register 1.
func (t table) dnat() expr.Any {
	return &expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(t.Family), RegAddrMin: 1}
}

func toAddress(a netip.Addr) []expr.Any {
	// These are the offsets of the destination in the IPv4 and IPv6 headers.
	offset := uint32(16)
	if a.Is6() {
		offset = 24
	}
	return []expr.Any{
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: uint32(a.BitLen() / 8)},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: a.AsSlice()},
	}
}

func isTCP(op expr.CmpOp) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Op: op, Register: 1, Data: []byte{unix.IPPROTO_TCP}},
	}
}

func toPort(port int) []expr.Any {
	return append(isTCP(expr.CmpOpEq),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: binary.BigEndian.AppendUint16(nil, uint16(port))},
	)
}

// hasBit matches if a bit is set in a connection's state or status.
func hasBit(key expr.CtKey, bit uint32) []expr.Any {
	zero := make([]byte, 4)
	return []expr.Any{
		&expr.Ct{Key: key, Register: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: binary.NativeEndian.AppendUint32(nil, bit), Xor: zero},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: zero},
	}
}

// SetRedirects replaces the redirects of the caller's network namespace, which last as long
// as the namespace. They serve a client that resolved a name before the name's address changed.
func SetRedirects(all []Redirect) error {
	conn, err := connect()
	if err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	for _, ipv6 := range []bool{false, true} {
		t := emptyTable(conn, ipv6)
		family := slices.DeleteFunc(slices.Clone(all), func(r Redirect) bool { return r.From.Is6() != ipv6 })
		if len(family) == 0 {
			continue
		}
		output := t.chain("output", nftables.ChainTypeNAT, nftables.ChainHookOutput, nftables.ChainPriorityNATDest)
		for _, r := range family {
			for _, port := range r.Ports {
				t.rule(output, toAddress(r.From), toPort(port), []expr.Any{&expr.Immediate{Register: 1, Data: r.To.AsSlice()}, t.dnat()})
			}
		}
	}
	if err := conn.Flush(); err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	return nil
}
