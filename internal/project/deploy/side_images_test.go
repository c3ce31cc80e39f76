package deploy

import (
	"context"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

func specWith(project string, k state.Container) state.Spec {
	s := state.Service{Name: state.Qualify(project, "web"), Project: project, Container: k}
	return state.Spec{Revision: 1, Project: project, Services: map[string]state.Service{s.Name: s}}
}

// noTags is a host that has no tags.
type noTags struct{}

func (noTags) Look(context.Context, string) (state.NamedImage, bool, error) {
	return state.NamedImage{}, false, nil
}
func (noTags) Fetch(context.Context, string) error { return nil }

func TestOnlyProductionFetchesImagesUnderItsTags(t *testing.T) {
	const production = "acme/web:1-aaaaaaaaaaaa"
	for _, test := range []struct{ image, platform, want string }{
		{"acme/web:1", "", production},
		{"acme/web:1", "linux/amd64", production},
		{"acme/web:1", "linux/arm64", "acme/web@sha256:02"},
		{production, "linux/arm64", "acme/web@sha256:02"},
		// Hosts without access to the registry can copy only an image that has a tag.
		{"acme/web:1@sha256:0123456789abcd", "", "acme/web:1-0123456789ab@sha256:0123456789abcd"},
		{"acme/web:1@sha256:01", "linux/arm64", "acme/web@sha256:01"},
		{"acme/web@sha256:01", "", "acme/web@sha256:01"},
		{production + "@sha256:0123456789abcd", "", "acme/web:1-0123456789ab@sha256:0123456789abcd"},
		{"acme/web:1-bbbbbbbbbbbb", "", "acme/web:1-bbbbbbbbbbbb"},
		{"acme/web:2", "", "acme/web:2"},
	} {
		for _, r := range []Releases{
			{rehearsal: true},
			{target: state.DeployTarget{Project: "pr-1"}},
			{target: state.DeployTarget{Project: "pr-1", Restricted: true}},
		} {
			c := state.Cluster{Spec: specWith("", state.Container{Named: "acme/web:1", Image: production})}
			c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Platform: "linux/amd64", Format: state.Format})
			c = c.In(r.target.Project)
			r.Names = noTags{}
			r.Pin = Pins{Names: r.Names}.Pin
			r.Digest = func(context.Context, string) (string, error) { return "sha256:02", nil }
			s := state.Service{Name: state.Qualify(c.Scope(), "job"), Project: c.Scope(), Hash: "new"}
			s.Container.Image = test.image
			s.Container.Settings.Platform = test.platform
			spec := state.Spec{Project: c.Scope(), Services: map[string]state.Service{s.Name: s}}
			if err := r.checkNeighbors(c, spec); err != nil {
				t.Errorf("%+v for %+v: %v", test, r.target, err)
			}
			spec, err := r.pin(t.Context(), c, spec, exchange.Deploy{Text: "a file"})
			if got := spec.Services[s.Name].Container.Source(); err != nil || got != test.want {
				t.Errorf("%+v for %+v: got %s, %v", test, r.target, got, err)
			}
		}
	}
}

type localTags map[string]state.NamedImage

func (l localTags) Look(_ context.Context, name string) (state.NamedImage, bool, error) {
	return l[name], true, nil
}
func (localTags) Fetch(context.Context, string) error { return nil }

func TestSideProjectDoesNotDowngradeProduction(t *testing.T) {
	active := state.NamedImage{Pin: state.Pin{Image: "web:1-aaaaaaaaaaaa"}, Created: time.Now()}
	staged := state.Pin{Image: "web:1-bbbbbbbbbbbb"}
	var c state.Cluster
	spec := specWith("staging", state.Container{Named: "web:1", Image: staged.Image})
	c.Projects = c.Projects.Put("staging", state.Project{Name: "staging", Spec: spec})
	for newerBy, want := range map[time.Duration]state.Pin{-time.Hour: active.Pin, time.Hour: staged} {
		p := Pins{Names: localTags{active.Pin.Image: active, "web:1": {Pin: staged, Created: active.Created.Add(newerBy)}}}
		if got := p.repin(t.Context(), c, "web:1", active.Pin); got != want {
			t.Errorf("staging's image is newer by %s: got %v, want %v", newerBy, got, want)
		}
	}
}

func TestProductionsTagOnAnotherHostDoesNotDowngradeStaging(t *testing.T) {
	old := state.NamedImage{Pin: state.Pin{Image: "web:1-aaaaaaaaaaaa"}, Created: time.Now()}
	staged := state.NamedImage{Pin: state.Pin{Image: "web:1-bbbbbbbbbbbb"}, Created: old.Created.Add(time.Hour)}
	k := state.Container{Named: "web:1", Image: old.Pin.Image}
	c := state.Cluster{Spec: specWith("", k)}
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Format: state.Format}).Put("b", state.Host{Name: "b", Format: state.Format})
	// Staging retains the old image too.
	c.Projects = c.Projects.Put("staging", state.Project{Name: "staging", Spec: specWith("staging", k)})
	p := Pins{Names: localTags{staged.Pin.Image: staged, "web:1": old}}
	if got := p.repin(t.Context(), c.In("staging"), "web:1", staged.Pin); got != staged.Pin {
		t.Errorf("got %v, want %v", got, staged.Pin)
	}
}
