package node

import (
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/cluster/statecheck"
	"github.com/supervisord/supervisord/raftstore"
)

// assembleStateCheck finds these interfaces with type assertions, which would fail silently.
var (
	_ statecheck.Log   = (*raftstore.Store)(nil)
	_ statecheck.Peers = (*peer.Client)(nil)
)

// assembleStateCheck creates the component that compares this host's state with the other hosts'.
func (n *Node) assembleStateCheck(p Parts) {
	peers, canCompare := p.Peers.(statecheck.Peers)
	log, canList := p.Log.(statecheck.Log)
	if !canCompare || !canList {
		return
	}
	n.StateCheck = statecheck.New(statecheck.Options{
		Self: p.Self, Cluster: n.Cluster, Log: log, Peers: peers, Logger: p.Logger.With("part", "cluster"),
	})
	n.Loops.StateCheck = n.StateCheck.Step
}
