package node

import (
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/host/upkeep"
)

// assembleRemoval creates the component that carries out the removals of side projects.
func (n *Node) assembleRemoval(p Parts) {
	n.Loops.AddStep("project removal", follow.Current, upkeep.Remover{
		Host: p.Self.Name, Cluster: n.Cluster, Services: n.servicesWithContainers, Steps: p.Removal,
		Log: p.Logger.With("part", "removal"),
	}.NewStep())
}

// servicesWithContainers implements upkeep.Remover.Services.
func (n *Node) servicesWithContainers() (all []string, known bool) {
	known = n.Agent.Listed()
	for _, k := range n.Agent.Containers() {
		all = append(all, k.Service)
	}
	if n.names != nil {
		all = append(all, n.names.Services()...)
	}
	if n.Network != nil {
		for _, k := range n.Network.Relays() {
			all = append(all, k.Service)
		}
	}
	if n.Tasks != nil {
		// A canceled task leaves the state first, and may create a volume until it returns.
		for _, t := range n.Tasks.Progress() {
			all = append(all, t.Service)
		}
	}
	return all, known
}
