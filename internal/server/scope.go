package server

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// routeScope is the relation of a route to projects.
type routeScope int

const (
	// scopeCluster ignores the project parameter, and spans all projects.
	scopeCluster routeScope = iota + 1
	// scopeMain is for the features that side projects lack.
	scopeMain
	// scopeProject concerns one existing project.
	scopeProject
	// scopeNew also accepts a project that does not exist yet.
	scopeNew
	// scopeList is like scopeProject, and also accepts allProjects.
	scopeList
	// scopeEvents is like scopeList, and also accepts a project that does not exist.
	scopeEvents
)

// allProjects is the value of the project parameter that selects all projects.
const allProjects = "*"

func (s routeScope) acceptsAll() bool     { return s == scopeList || s == scopeEvents }
func (s routeScope) acceptsUnknown() bool { return s == scopeNew || s == scopeEvents }

// selection holds the projects that a request concerns.
type selection struct {
	// project is a side project, or "" for the main project. all adds all other projects.
	project string
	all     bool
	// explicit is set if the request names the project.
	explicit bool
}

func (p selection) includes(project string) bool { return p.all || p.project == project }

// qualify returns the cluster-wide name of a service or instance. If the request names a side
// project, the result always has that project's prefix.
func (p selection) qualify(name string) string {
	if !p.explicit || name == "" {
		return name
	}
	return state.Qualify(p.project, state.Unqualify(p.project, name))
}

// current returns the state in the view of the request's project. Its tables have the rows of
// all projects, so responses are built from s.view instead.
func (s *server) current(r *http.Request) state.Cluster {
	c, _ := s.backend.Current()
	return c.In(callerOf(r).project)
}

// enterProject selects the projects of a request, checks that the caller may use them, and
// qualifies the names in the request's path and query.
func (s *server) enterProject(rt route, r *http.Request) error {
	who := callerOf(r)
	if rt.scope == scopeCluster {
		who.all = true
		return nil
	}
	c, _ := s.backend.Current()
	p, err := selectProject(c, rt, r)
	if err != nil {
		return err
	}
	if p.project != "" {
		who.note("side_project", p.project)
	}
	_, exists := c.Projects.Get(p.project)
	switch {
	case who.limited() && rt.namePart() == "" && r.URL.Query().Get("project") == allProjects:
		// A command may need all projects although the user has selected one.
		return who.outOfScope(needsClusterToken)
	case who.limited() && !(p.explicit && who.allows(p.project)):
		return who.outOfScope("select one of them with --project")
	case p.project == "":
	case rt.scope == scopeMain:
		return mainOnly("canaries and adoption")
	case !exists && !rt.scope.acceptsUnknown():
		return &api.Error{
			Status:  http.StatusNotFound,
			Message: fmt.Sprintf("project %q not found", p.project),
			Hint:    "run supervisord projects to list the projects",
		}
	}
	who.selection = p
	if p.explicit || r.URL.Query().Has("project") {
		qualifyRequest(p, rt, r)
	}
	return checkOwnNames(c.In(p.project), rt, r)
}

// checkOwnNames returns an error if a request to a side project has a name outside of it. A prefix
// is not proof: a name such as "staging.1" belongs to the main project.
func checkOwnNames(c state.Cluster, rt route, r *http.Request) error {
	query := rt.namesInQuery(r)
	names := slices.Concat(query["service"], query["instance"])
	if part := rt.namePart(); part != "" && part != "id" {
		names = append(names, r.PathValue(part))
	}
	for _, name := range names {
		if c.Scope() != "" && !c.Owns(name) {
			return noService(name)
		}
	}
	return nil
}

func mainOnly(features string) error {
	return &api.Error{Status: http.StatusConflict, Message: "only the main project supports " + features}
}

func selectProject(c state.Cluster, rt route, r *http.Request) (selection, error) {
	name, err := projectParam(r)
	switch {
	case err != nil:
		return selection{}, err
	case name == "" || (name == allProjects && rt.namePart() != ""):
		return impliedProject(c, rt, r), nil
	case name == allProjects && rt.scope.acceptsAll():
		return selection{all: true}, nil
	case name == allProjects:
		return selection{}, invalid("this request concerns one project, so project cannot be %s", allProjects)
	case name == c.Spec.Project:
		return selection{explicit: true}, nil
	}
	if err := state.CheckProjectName(name); err != nil {
		return selection{}, invalid("%v", err)
	}
	return selection{project: name, explicit: true}, nil
}

// projectParam returns the project that a request names. A mistake never selects the main
// project for a change.
func projectParam(r *http.Request) (string, error) {
	if name := r.PathValue("project"); name != "" {
		return name, nil
	}
	query, err := url.ParseQuery(r.URL.RawQuery)
	switch names := query["project"]; {
	case err != nil && strings.Contains(r.URL.RawQuery, "project="):
		return "", invalid("query: %v", err)
	case len(names) > 1, slices.Contains(names, "") && r.Method != http.MethodGet:
		return "", invalid("project: expected one name; omit the parameter for the main project")
	}
	return query.Get("project"), nil
}

// namePart returns the path parameter that names a service, instance, backup or task, if any.
func (rt route) namePart() string {
	for _, segments := range []string{"services/{name}", "instances/{name}", "{service}", "backups/{id}", "tasks/{id}"} {
		if strings.Contains(rt.pattern, segments) {
			return pathParam.FindStringSubmatch(segments)[1]
		}
	}
	return ""
}

// namesInQuery returns the names of services and instances in a request's query, by parameter.
func (rt route) namesInQuery(r *http.Request) url.Values {
	query := r.URL.Query()
	names := url.Values{}
	for _, p := range rt.query {
		if (p.name == "service" || p.name == "instance") && query.Has(p.name) {
			separates := func(r rune) bool { return r == ',' || unicode.IsSpace(r) }
			names[p.name] = strings.FieldsFunc(strings.Join(query[p.name], ","), separates)
		}
	}
	// For nginx's log, the instance parameter names hosts.
	if nginx, err := boolParam(r, "nginx"); err == nil && nginx && strings.HasPrefix(r.URL.Path, "/v1/logs") {
		names.Del("instance")
	}
	return names
}

// impliedProject selects the project of the names in a request that names no project.
func impliedProject(c state.Cluster, rt route, r *http.Request) selection {
	switch part := rt.namePart(); part {
	case "id":
		// The IDs of backups and tasks are unique in the cluster.
		return selection{all: true}
	case "name", "service":
		return selection{project: c.ProjectOf(r.PathValue(part))}
	}
	var p selection
	query := rt.namesInQuery(r)
	for n, name := range slices.Concat(query["service"], query["instance"]) {
		if n > 0 && c.ProjectOf(name) != p.project {
			return selection{all: true}
		}
		p.project = c.ProjectOf(name)
	}
	return p
}

// qualifyRequest rewrites a request so that its names are qualified and its project parameter
// is a side project or empty.
func qualifyRequest(p selection, rt route, r *http.Request) {
	if part := rt.namePart(); part != "" && part != "id" {
		r.SetPathValue(part, p.qualify(r.PathValue(part)))
	}
	query := r.URL.Query()
	query.Set("project", p.project)
	for key, names := range rt.namesInQuery(r) {
		for n, name := range names {
			names[n] = p.qualify(name)
		}
		query.Set(key, strings.Join(names, ","))
	}
	r.URL.RawQuery = query.Encode()
}

// qualifyOrder qualifies the names in a task's order. If the request names a project, the task
// must act on that project, although a restore may read the backup of another one.
func (p selection) qualifyOrder(c state.Cluster, o api.TaskOrder) (api.TaskOrder, error) {
	if !p.explicit {
		return o, nil
	}
	o.Service = p.qualify(o.Service)
	if _, isPoint := state.ParsePoint(o.Backup); isPoint || state.IsSet(o.Backup) {
		o.Backup = p.qualify(o.Backup)
	}
	record, _ := c.FindBackup(o.Backup)
	affected := []string{o.Service, record.Service}
	if state.IsSet(o.Backup) {
		affected = append(affected, o.Backup)
	}
	if to, ok := strings.CutPrefix(o.To, "service:"); ok && to != "" && o.Kind == state.TaskRestore {
		o.To, affected = "service:"+p.qualify(to), []string{p.qualify(to)}
	}
	for _, name := range affected {
		if name != "" && c.ProjectOf(name) != p.project {
			return o, &api.Error{
				Status:  http.StatusConflict,
				Message: "this task would act on " + name + ", which belongs to another project",
				Hint:    "to restore another project's backup into this project, pass --to service:NAME",
			}
		}
	}
	return o, nil
}

// projectParams returns the query parameters that follow from a route's scope.
func (rt route) projectParams() []param {
	switch {
	case rt.scope == scopeCluster, rt.scope == scopeMain, strings.Contains(rt.pattern, "{project}"):
		return nil
	case rt.scope.acceptsAll():
		return []param{{"project", paramString, "A project, or * for all. The default is the main project"}}
	}
	return []param{{"project", paramString, "The default is the main project"}}
}
