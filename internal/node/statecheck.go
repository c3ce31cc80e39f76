package node

import (
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/statecheck"
)

// assembleStateCheck creates the component that compares this host's state with the other hosts'.
func (n *Node) assembleStateCheck(p Parts) {
	if p.Peers == nil {
		return
	}
	n.StateCheck = statecheck.New(statecheck.Options{
		Self: p.Self, Cluster: n.Cluster, Log: p.Log, Peers: p.Peers, Logger: p.Logger.With("part", "cluster"),
	})
	n.Loops.AddStep("state check", follow.Current, n.StateCheck.Step)
}
