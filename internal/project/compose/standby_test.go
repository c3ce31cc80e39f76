package compose

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestStandbyInsideAnotherServicesDirectory(t *testing.T) {
	const file = `services:
  db:
    image: postgres:16
    volumes: ["/srv/data/db:/var/lib/postgresql/data"]
    x-database: {standby: true}
  browser:
    image: acme/browser:1
    volumes: ["/srv/data:/files:ro"]
`
	options := Options{Dir: "/srv/acme", FS: fstest.MapFS{}}
	if _, err := Parse(t.Context(), name, []byte(file), options); err == nil || !strings.Contains(err.Error(), "would not follow a change of the primary") {
		t.Errorf("a parent directory: %v", err)
	}
	sibling := strings.Replace(file, "/srv/data:/files", "/srv/data/files:/files", 1)
	if _, err := Parse(t.Context(), name, []byte(sibling), options); err != nil {
		t.Errorf("a sibling directory: %v", err)
	}
}
