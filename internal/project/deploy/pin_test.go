package deploy_test

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/state"
)

// shelf maps image names to this host's images.
type shelf map[string]state.NamedImage

func (s shelf) Look(_ context.Context, name string) (state.NamedImage, bool, error) {
	n, ok := s[name]
	return n, ok, nil
}

func (s shelf) Fetch(_ context.Context, name string) error {
	if _, ok := s[name]; !ok {
		return errors.New("no such image")
	}
	return nil
}

// put tags an image with name. The image can also be found under its pinned
// name, own.
func (s shelf) put(name, own string, created time.Time) {
	n := state.NamedImage{Pin: state.Pin{Image: own}, Created: created}
	s[name], s[own] = n, n
}

func spec(images map[string]string) state.Spec {
	s := state.Spec{Hash: "file", Services: map[string]state.Service{}}
	for name, image := range images {
		s.Services[name] = state.Service{Name: name, Hash: name + image, Container: state.Container{Image: image}}
	}
	return s
}

func TestRevisionPinsImageTags(t *testing.T) {
	k := replicatest.New(t)
	images := shelf{}
	p := deploy.Pins{Names: images, Log: slog.New(slog.DiscardHandler)}
	in := func(s state.Spec, service string) string { return s.Services[service].Container.Image }
	edit, deploy := func(string) bool { return false }, func(string) bool { return true }
	file := spec(map[string]string{"web": "web:latest", "db": "db:16", "exact": "x@sha256:1", "gone": "gone:1"})
	images.put("web:latest", "web:latest-1", time.Now())
	images.put("db:16", "db:16-1", time.Now())

	c, _ := k.Current()
	first := p.Pin(t.Context(), c, file, edit)
	if in(first, "web") != "web:latest-1" || in(first, "db") != "db:16-1" || in(first, "exact") != "x@sha256:1" || in(first, "gone") != "gone:1" {
		t.Fatalf("the first revision has %+v", first.Services)
	}
	k.Must(t, state.SetSpec{Spec: first, By: "a test"})
	c, _ = k.Current()
	if again := p.Pin(t.Context(), c, file, deploy); again.Hash != c.Spec.Hash {
		t.Error("the same file with the same images is another revision")
	}

	// The tag moves. An unrelated edit does not pick up the new image.
	images.put("web:latest", "web:latest-2", time.Now())
	if edited := p.Pin(t.Context(), c, file, edit); edited.Hash != c.Spec.Hash {
		t.Error("an edit has taken a tag that moved")
	}
	moved := p.Pin(t.Context(), c, file, deploy)
	if in(moved, "web") != "web:latest-2" || moved.Hash == c.Spec.Hash || moved.Services["web"].Hash == c.Spec.Services["web"].Hash {
		t.Errorf("a deploy has not taken a tag that moved: %+v", moved.Services["web"])
	}
	if moved.Services["db"].Hash != c.Spec.Services["db"].Hash {
		t.Error("the database is another one, its image is not")
	}

	// Another host has an older image under the name and never had the pinned
	// one.
	elsewhere := shelf{}
	elsewhere.put("db:16", "db:16-0", time.Now().Add(-time.Hour))
	elsewhere.put("web:latest", "web:latest-3", time.Now().Add(time.Hour))
	p.Names = elsewhere
	from := p.Pin(t.Context(), c, file, deploy)
	if in(from, "db") != "db:16-1" {
		t.Errorf("a deploy from a host with an older image has taken %s", in(from, "db"))
	}
	if in(from, "web") != "web:latest-3" {
		t.Errorf("a deploy from the host that has built it has taken %s", in(from, "web"))
	}
}

func TestSameImageKeepsPinAcrossImageStores(t *testing.T) {
	k := replicatest.New(t)
	deployed := func(string) bool { return true }
	file := spec(map[string]string{"db": "db:16"})
	pinOn := func(images shelf) state.Spec {
		c, _ := k.Current()
		return deploy.Pins{Names: images, Log: slog.New(slog.DiscardHandler)}.Pin(t.Context(), c, file, deployed)
	}
	first := pinOn(shelf{"db:16": {Pin: state.Pin{Image: "db:16-classic", Digest: "sha256:1"}}})
	k.Must(t, state.SetSpec{Spec: first, By: "a test"})
	copied := state.NamedImage{Pin: state.Pin{Image: "db:16-containerd"}}
	pulled := state.NamedImage{Pin: state.Pin{Image: "db:16-containerd", Digest: "sha256:1"}, Created: time.Now().AddDate(100, 0, 0)}
	for name, images := range map[string]shelf{
		"copied from another host": {"db:16": copied, "db:16-classic": copied},
		"pulled from the registry": {"db:16": pulled},
	} {
		if again := pinOn(images); again.Hash != first.Hash {
			t.Errorf("%s: the pin changed to %s", name, again.Services["db"].Container.Image)
		}
	}
}
