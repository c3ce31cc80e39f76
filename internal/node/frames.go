package node

import (
	"slices"

	"github.com/supervisord/supervisord/internal/observe/telemetry"
	"github.com/supervisord/supervisord/raftstore"
)

// newFrameCopier returns the component that copies the leader's frames while this
// host is a voter, or nil if it has no peers.
func (n *Node) newFrameCopier(p Parts) *telemetry.Standby {
	if p.Peers == nil {
		return nil
	}
	electable := func() bool {
		return slices.ContainsFunc(p.Log.Members(), func(m raftstore.Member) bool { return m.Voter && m.ID == p.Self.Server })
	}
	return telemetry.NewStandby(telemetry.StandbyOptions{
		Cluster: n.Cluster, Collector: n.Collector, Electable: electable, Fetch: p.Peers.Frames, Log: p.Logger.With("part", "telemetry"),
	})
}
