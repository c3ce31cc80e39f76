package node

import (
	"context"
	"errors"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/pool"
	"github.com/supervisord/supervisord/internal/state"
)

// assemblePool adds the loops that manage the machines of the host pool.
func (n *Node) assemblePool(p Parts, log pool.Log) {
	if p.OpenProvider == nil {
		return
	}
	m := pool.Manager{
		Host: p.Self.Name, Cluster: n.Cluster, Log: log, Logger: p.Logger.With("part", "pool"),
		Open: p.OpenProvider, UserData: p.UserData, HandOver: p.HandOver, Probe: n.ProbePoolHost, Check: p.CheckMachine,
	}
	if p.Tasks != nil {
		m.Fingerprint = p.Tasks.Machine
	}
	n.Loops.AddStep("pool claim", follow.AnyState, m.Claim)
	n.Loops.Add("host pool", follow.Leader, m.Lead)
}

// ProbePoolHost implements pool.Manager.Probe.
func (n *Node) ProbePoolHost(ctx context.Context, h state.Host) (ahead bool, err error) {
	if n.Peers == nil {
		return false, errors.New("this host has no cluster port")
	}
	standing, err := n.Peers.Standing(ctx, h.Peer)
	// The leader's index is read last, because it grows during the call.
	return err == nil && standing.Commit > n.Cluster.Stats().LastIndex, err
}
