package supervisor

import (
	"context"

	"github.com/supervisord/supervisord/supervisor/engine"
	"github.com/supervisord/supervisord/supervisor/internal/containers/removal"
	"github.com/supervisord/supervisord/supervisor/state"
)

// removalSteps returns the steps that delete what a side project has left on a real host.
func (s *Supervisor) removalSteps() []removal.Step {
	return []removal.Step{
		engine.Projects{Engine: s.engine}.Remove,
		func(_ context.Context, _ state.Cluster, p state.Project) error { return s.logs.RemoveProject(p.Name) },
		func(_ context.Context, _ state.Cluster, p state.Project) error {
			return s.project.host.RemoveSide(p.Name, p.Removal.Volumes)
		},
	}
}

// assembleRemoval creates the component that carries out the removals of side projects.
func (n *Node) assembleRemoval(p Parts) {
	n.addLoop(removal.Remover{
		Host: p.Self.Name, Cluster: n.cluster, Services: n.servicesWithContainers, Steps: p.removal,
		Log: p.Logger.With("part", "removal"),
	}.Run)
}

// servicesWithContainers implements removal.Remover.Services.
func (n *Node) servicesWithContainers() (all []string, known bool) {
	known = n.agent.Listed()
	for _, k := range n.agent.Containers() {
		all = append(all, k.Service)
	}
	if n.names != nil {
		all = append(all, n.names.Services()...)
	}
	if n.network != nil {
		for _, k := range n.network.Relays() {
			all = append(all, k.Service)
		}
	}
	if n.tasks != nil {
		// A canceled task leaves the state first, and may create a volume until it returns.
		for _, t := range n.tasks.Progress() {
			all = append(all, t.Service)
		}
	}
	return all, known
}
