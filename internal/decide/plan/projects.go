package plan

import (
	"iter"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// priority orders the projects by their claim on capacity, strongest first.
type priority int

const (
	priorityMain priority = iota
	priorityPermanent
	priorityPreview
)

func priorityOf(c state.Cluster, project string) priority {
	if project == "" {
		return priorityMain
	}
	if p, _ := c.Projects.Get(project); p.IsPreview() {
		return priorityPreview
	}
	return priorityPermanent
}

// projectNames returns the projects that do not expire, starting with the main project, and the previews.
func projectNames(c state.Cluster) (permanent, previews []string) {
	permanent = []string{""}
	for name, p := range c.Projects.All() {
		if p.IsPreview() {
			previews = append(previews, name)
		} else {
			permanent = append(permanent, name)
		}
	}
	return permanent, previews
}

// owned iterates over the rows that belong to the project of a view. The keys must start with a service name.
func owned[T state.Instance | state.Scale | state.Task](c state.Cluster, table state.Table[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		// The prefix is not enough: the main project's instance web-1.57 is not in a project named web-1.
		all := c.Scope() == "" && c.Projects.Len() == 0
		for key, row := range table.Prefix(state.Qualify(c.Scope(), "")) {
			if (all || c.Owns(key)) && !yield(row) {
				return
			}
		}
	}
}

// serviceOf returns the active definition of a service of any project, or the zero value.
func serviceOf(c state.Cluster, name string) state.Service {
	s, _ := c.Service(name)
	return s
}

// currentProject returns the side project of the current view, or the zero value for the main project.
func currentProject(c state.Cluster) state.Project {
	p, _ := c.Projects.Get(c.Scope())
	return p
}

// RollBack returns the rollback that a step proposes and its project, or false if it proposes something else.
func (s Step) RollBack() (project string, back state.RollBack, ok bool) {
	cmd := s.Command
	if scoped, wrapped := cmd.(state.InProject); wrapped {
		project = scoped.Project
		cmd = scoped.Command
	}
	back, ok = cmd.(state.RollBack)
	return project, back, ok
}

// rollsBack reports whether the round proposes a rollback of the current project.
func (r *round) rollsBack() bool {
	return slices.ContainsFunc(r.Steps, func(s Step) bool {
		project, _, ok := s.RollBack()
		return ok && project == r.Cluster.Scope()
	})
}

// inDoubt reports whether a doubt holds the rollout of the current project.
func (r *round) inDoubt() bool {
	for service := range r.doubts {
		if r.Cluster.Owns(service) {
			return true
		}
	}
	return false
}

// rollsBackSideProject reports whether this round rolls back the current side project. The leader commits
// such a rollback separately, so no other step may depend on it.
func (r *round) rollsBackSideProject() bool { return r.Cluster.Scope() != "" && r.rollsBack() }
