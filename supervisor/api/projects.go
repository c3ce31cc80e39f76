package api

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// Projects is the response to GET /v1/projects. The main project is first if it has a revision,
// and the side projects follow by name.
type Projects struct {
	// At is the daemon's time of the response.
	At       time.Time `json:"at"`
	Projects []Project `json:"projects"`
}

// ProjectState is the overall state of a project.
type ProjectState string

// States of a project.
const (
	ProjectHealthy ProjectState = "healthy"
	// ProjectUpdating means that a release is in progress or instances are starting.
	ProjectUpdating ProjectState = "updating"
	// ProjectDegraded means that a service is down, has failed or has another problem.
	ProjectDegraded ProjectState = "degraded"
	// ProjectAsleep means that no service runs until a request wakes the project.
	ProjectAsleep   ProjectState = "asleep"
	ProjectStopped  ProjectState = "stopped"
	ProjectRemoving ProjectState = "removing"
	// ProjectRemoved means that only the project's volumes or backups remain.
	ProjectRemoved ProjectState = "removed"
)

// Project is the status of a project.
type Project struct {
	Name  string       `json:"name"`
	Main  bool         `json:"main,omitempty"`
	State ProjectState `json:"state"`
	// Revision is the active revision. Release is the status of its release, and Deployed is its time.
	Revision uint64             `json:"revision"`
	Release  state.ReleaseState `json:"release,omitempty"`
	Deployed time.Time          `json:"deployed,omitzero"`
	// Created is omitted for the main project.
	Created  time.Time `json:"created,omitzero"`
	Services int       `json:"services"`
	// Serving and Desired count the instances of the long-running services.
	Serving   int      `json:"serving"`
	Desired   int      `json:"desired"`
	Hostnames []string `json:"hostnames,omitempty"`
	// Listen and ListenTLS are the nginx addresses that all projects share.
	Listen    []string `json:"listen,omitempty"`
	ListenTLS []string `json:"listen_tls,omitempty"`
	// Problems counts the warnings and errors.
	Problems int `json:"problems"`
	// ExpireSeconds is a preview's lifetime after each deploy, and Expires is the end of that lifetime.
	ExpireSeconds float64   `json:"expire_seconds,omitempty"`
	Expires       time.Time `json:"expires,omitzero"`
	// IdleSeconds is the time without requests after which the project sleeps.
	IdleSeconds float64 `json:"idle_seconds,omitempty"`
	// WaitingFor lists the hosts that have yet to confirm the project's removal.
	WaitingFor []string `json:"waiting_for,omitempty"`
}

// RemoveProject is the body of POST /v1/projects/{project}/remove.
type RemoveProject struct {
	// Volumes also deletes the project's data. A preview's data is always deleted.
	Volumes bool   `json:"volumes,omitempty"`
	By      string `json:"by,omitempty"`
}

// ProjectKind is the response to GET /v1/projects/{project}/kind.
type ProjectKind struct {
	// Preview is set if the project is a preview, or if a declaration covers its name.
	Preview bool `json:"preview"`
	// Domain and Allow are from x-supervisor.previews. Domain is empty if no declaration covers the name.
	Domain string   `json:"domain,omitempty"`
	Allow  []string `json:"allow,omitempty"`
}

func (s *server) projectKind(r *http.Request) (any, error) {
	c := s.current(r)
	if d, _ := c.Declaration(); d != nil {
		return ProjectKind{Preview: true, Domain: d.Domain, Allow: d.Allow}, nil
	}
	p, _ := c.Projects.Get(c.Scope())
	return ProjectKind{Preview: p.IsPreview()}, nil
}

func (s *server) projectRoutes() []route {
	return []route{
		{pattern: "GET /v1/projects", needs: needsView, scope: scopeCluster, projectToken: needsRead,
			summary:  "List projects",
			response: Projects{}, answer: s.projects},
		{pattern: "GET /v1/projects/{project}/kind", needs: needsRead, scope: scopeNew, projectToken: needsRead,
			summary:  "Find out whether a deploy under a name is a preview",
			response: ProjectKind{}, answer: s.projectKind},
		{pattern: "POST /v1/projects/{project}/remove", needs: needsAdmin, scope: scopeProject, projectToken: needsDeploy,
			summary: "Start removing a side project",
			request: RemoveProject{}, response: Project{}, answer: s.removeProject},
	}
}

func (s *server) projects(r *http.Request) (any, error) {
	v := s.view(r)
	body := Projects{At: v.now, Projects: []Project{}}
	for project := range v.Views() {
		if project.Spec.Revision > 0 && callerOf(r).allows(project.Scope()) {
			body.Projects = append(body.Projects, v.in(project.Scope()).projectStatus())
		}
	}
	return body, nil
}

func (s *server) removeProject(r *http.Request) (any, error) {
	var body RemoveProject
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	cmd := state.RemoveProject{Project: callerOf(r).project, Volumes: body.Volumes, By: cmp.Or(body.By, "an operator")}
	if cmd.Project == "" {
		return nil, &Error{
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
func (v view) projectStatus() Project {
	p, exists := v.Projects.Get(v.project)
	release, _ := v.Releases.Get(state.ReleaseKey(v.Spec.Revision))
	services := v.services()
	out := Project{
		Name: cmp.Or(v.project, v.Spec.Project), Main: v.project == "", Services: len(services),
		Revision: v.Spec.Revision, Release: release.State, Deployed: release.At, Created: p.Created,
		ExpireSeconds: p.Expire.Seconds(), Expires: p.Expires, IdleSeconds: p.Idle.Seconds(), WaitingFor: v.UnconfirmedHosts(p),
	}
	nginx := v.Main().Spec.Nginx
	out.Listen = nginx.Listen
	out.ListenTLS = nginx.ListenTLS
	states := map[ServiceState]bool{}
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
		out.State = ProjectRemoving
	case p.Removed(), !exists && !out.Main:
		out.State = ProjectRemoved
	default:
		out.State = projectState(out, states)
	}
	return out
}

// projectState derives the state of a project from the states that its services have.
func projectState(p Project, has map[ServiceState]bool) ProjectState {
	switch {
	case p.Release == state.ReleaseRolling:
		return ProjectUpdating
	case has[ServiceDown], has[ServiceDegraded], has[ServiceFailed], p.Release == state.ReleasePaused:
		return ProjectDegraded
	case has[ServiceStarting], has[ServiceUpdating]:
		return ProjectUpdating
	case p.Desired == 0 && has[ServiceAsleep]:
		return ProjectAsleep
	case p.Desired == 0 && has[ServiceStopped]:
		return ProjectStopped
	}
	return ProjectHealthy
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
