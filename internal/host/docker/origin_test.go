package docker_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/api/types/versions"

	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/registrytest"
)

func TestOnlyImagesFromARegistryGetADigest(t *testing.T) {
	id := "sha256:" + strings.Repeat("a", 64)
	const containerd = `"Descriptor": {"size": 1},`
	for _, tc := range []struct{ name, api, store, identity, want string }{
		{"pulled", "1.55", containerd, `{"Pull": [{"Repository": "docker.io/library/app"}]}`, id},
		{"built", "1.55", containerd, `{"Build": [{"Ref": "x"}]}`, ""},
		{"loaded", "1.55", containerd, `null`, ""},
		{"pulled under another name", "1.55", containerd, `{"Pull": [{"Repository": "docker.io/library/base"}]}`, ""},
		{"classic store", "1.55", "", `null`, id},
		{"unknown origin", "1.51", containerd, `null`, id},
	} {
		inspect := func(w http.ResponseWriter, r *http.Request) {
			identity := tc.identity
			if versions.LessThan(strings.TrimPrefix(strings.Split(r.URL.Path, "/")[1], "v"), "1.53") {
				identity = "null"
			}
			fmt.Fprintf(w, `{%s "Id": %q, "RepoDigests": ["app@%[2]s"], "Identity": %s}`, tc.store, id, identity)
		}
		d := &fakeEngine{api: tc.api, answers: map[string]http.HandlerFunc{"/images/app:1/json": inspect, "/images/" + id + "/json": inspect}}
		found, ok, err := docker.Names{Engine: d.serve(t, docker.Options{})}.Look(t.Context(), "app:1")
		if err != nil || !ok || found.Pin.Digest != tc.want {
			t.Errorf("%s: got %+v, %v, %v, want the digest %q", tc.name, found.Pin, ok, err, tc.want)
		}
	}
}

// Docker reports the repositories of an image without the port of their registry.
func TestImageFromARegistryWithAPortGetsADigest(t *testing.T) {
	id := "sha256:" + strings.Repeat("a", 64)
	for _, tc := range []struct{ repository, pulled, want string }{
		{"registry.test:5000/app", `{"Repository": "registry.test/app"}`, id},
		{"registry.test:5000/app", `{"Repository": "registry.test:5000/app"}`, id},
		{"registry.test:5000/app", `{"Repository": "registry.test/base"}`, ""},
		{"registry.test:5000/app", "", ""},
		{"registry:5000/app", `{"Repository": "docker.io/registry/app"}`, id},
		{"[::1]:5000/app", "", id},
	} {
		inspect := func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"Descriptor": {"size": 1}, "Id": %q, "RepoDigests": ["%s@%[1]s"], "Identity": {"Pull": [%[3]s]}}`,
				id, tc.repository, tc.pulled)
		}
		name := tc.repository + ":1"
		answers := map[string]http.HandlerFunc{"/images/" + name + "/json": inspect, "/images/" + id + "/json": inspect}
		d := &fakeEngine{api: "1.55", answers: answers}
		found, ok, err := docker.Names{Engine: d.serve(t, docker.Options{})}.Look(t.Context(), name)
		if err != nil || !ok || found.Pin.Digest != tc.want {
			t.Errorf("%+v: got %+v, %v, %v", tc, found.Pin, ok, err)
		}
	}
}

func TestPulledImageKeepsItsDigest(t *testing.T) {
	e := kit.New(t)
	ref := registrytest.New(t).Address + "/acme/app:1"
	if err := e.Pull(t.Context(), ref, nil); err != nil {
		t.Fatal(err)
	}
	names := docker.Names{Engine: e.Engine}
	found, _, err := names.Look(t.Context(), ref)
	if err != nil {
		t.Fatal(err)
	}
	if want, err := names.Digest(t.Context(), ref); err != nil || found.Pin.Digest != want {
		t.Errorf("got the digest %q, want %q, %v", found.Pin.Digest, want, err)
	}
	for _, name := range []string{ref, found.Pin.Image} {
		if _, err := e.Docker.ImageRemove(t.Context(), name, image.RemoveOptions{}); err != nil {
			t.Error(err)
		}
	}
}
