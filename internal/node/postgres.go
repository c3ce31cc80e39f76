package node

import (
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/data/pitr"
	"github.com/supervisord/supervisord/internal/data/standby"
	"github.com/supervisord/supervisord/internal/data/tunnel"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/state"
)

// wantedTunnels returns the tunnels for database replication on all hosts.
func wantedTunnels(c state.Cluster) []tunnel.Tunnel {
	return append(pitr.Tunnels(c), standby.Tunnels(c)...)
}

// assembleTunnels creates the component that carries database replication.
func (n *Node) assembleTunnels(p Parts) {
	if p.Tunnels == nil {
		return
	}
	o := *p.Tunnels
	o.Host, o.Cluster, o.Wanted, o.Log = p.Self.Name, n.Cluster, wantedTunnels, p.Logger.With("part", "tunnels")
	o.Containers = func() (all []tunnel.Local, listed bool) {
		listed = n.Agent.Listed()
		for _, l := range n.tunnelTargets() {
			// A container without a PID was restarted and has not been inspected yet.
			if l.PID != 0 {
				all = append(all, tunnel.Local(l))
			}
		}
		return all, listed
	}
	n.tunnels = tunnel.New(o)
	n.Loops.AddStep("tunnels", follow.Current, n.tunnels.Step)
}

// tunnelTargets returns the containers on this host that the gateway and tunnels can lead to.
func (n *Node) tunnelTargets() []network.Local { return localContainers(n.Agent.Containers()) }

// assembleArchiver creates the component that archives the WAL of databases. It uses the
// tunnels, the task runner and the cluster key.
func (n *Node) assembleArchiver(p Parts) {
	if p.Archiver == nil {
		return
	}
	o := *p.Archiver
	o.Host, o.Cluster, o.Log = p.Self.Name, n.Cluster, p.Logger.With("part", "archiver")
	o.Containers = n.Tasks.Containers
	o.FetchImage = n.Tasks.FetchImage
	o.Target = n.Tasks.Target
	o.Signer = n.Tasks.Signer
	o.SocketDir = n.tunnels.Dir
	o.Derive = n.Certs.Derive
	o.Machine = n.Tasks.Machine
	n.archiver = pitr.New(o)
	n.Loops.Add("WAL archiver", follow.CaughtUp, n.archiver.Run)
}

// assemblePairs creates the component that operates PostgreSQL primaries and standbys.
func (n *Node) assemblePairs(p Parts) {
	if p.Pairs == nil || n.tunnels == nil {
		return
	}
	o := *p.Pairs
	o.Host, o.Cluster, o.Log = p.Self.Name, n.Cluster, p.Logger.With("part", "standby")
	o.Containers = n.tunnels.Containers
	o.TunnelDir = n.tunnels.Dir
	n.pairs = standby.New(o)
	n.Loops.Add("standbys and leases", follow.AnyState, n.pairs.Run)
}
