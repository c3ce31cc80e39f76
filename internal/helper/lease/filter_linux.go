package lease

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// leases returns the set of open ports.
func leases() *nftables.Set {
	table := &nftables.Table{Family: nftables.TableFamilyINet, Name: "supervisord_lease"}
	return &nftables.Set{Table: table, Name: "open", KeyType: nftables.TypeInetService, HasTimeout: true}
}

func portBytes(port int) []byte { return binary.BigEndian.AppendUint16(nil, uint16(port)) }

// change applies changes to the packet filter in one transaction.
func change(what string, add func(*nftables.Conn, *nftables.Set) error) error {
	c, err := nftables.New()
	if err == nil {
		err = add(c, leases())
	}
	if err == nil {
		err = c.Flush()
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// installFilter drops a port's packets in both directions while it has no lease. Traffic on
// the loopback interface, which includes replication, is not affected. A current lease stays.
func installFilter(port int) error {
	return change("install the packet filter", func(c *nftables.Conn, open *nftables.Set) error {
		c.AddTable(open.Table)
		if err := c.AddSet(open, nil); err != nil {
			return err
		}
		loopback := make([]byte, unix.IFNAMSIZ)
		copy(loopback, "lo")
		const sourcePort, destinationPort = 0, 2
		for _, way := range []struct {
			name   string
			hook   *nftables.ChainHook
			device expr.MetaKey
			offset uint32
		}{
			{"input", nftables.ChainHookInput, expr.MetaKeyIIFNAME, destinationPort},
			{"output", nftables.ChainHookOutput, expr.MetaKeyOIFNAME, sourcePort},
		} {
			chain := c.AddChain(&nftables.Chain{Name: way.name, Table: open.Table, Type: nftables.ChainTypeFilter, Hooknum: way.hook, Priority: nftables.ChainPriorityFilter})
			c.FlushChain(chain)
			c.AddRule(&nftables.Rule{Table: open.Table, Chain: chain, Exprs: []expr.Any{
				&expr.Meta{Key: way.device, Register: 1},
				&expr.Cmp{Op: expr.CmpOpNeq, Register: 1, Data: loopback},
				&expr.Meta{Key: expr.MetaKeyL4PROTO, Register: 1},
				&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: []byte{unix.IPPROTO_TCP}},
				&expr.Payload{DestRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: way.offset, Len: 2},
				&expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: portBytes(port)},
				&expr.Lookup{SourceRegister: 1, SetName: open.Name, SetID: open.ID, Invert: true},
				&expr.Verdict{Kind: expr.VerdictDrop},
			}})
		}
		return nil
	})
}

// openFor replaces the lease of a port.
func openFor(port int, d time.Duration) error {
	return change("renew the lease", func(c *nftables.Conn, open *nftables.Set) error {
		c.FlushSet(open)
		return c.SetAddElements(open, []nftables.SetElement{{Key: portBytes(port), Timeout: d}})
	})
}

// removeFilter opens the port unconditionally.
func removeFilter() error {
	err := change("remove the packet filter", func(c *nftables.Conn, open *nftables.Set) error {
		c.DelTable(open.Table)
		return nil
	})
	if errors.Is(err, unix.ENOENT) {
		return nil
	}
	return err
}
