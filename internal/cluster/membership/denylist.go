package membership

import (
	"slices"
	"sync/atomic"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/raftstore/wire"
)

// Denylist rejects removed servers and revoked certificates. A removed server
// that is still in the Raft configuration is accepted, because it must learn of
// its removal and its vote may be needed until then.
type Denylist struct {
	replica Replica
	store   atomic.Pointer[raftstore.Store]
}

// Replica is a copy of the state that may have a newer state from another member.
type Replica interface {
	follow.Cluster
	Newest() (c state.Cluster, changed <-chan struct{}, borrowed bool)
}

// NewDenylist returns the Denylist for a replica. The Raft store needs the list
// before it can be opened, so it is supplied later with Use.
func NewDenylist(replica Replica) *Denylist {
	return &Denylist{replica: replica}
}

// Use supplies the Raft store, whose configuration the list consults.
func (d *Denylist) Use(s *raftstore.Store) { d.store.Store(s) }

// Denied implements wire.Options.Denied.
func (d *Denylist) Denied(p wire.Peer) bool {
	// This host lends that state on. Its Raft configuration is outdated, and so is its log, so it needs no votes.
	if c, _, borrowed := d.replica.Newest(); borrowed {
		_, removed := c.Denied.Get(p.Server)
		cert, _ := c.HostCertificates.Get(p.Serial)
		return removed || cert.IsRevoked()
	}
	c, _ := d.replica.Current()
	if _, removed := c.Denied.Get(p.Server); !removed {
		cert, _ := c.HostCertificates.Get(p.Serial)
		return cert.IsRevoked()
	}
	s := d.store.Load()
	if s == nil {
		return true
	}
	return !slices.ContainsFunc(s.Members(), func(m raftstore.Member) bool { return m.ID == p.Server })
}
