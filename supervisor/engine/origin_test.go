package engine_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/versions"

	"github.com/supervisord/supervisord/supervisor/engine"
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
		found, ok, err := engine.Names{Engine: d.serve(t, engine.Options{})}.Look(t.Context(), "app:1")
		if err != nil || !ok || found.Pin.Digest != tc.want {
			t.Errorf("%s: got %+v, %v, %v, want the digest %q", tc.name, found.Pin, ok, err, tc.want)
		}
	}
}
