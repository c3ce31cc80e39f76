package problems

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/state"
)

// RemovalStuck means that a host is up but has not finished removing a side project.
const RemovalStuck Key = "removal_stuck"

// removalTime is how long a removal may take. It is also the rule's delay, which gives a host that
// has just returned the same time.
const removalTime = 5 * time.Minute

// In returns the problems of a side project. For "", it returns the problems of the main project,
// the hosts and the cluster.
func In(all []Problem, project string) []Problem {
	return slices.DeleteFunc(slices.Clone(all), func(p Problem) bool { return p.Project != project })
}

// definition returns the active definition of a service of any project, or the zero value.
func (v View) definition(service string) state.Service {
	s, _ := v.Cluster.Service(service)
	return s
}

func (v View) isPreview(project string) bool {
	p, _ := v.Cluster.Projects.Get(project)
	return p.IsPreview()
}

// linkSubject returns the subject of a host's connection to a service. A side project has its own
// subject, so that its alert cannot take the place of the main project's alert.
func (v View) linkSubject(host, service string) string {
	if v.Cluster.Owns(service) {
		return AboutHost.Subject(host)
	}
	return AboutService.Subject(service)
}

// commandFor returns a command that acts on a service of any project.
func (v View) commandFor(service, args string) string {
	return suggest.Command{Project: v.Cluster.ProjectOf(service), Args: args}.String()
}

// assignProjects sets the project of each problem and renders the commands that it suggests. It drops
// the problems of removed projects, and the failures to reach a sleeping service.
func (v View) assignProjects(all []Problem) (kept []Problem) {
	for _, p := range all {
		unreachable := slices.Contains([]Key{DatabaseDown, LinkDown, NameDown, DatagramsLost}, p.Key)
		p.Project = cmp.Or(p.Project, v.projectOf(p))
		project, _ := v.Cluster.Projects.Get(p.Project)
		if project.Removed() || (unreachable && (v.Cluster.ProjectAsleep(p.Project) || v.resting(cmp.Or(p.Service, v.serviceOf(p.Subject))))) {
			continue
		}
		p.Summary = suggest.In(p.Project, p.Summary)
		p.Hint = suggest.In(p.Project, p.Hint)
		kept = append(kept, p)
	}
	return kept
}

// projectOf derives a problem's side project from its service or subject.
func (v View) projectOf(p Problem) string {
	switch p.Key {
	case BackupsUnreconciled:
		// The evidence of one service holds the backups of all projects.
		return ""
	case ImageMissing:
		image, _ := AboutImage.Name(p.Subject)
		return v.projectOfImage(image)
	}
	for _, kind := range []SubjectKind{AboutService, AboutDatabase, AboutBackups, AboutStorage, AboutRecovery} {
		if name, ok := kind.Name(p.Subject); ok {
			return v.Cluster.ProjectOf(name)
		}
	}
	return v.Cluster.ProjectOf(p.Service)
}

// projectOfImage returns the first project that uses an image, and prefers permanent projects.
func (v View) projectOfImage(image string) (project string) {
	uses := func(spec state.Spec) bool {
		for _, s := range spec.Services {
			if slices.Contains(s.Container.Calls(), image) {
				return true
			}
		}
		return false
	}
	for c := range v.Cluster.Views() {
		if !slices.ContainsFunc(c.RetainedSpecs(), uses) {
			continue
		}
		if !v.isPreview(c.Scope()) {
			return c.Scope()
		}
		project = cmp.Or(project, c.Scope())
	}
	return project
}

// removals returns one problem for each live host that removals have been waiting for.
func (v View) removals() (all []Problem) {
	waiting := map[string][]string{}
	for p := range v.Cluster.Projects.Values() {
		if p.Removing() && v.Now.Sub(p.Removal.Since) >= removalTime {
			for _, host := range v.Cluster.UnconfirmedHosts(p) {
				waiting[host] = append(waiting[host], p.Name)
			}
		}
	}
	for h := range v.Cluster.Hosts.Values() {
		if names := waiting[h.Name]; len(names) > 0 && !h.IsLost() {
			events := suggest.Command{Project: names[0], Args: "events"}
			all = append(all, Problem{
				Key: RemovalStuck, Severity: state.SeverityWarning, Subject: AboutHost.Subject(h.Name),
				Summary: fmt.Sprintf("%s has not finished removing these projects: %s", h.Name, strings.Join(names, ", ")),
				Hint:    fmt.Sprintf("run %s to see the cause, or check the daemon's log on %s", events, h.Name),
			})
		}
	}
	return all
}
