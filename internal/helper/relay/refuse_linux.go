package relay

import (
	"fmt"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// refusing is the name of the nftables table added to a network namespace.
const refusing = "supervisord"

// Refuse makes the kernel refuse new TCP connections from outside the caller's
// network namespace, for the lifetime of the namespace. Open connections and
// traffic within the namespace, such as health checks, are unaffected.
//
// A stopping database still accepts connections, only to report that it is
// shutting down. A client that is refused instead tries the name's next
// address, which is a local proxy's.
func Refuse() error {
	c, err := nftables.New()
	if err != nil {
		return fmt.Errorf("refuse new connections: %w", err)
	}
	table := c.AddTable(&nftables.Table{Family: nftables.TableFamilyINet, Name: refusing})
	chain := c.AddChain(&nftables.Chain{
		Name: "input", Table: table, Type: nftables.ChainTypeFilter,
		Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter,
	})
	loopback := make([]byte, unix.IFNAMSIZ)
	copy(loopback, "lo")
	// The flags are the 14th byte of a TCP header. A connection's first packet
	// has SYN but not ACK.
	const flags, syn, ack = 13, 0x02, 0x10
	c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: []expr.Any{
		&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: 1},
		&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: loopback},
		&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{unix.IPPROTO_TCP}},
		&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: flags, Len: 1},
		&expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: 1, Mask: []byte{syn | ack}, Xor: []byte{0}},
		&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{syn}},
		&expr.Reject{Type: unix.NFT_REJECT_TCP_RST},
	}})
	if err := c.Flush(); err != nil {
		return fmt.Errorf("refuse new connections: %w", err)
	}
	return nil
}
