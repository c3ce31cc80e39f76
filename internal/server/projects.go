package server

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (s *server) projectKind(r *http.Request) (any, error) {
	c := s.current(r)
	if d, _ := c.Declaration(); d != nil {
		return api.ProjectKind{Preview: true, Domain: d.Domain, Allow: d.Allow}, nil
	}
	p, _ := c.Projects.Get(c.Scope())
	return api.ProjectKind{Preview: p.IsPreview()}, nil
}

func (s *server) projectRoutes() []route {
	return []route{
		{pattern: "GET /v1/projects", needs: needsView, scope: scopeCluster, projectToken: needsRead,
			summary:  "List projects",
			response: api.Projects{}, answer: s.projects},
		{pattern: "GET /v1/projects/{project}/kind", needs: needsRead, scope: scopeNew, projectToken: needsRead,
			summary:  "Find out whether a deploy under a name is a preview",
			response: api.ProjectKind{}, answer: s.projectKind},
		{pattern: "POST /v1/projects/{project}/remove", needs: needsAdmin, scope: scopeProject, projectToken: needsDeploy,
			summary: "Start removing a side project",
			request: api.RemoveProject{}, response: api.Project{}, answer: s.removeProject},
	}
}

func (s *server) projects(r *http.Request) (any, error) {
	v := s.view(r)
	body := api.Projects{At: v.now, Projects: []api.Project{}}
	for project := range v.Views() {
		if project.Spec.Revision > 0 && callerOf(r).allows(project.Scope()) {
			body.Projects = append(body.Projects, v.in(project.Scope()).projectStatus())
		}
	}
	return body, nil
}

func (s *server) removeProject(r *http.Request) (any, error) {
	var body api.RemoveProject
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	cmd := state.RemoveProject{Project: callerOf(r).project, Volumes: body.Volumes, By: cmp.Or(body.By, "an operator")}
	if cmd.Project == "" {
		return nil, &api.Error{
			Status: http.StatusConflict, Message: "the main project cannot be removed", Hint: "run supervisord down to stop it",
		}
	}
	s.Log.InfoContext(r.Context(), "project removal requested", "project", cmd.Project, "volumes", cmd.Volumes, "by", cmd.By)
	if err := s.propose(r, cmd); err != nil {
		return nil, err
	}
	return s.view(r).projectStatus(), nil
}

// projectStatus returns the status of the view's project.
func (v view) projectStatus() api.Project {
	p, exists := v.Projects.Get(v.project)
	release, _ := v.Releases.Get(state.ReleaseKey(v.Spec.Revision))
	services := v.services()
	out := api.Project{
		Name: cmp.Or(v.project, v.Spec.Project), Main: v.project == "", Services: len(services),
		Revision: v.Spec.Revision, Release: release.State, Deployed: release.At, Created: p.Created,
		ExpireSeconds: p.Expire.Seconds(), Expires: p.Expires, IdleSeconds: p.Idle.Seconds(), WaitingFor: v.UnconfirmedHosts(p),
	}
	nginx := v.Main().Spec.Nginx
	out.Listen = nginx.Listen
	out.ListenTLS = nginx.ListenTLS
	states := map[api.ServiceState]bool{}
	for _, s := range services {
		states[s.State] = true
		out.Hostnames = append(out.Hostnames, s.Hostnames...)
		if !v.Spec.Services[s.Name].Once() && s.Job == nil {
			out.Serving, out.Desired = out.Serving+s.Serving, out.Desired+s.Desired
		}
	}
	slices.Sort(out.Hostnames)
	out.Hostnames = slices.Compact(out.Hostnames)
	for _, problem := range problems.In(v.found(), v.project) {
		if problem.Severity != state.SeverityInfo {
			out.Problems++
		}
	}
	switch {
	case p.Removing():
		out.State = api.ProjectRemoving
	case p.Removed(), !exists && !out.Main:
		out.State = api.ProjectRemoved
	default:
		out.State = projectState(out, states)
	}
	return out
}

// projectState derives the state of a project from the states that its services have.
func projectState(p api.Project, has map[api.ServiceState]bool) api.ProjectState {
	switch {
	case p.Release == state.ReleaseRolling:
		return api.ProjectUpdating
	case has[api.ServiceDown], has[api.ServiceDegraded], has[api.ServiceFailed], p.Release == state.ReleasePaused:
		return api.ProjectDegraded
	case has[api.ServiceStarting], has[api.ServiceUpdating]:
		return api.ProjectUpdating
	case p.Desired == 0 && has[api.ServiceAsleep]:
		return api.ProjectAsleep
	case p.Desired == 0 && has[api.ServiceStopped]:
		return api.ProjectStopped
	}
	return api.ProjectHealthy
}

// sideProjects counts the side projects that have not been removed.
func (v view) sideProjects() (n int) {
	for p := range v.Projects.Values() {
		if !p.Removed() {
			n++
		}
	}
	return n
}
