package portfilter

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/lbconfig"
)

const (
	tableName = "supervisord"
	// clientsChain drops a packet unless its sender is permitted.
	clientsChain = "clients"
	// hostsChain drops a packet unless its sender is a member.
	hostsChain = "hosts"
	// versionChain has one rule, whose comment identifies the table's contents.
	versionChain = "version"
	// layout must change with the rules that do not depend on Rules, so that an upgrade replaces the table.
	layout = 2

	netlinkTimeout = 5 * time.Second
	netlinkBuffer  = 8 << 20
	// statusDNAT is IPS_DST_NAT, and directionReply is IP_CT_DIR_REPLY.
	statusDNAT     = 1 << 5
	directionReply = 1
)

// Apply replaces the table in one transaction, unless it already has these rules.
func (Kernel) Apply(r Rules) error {
	conn, err := nftables.New(nftables.WithSockOptions(func(c *netlink.Conn) error {
		return errors.Join(c.SetDeadline(time.Now().Add(netlinkTimeout)), c.SetWriteBuffer(netlinkBuffer), c.SetReadBuffer(netlinkBuffer))
	}))
	if err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	t := table{conn, &nftables.Table{Family: nftables.TableFamilyINet, Name: tableName}}
	stored := r
	stored.Private = nil
	prefix := digest(fmt.Sprint(stored))
	version := prefix + digest(fmt.Sprint(layout, r.Private))
	if active := t.version(); active == version || (r.Private == nil && strings.HasPrefix(active, prefix)) {
		return nil
	}
	// Deleting a table that does not exist would fail the transaction.
	conn.AddTable(t.Table)
	conn.DelTable(t.Table)
	conn.AddTable(t.Table)
	comment := userdata.AppendString(nil, userdata.TypeComment, version)
	conn.AddRule(&nftables.Rule{Table: t.Table, Chain: t.chain(versionChain), Exprs: verdict(expr.VerdictReturn), UserData: comment})
	t.untrackCalls()
	err = errors.Join(t.permitHosts(r), t.permitClients(r), t.guardPublished(r), t.guardContainers(r), t.closeToInternet(r))
	if err == nil {
		err = conn.Flush()
	}
	if err != nil {
		return fmt.Errorf("nftables: %w", err)
	}
	return nil
}

type table struct {
	conn *nftables.Conn
	*nftables.Table
}

func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

// version returns the version of the active table, or "" if that is unreadable.
func (t table) version() string {
	rules, err := t.conn.GetRules(t.Table, &nftables.Chain{Name: versionChain})
	if err != nil || len(rules) != 1 {
		return ""
	}
	version, _ := userdata.GetString(rules[0].UserData, userdata.TypeComment)
	return version
}

func (t table) chain(name string) *nftables.Chain {
	return t.conn.AddChain(&nftables.Chain{Table: t.Table, Name: name})
}

// hook adds a chain that runs after connection tracking and before Docker's rules.
func (t table) hook(name string, at *nftables.ChainHook) *nftables.Chain {
	return t.conn.AddChain(&nftables.Chain{
		Table: t.Table, Name: name, Type: nftables.ChainTypeFilter, Hooknum: at, Priority: nftables.ChainPriorityMangle,
	})
}

func (t table) rule(chain *nftables.Chain, parts ...[]expr.Any) {
	t.conn.AddRule(&nftables.Rule{Table: t.Table, Chain: chain, Exprs: slices.Concat(parts...)})
}

// untrackCalls keeps the loopback connections that carry internal calls to nginx out of the kernel's connection
// table. Each would stay there for two minutes, and a full table drops new connections of any kind. Other programs
// translate addresses in that network, but do not connect from it.
func (t table) untrackCalls() {
	chain := t.conn.AddChain(&nftables.Chain{
		Table: t.Table, Name: "calls", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookOutput, Priority: nftables.ChainPriorityRaw,
	})
	calls := lbconfig.CallNetwork()
	t.rule(chain, from(calls), to(calls), usesProtocol(unix.IPPROTO_TCP), []expr.Any{&expr.Notrack{}})
}

// oneOf matches if the loaded value is among keys.
func (t table) oneOf(kind nftables.SetDatatype, keys [][]byte) ([]expr.Any, error) {
	slices.SortFunc(keys, bytes.Compare)
	var elements []nftables.SetElement
	for _, key := range slices.CompactFunc(keys, bytes.Equal) {
		elements = append(elements, nftables.SetElement{Key: key})
	}
	set := &nftables.Set{Table: t.Table, Anonymous: true, Constant: true, KeyType: kind}
	if err := t.conn.AddSet(set, elements); err != nil {
		return nil, err
	}
	return []expr.Any{&expr.Lookup{SourceRegister: 1, SetName: set.Name, SetID: set.ID}}, nil
}

// permitMembers adds the rules that permit the cluster's hosts.
func (t table) permitMembers(chain *nftables.Chain, r Rules) error {
	permit := verdict(expr.VerdictReturn)
	sources := map[family][][]byte{}
	for _, m := range r.Members {
		for _, a := range slices.Concat(m.Registered, m.Reported, m.Observed) {
			sources[familyOf(a)] = append(sources[familyOf(a)], a.AsSlice())
		}
	}
	for f, addresses := range sources {
		isMember, err := t.oneOf(f.kind, addresses)
		if err != nil {
			return err
		}
		t.rule(chain, f.load(f.source), isMember, permit)
	}
	// An outgoing connection may have a protected port's number as its source port.
	t.rule(chain, []expr.Any{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: 1}, equals(directionReply)}, permit)
	t.rule(chain, device(expr.MetaKeyIIFNAME, "lo"), permit)
	return nil
}

func (t table) permitHosts(r Rules) error {
	chain := t.chain(hostsChain)
	err := t.permitMembers(chain, r)
	t.rule(chain, []expr.Any{&expr.Counter{}}, verdict(expr.VerdictDrop))
	return err
}

func (t table) permitClients(r Rules) error {
	chain := t.chain(clientsChain)
	if err := t.permitMembers(chain, r); err != nil {
		return err
	}
	permit := verdict(expr.VerdictReturn)
	// Docker may create a network at any time, so its bridges are matched by their prefix.
	generated := []expr.Any{&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1}, equals([]byte(bridgePrefix)...)}
	for _, name := range r.Uplinks {
		t.rule(chain, device(expr.MetaKeyIIFNAME, name), verdict(expr.VerdictDrop))
	}
	t.rule(chain, generated, permit)
	for _, name := range slices.Sorted(maps.Values(r.Bridges)) {
		if !strings.HasPrefix(name, bridgePrefix) {
			t.rule(chain, device(expr.MetaKeyIIFNAME, name), permit)
		}
	}
	t.rule(chain, []expr.Any{&expr.Counter{}}, verdict(expr.VerdictDrop))
	return nil
}

// guardPublished filters before address translation, which covers both Docker's NAT rules and its proxy.
func (t table) guardPublished(r Rules) error {
	chain := t.hook("prerouting", nftables.ChainHookPrerouting)
	var published []netip.AddrPort
	for _, p := range r.Ports {
		published = append(published, p.Published)
	}
	return errors.Join(t.guardAddresses(chain, published, clientsChain), t.guardAddresses(chain, r.Private, hostsChain))
}

func (t table) guardAddresses(chain *nftables.Chain, all []netip.AddrPort, senders string) error {
	ports := map[netip.Addr][][]byte{}
	for _, at := range all {
		ports[at.Addr()] = append(ports[at.Addr()], binary.BigEndian.AppendUint16(nil, at.Port()))
	}
	for address, numbers := range ports {
		f := familyOf(address)
		if err := t.guard(chain, append(f.load(f.destination), equals(address.AsSlice()...)), numbers, senders); err != nil {
			return err
		}
	}
	return nil
}

// guardContainers filters packets that are addressed to the containers themselves.
func (t table) guardContainers(r Rules) error {
	chain := t.hook("forward", nftables.ChainHookForward)
	// A translated packet has passed guardPublished, or belongs to a port that the user has published.
	zero := make([]byte, 4)
	t.rule(chain, []expr.Any{
		&expr.Ct{Key: expr.CtKeySTATUS, Register: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 4, Mask: binary.NativeEndian.AppendUint32(nil, statusDNAT), Xor: zero},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: zero},
	}, verdict(expr.VerdictAccept))
	ports := map[string][][]byte{}
	for _, p := range r.Ports {
		for _, network := range p.Networks {
			if bridge, ok := r.Bridges[network]; ok {
				ports[bridge] = append(ports[bridge], binary.BigEndian.AppendUint16(nil, p.Target))
			}
		}
	}
	for bridge, numbers := range ports {
		if err := t.guard(chain, device(expr.MetaKeyOIFNAME, bridge), numbers, clientsChain); err != nil {
			return err
		}
	}
	// Docker protects the other ports only through rules and a policy that a flush of the firewall removes.
	for network, bridge := range r.Bridges {
		if r.Bridges[ClosedKey(network)] != "" {
			t.rule(chain, device(expr.MetaKeyOIFNAME, bridge), []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: clientsChain}})
		}
	}
	return nil
}

// guard lets the chain senders check the matching packets to the given TCP ports.
func (t table) guard(chain *nftables.Chain, match []expr.Any, ports [][]byte, senders string) error {
	isProtected, err := t.oneOf(nftables.TypeInetService, ports)
	if err != nil {
		return err
	}
	t.rule(chain, match, usesProtocol(unix.IPPROTO_TCP), destinationPort(), isProtected, []expr.Any{&expr.Verdict{Kind: expr.VerdictJump, Chain: senders}})
	return nil
}

func usesProtocol(protocol byte) []expr.Any {
	return []expr.Any{&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1}, equals(protocol)}
}

func destinationPort() []expr.Any {
	return []expr.Any{&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 2, Len: 2}}
}

// family describes an IP version. source and destination are offsets in its header.
type family struct {
	protocol            byte
	kind                nftables.SetDatatype
	source, destination uint32
}

func familyOf(a netip.Addr) family {
	if a.Is4() {
		return family{protocol: unix.NFPROTO_IPV4, kind: nftables.TypeIPAddr, source: 12, destination: 16}
	}
	return family{protocol: unix.NFPROTO_IPV6, kind: nftables.TypeIP6Addr, source: 8, destination: 24}
}

// load matches the packets of the family, and loads the address at an offset.
func (f family) load(offset uint32) []expr.Any {
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, equals(f.protocol),
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseNetworkHeader, Offset: offset, Len: f.kind.Bytes},
	}
}

func equals(data ...byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: data} }

func verdict(kind expr.VerdictKind) []expr.Any { return []expr.Any{&expr.Verdict{Kind: kind}} }

func device(key expr.MetaKey, name string) []expr.Any {
	padded := make([]byte, unix.IFNAMSIZ)
	copy(padded, name)
	return []expr.Any{&expr.Meta{Key: key, Register: 1}, equals(padded...)}
}
