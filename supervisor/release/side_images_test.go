package release

import (
	"context"
	"testing"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

func specWith(project string, k state.Container) state.Spec {
	s := state.Service{Name: state.Qualify(project, "web"), Project: project, Container: k}
	return state.Spec{Revision: 1, Project: project, Services: map[string]state.Service{s.Name: s}}
}

func TestProjectTokenSetsNoForeignTag(t *testing.T) {
	for _, test := range []struct {
		main, image, platform string
		allowed               bool
	}{
		{"acme/web:1", "acme/web:2-bbbbbbbbbbbb", "", false},
		{"acme/web:1", "acme/web:1-aaaaaaaaaaaa-bbbbbbbbbbbb", "", false},
		{"acme/web:1", "acme/web:2@sha256:01", "", false},
		{"acme/web:1-aaaaaaaaaaaa", "acme/web:1-aaaaaaaaaaaa@sha256:01", "", false},
		{"acme/web:1", "pr-2.web:latest-bbbbbbbbbbbb", "", false},
		{"acme/web:1", "acme/web:1", "linux/arm64", false},
		{"acme/web:1", "acme/web:1", "linux/amd64", true},
		{"acme/web:1", "acme/web:2", "", true},
		{"acme/web:1", "acme/web@sha256:01", "linux/arm64", true},
		{"acme/web:1", "acme/web:pr-1-bbbbbbbbbbbb", "", true},
		{"acme/web:1", "pr-1.web:latest-bbbbbbbbbbbb", "linux/arm64", true},
		{"acme/web:1-aaaaaaaaaaaa", "acme/web:1-aaaaaaaaaaaa", "", true},
		{"acme/web:1@sha256:01", "acme/web:1@sha256:02", "", true},
	} {
		c := state.Cluster{Spec: specWith("", state.Container{Image: test.main})}
		c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Platform: "linux/amd64"})
		k := state.Container{Image: test.image}
		k.Settings.Platform = test.platform
		r := Releases{target: state.DeployTarget{Project: "pr-1", Restricted: true}}
		if err := r.checkNeighbors(c.In("pr-1"), specWith("pr-1", k)); (err == nil) != test.allowed {
			t.Errorf("%+v: got %v", test, err)
		}
	}
}

type localTags map[string]Named

func (l localTags) Look(_ context.Context, name string) (Named, bool, error) {
	return l[name], true, nil
}
func (localTags) Fetch(context.Context, string) error { return nil }

func TestSideProjectDoesNotDowngradeProduction(t *testing.T) {
	active := Named{Pin: state.Pin{Image: "web:1-aaaaaaaaaaaa"}, Created: time.Now()}
	staged := state.Pin{Image: "web:1-bbbbbbbbbbbb"}
	var c state.Cluster
	spec := specWith("staging", state.Container{Named: "web:1", Image: staged.Image})
	c.Projects = c.Projects.Put("staging", state.Project{Name: "staging", Spec: spec})
	for newerBy, want := range map[time.Duration]state.Pin{-time.Hour: active.Pin, time.Hour: staged} {
		p := Pins{Names: localTags{active.Pin.Image: active, "web:1": {staged, active.Created.Add(newerBy)}}}
		if got := p.repin(t.Context(), c, "web:1", active.Pin); got != want {
			t.Errorf("staging's image is newer by %s: got %v, want %v", newerBy, got, want)
		}
	}
}
