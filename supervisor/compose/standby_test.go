package compose

import (
	"fmt"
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
	p, err := Parse(t.Context(), name, []byte(file), Options{Dir: "/srv/acme", FS: fstest.MapFS{}})
	if err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(p.Warnings); !strings.Contains(got, "will not follow a change of the primary") {
		t.Errorf("warnings: %s", got)
	}
}
