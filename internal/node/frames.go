package node

import (
	"context"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/observe/telemetry"
	"github.com/supervisord/supervisord/raftstore"
)

// framePeers and memberLog extend Peers and Log, which were released without
// these methods.
type (
	framePeers interface {
		Frames(ctx context.Context, address string, newest map[string]time.Time) (exchange.Memory, error)
	}
	memberLog interface{ Members() []raftstore.Member }
)

var (
	_ framePeers = (*peer.Client)(nil)
	_ memberLog  = (*raftstore.Store)(nil)
)

// newFrameCopier returns the component that copies the leader's frames while this
// host is a voter, or nil if the peers cannot provide them.
func (n *Node) newFrameCopier(p Parts) *telemetry.Standby {
	peers, ok := p.Peers.(framePeers)
	if !ok {
		return nil
	}
	electable := func() bool {
		log, ok := p.Log.(memberLog)
		return !ok || slices.ContainsFunc(log.Members(), func(m raftstore.Member) bool { return m.Voter && m.ID == p.Self.Server })
	}
	return telemetry.NewStandby(telemetry.StandbyOptions{
		Cluster: n.Cluster, Collector: n.Collector, Electable: electable, Fetch: peers.Frames, Log: p.Logger.With("part", "telemetry"),
	})
}
