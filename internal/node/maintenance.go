package node

import (
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/maintenance"
)

// assembleMaintenance adds the loops that update and reboot hosts.
func (n *Node) assembleMaintenance(p Parts, log maintenance.Proposer) {
	if p.System == nil || n.health == nil {
		return
	}
	logger := p.Logger.With("part", "maintenance")
	n.system = p.System
	n.Maintenance = maintenance.Host{Name: p.Self.Name, Cluster: n.Cluster, System: p.System, Look: n.Symptoms, Log: logger}
	n.Loops.AddStep("host maintenance", follow.Current, n.Maintenance.Step)
	n.Loops.Add("maintenance rounds", follow.Leader, maintenance.Leader{Cluster: n.Cluster, Look: n.Symptoms, Log: log, Logger: logger}.Lead)
}
