package server

import (
	"net/http"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// view returns the data of the projects that a request concerns.
func (s *server) view(r *http.Request) view {
	c := callerOf(r)
	v := newView(s.backend, s.Now())
	v.limited, v.reader = c.limited(), c.has(needsRead)
	if !c.all {
		v.Cluster = v.entire.Only(c.project)
		v.selection = c.selection
	}
	return v
}

// unfiltered returns the view of all projects, with the main project's spec.
func (v view) unfiltered() view {
	v.Cluster = v.entire
	v.selection = selection{all: true}
	return v
}

// in selects one project of an unfiltered view. The tables still have the rows of all projects.
func (v view) in(project string) view {
	v.Cluster = v.In(project)
	v.selection = selection{project: project}
	return v
}

// forService returns the view with the spec that has a service.
func (v view) forService(name string) view {
	v.Cluster = v.For(name)
	return v
}

// shows reports whether a service or instance belongs to a selected project.
func (v view) shows(name string) bool { return v.includes(v.entire.ProjectOf(name)) }

// specs returns the active specs of the selected projects.
func (v view) specs() (all []state.Spec) {
	if !v.all {
		return []state.Spec{v.Spec}
	}
	for project := range v.Views() {
		all = append(all, project.Spec)
	}
	return all
}

func (v view) backedUp() (names []string) {
	for _, spec := range v.specs() {
		names = append(names, spec.BackedUp()...)
	}
	return names
}

func (v view) links() []api.Link {
	return slices.DeleteFunc(slices.Clone(v.local.Links), func(l api.Link) bool { return !v.shows(l.Service) })
}

// problems returns the current problems of the selected projects, as seen by this host. The
// problems of the hosts and the cluster belong to the main project. A side project also gets
// those that cause its own, unless the caller has a project token.
func (v view) problems() []problems.Problem {
	causes := map[string]bool{}
	for _, p := range v.found() {
		if v.project != "" && p.Project == v.project && !v.limited {
			causes[p.Cause] = true
		}
	}
	shown := []problems.Problem{}
	for _, p := range v.found() {
		if v.includes(p.Project) || causes[p.ID()] {
			shown = append(shown, p)
		}
	}
	return shown
}

// report returns a health report without the checks of other projects.
func (v view) report(r api.HealthReport) api.HealthReport {
	shown := slices.DeleteFunc(slices.Clone(r.Components), func(c api.Component) bool { return !v.showsCheck(c.Name) })
	if len(shown) == len(r.Components) && v.project == "" {
		return r
	}
	r.Components = shown
	r.Overall = api.Healthy
	for _, c := range shown {
		if c.Status == api.Unhealthy || (c.Status == api.Degraded && r.Overall == api.Healthy) {
			r.Overall = c.Status
		}
	}
	return r
}

func (v view) showsCheck(name string) bool {
	switch kind, subject, _ := strings.Cut(name, ":"); kind {
	case "database", "recovery", "early_hints":
		return v.shows(subject)
	case "image":
		return v.all || v.Projects.Len() == 0 || usesImage(v.Cluster, subject)
	}
	return true
}
