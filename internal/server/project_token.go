package server

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/rehearsal"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// limited reports whether the caller depends on a project token.
func (c *caller) limited() bool { return c.projects != "" }

func (c *caller) allows(project string) bool {
	return state.APIToken{Projects: c.projects}.Allows(project)
}

func (c *caller) outOfScope(hint string) error {
	message := fmt.Sprintf("%s is limited to the side projects %s", c.name, c.projects)
	return &api.Error{Status: http.StatusForbidden, Message: message, Hint: hint}
}

const needsClusterToken = "this request requires a token that was created without --projects"

// projectTokenMaySend reports whether a deploy sets only the fields that a project token may set.
// Fields that are added to Deploy are denied until they are listed here or in changesOnlyImages.
func projectTokenMaySend(d api.Deploy) bool {
	d.Text = ""
	d.Project = nil
	d.Confirm = nil
	d.NoBackup = false
	d.AcceptErrors = false
	d.NoVersionCheck = false
	return changesOnlyImages(d)
}

// mayUpload returns an error if a token that cannot deploy to the main project uses an image name that is
// not reserved for it. An upload never moves a name, but it could take one before the host has the real image.
func (c *caller) mayUpload(cluster state.Cluster, image string) error {
	if c.role == state.APIRehearse && !rehearsal.IsUpload(image) {
		return &api.Error{
			Status: http.StatusForbidden, Message: c.name + " has the rehearse role, which can upload images only for rehearsals",
			Hint: "add --rehearse",
		}
	}
	if !c.limited() {
		return nil
	}
	if !uploadedFor(c.project, image) {
		return c.outOfScope("name the image " + state.Qualify(c.project, "SERVICE:TAG-ID"))
	}
	for other := range cluster.Views() {
		if !c.allows(other.Scope()) && usesImage(other, image) {
			return c.outOfScope("another project uses the image " + image)
		}
	}
	return nil
}

// uploadedFor reports whether an image's name is reserved for a side project. With a slash, the
// prefix would be the start of a registry's hostname.
func uploadedFor(project, image string) bool {
	return strings.HasPrefix(image, state.Qualify(project, "")) && !strings.Contains(image, "/")
}

// usesImage reports whether a retained revision of a view's project has an image.
func usesImage(c state.Cluster, image string) bool {
	for _, spec := range c.RetainedSpecs() {
		for _, s := range spec.Services {
			if k := s.Container; image == k.Image || image == k.Named || slices.Contains(k.Calls(), image) {
				return true
			}
		}
	}
	return false
}

// withoutHostSeries denies project tokens the history of hosts, which includes all projects.
func withoutHostSeries(answer func(*http.Request) (any, error)) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		if c := callerOf(r); c.limited() && r.URL.Query().Has("host") {
			return nil, c.outOfScope(needsClusterToken)
		}
		return answer(r)
	}
}

// statusForProjectToken returns the parts of a status that a project token may read.
func statusForProjectToken(s api.Status) api.Status {
	hosts := make([]api.Host, len(s.Hosts))
	for n, h := range s.Hosts {
		hosts[n] = api.Host{Name: h.Name, Version: h.Version, Leader: h.Leader, Role: h.Role, State: h.State, LostSince: h.LostSince}
	}
	return api.Status{
		At: s.At, Cluster: s.Cluster, Host: s.Host, Version: s.Version, StartedAt: s.StartedAt, URL: s.URL, Raft: s.Raft,
		Health: api.Monitoring{At: s.Health.At, Overall: s.Health.Overall, Databases: s.Health.Databases},
		Hosts:  hosts, Connected: s.Connected, LastEvent: s.LastEvent,
		Project: s.Project, Spec: s.Spec, Services: s.Services, Problems: s.Problems, Links: s.Links, Databases: s.Databases,
	}
}
