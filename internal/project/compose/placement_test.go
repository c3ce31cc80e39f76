package compose

import (
	"fmt"
	"io/fs"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/supervisord/supervisord/internal/state"
)

func parseWeb(t *testing.T, keys string, files fs.FS) (state.Service, error) {
	t.Helper()
	p, err := Parse(t.Context(), "/acme/compose.yml", []byte("services:\n  web: {image: acme/web, "+keys+"}\n"), Options{FS: files})
	if err != nil {
		return state.Service{}, err
	}
	return p.Spec.Services["web"], nil
}

func TestGlobalMode(t *testing.T) {
	const startFirst, stopFirst = "global true, stop first false, home false, job false", "global true, stop first true, home false, job false"
	for keys, want := range map[string]string{
		`deploy: {mode: global}`:                                startFirst,
		`deploy: {mode: global}, restart: "no"`:                 startFirst,
		`deploy: {mode: global}, volumes: ["/var/log:/l:ro"]`:   startFirst,
		`deploy: {mode: global}, volumes: ["/var/lib/a:/a"]`:    stopFirst,
		`deploy: {mode: global}, ports: ["9100:9100"]`:          stopFirst,
		`deploy: {mode: global}, network_mode: host`:            stopFirst,
		`deploy: {mode: global, replicas: 2}`:                   "deploy.replicas: a global service runs one instance on each host",
		`deploy: {mode: global}, x-autoscale: {min: 1, max: 2}`: "x-autoscale: a global service",
		`deploy: {mode: global}, x-schedule: "@daily"`:          "x-schedule: a global service",
		`deploy: {mode: global}, x-database: {engine: redis}`:   "each host would have a different database",
		`deploy: {mode: global-job}`:                            "replicated or global",
	} {
		s, err := parseWeb(t, keys, nil)
		got := fmt.Sprintf("global %v, stop first %v, home %v, job %v", s.Global, s.Update.StopFirst, s.HasHome(), s.Job != nil)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", keys, got, want)
		}
	}
}

func TestMountedFiles(t *testing.T) {
	files := fstest.MapFS{
		"acme/app.conf": {Data: []byte("a=b")}, "acme/Caddyfile": {Data: []byte(":80")}, "acme/acme.json": {}, "acme/key.p12": {Data: []byte{0, 1}},
		"acme/localtime": {Data: []byte("TZif2\x00")}, "acme/agent.sock": {Mode: fs.ModeSocket},
		"acme/app.db": {}, "acme/store.bin": {Data: []byte("SQLite format 3\x00")}, "acme/schedule": {Data: []byte{1, 0}}, "acme/data": {},
		"acme/conf.d/a.conf": {},
	}
	for volumes, stateful := range map[string]bool{
		"./app.conf:/a": false, "./Caddyfile:/a": false, "./acme.json:/a": false, "./key.p12:/a": false, "./localtime:/a": false, "./agent.sock:/a": false,
		"./app.db:/a": true, "./acme.json:/a.sqlite3": true, "./store.bin:/a": true, "./schedule:/a": true, "./data:/a": true,
		"./conf.d:/a": true, "./missing.conf:/a": true, "./app.conf:/a, ./conf.d:/b": true,
	} {
		keys := "volumes: [" + volumes + "]"
		s, err := parseWeb(t, keys, files)
		if err != nil {
			t.Fatal(err)
		}
		if s.Stateful != stateful || !s.HasHome() || stateful != (s.MountedFiles == nil) {
			t.Errorf("%s: stateful %v, files %v", volumes, s.Stateful, s.MountedFiles)
		}
		// Without a file system every mount holds data, as in earlier versions.
		if before, err := parseWeb(t, keys, nil); err != nil || !before.Stateful || before.Hash != s.Hash {
			t.Errorf("%s: the container would be replaced: %v", volumes, err)
		}
	}
	for _, keys := range []string{"network_mode: host", "deploy: {placement: {max_replicas_per_node: 1}}"} {
		if s, err := parseWeb(t, "volumes: [./app.conf:/a], "+keys, files); err != nil || !s.Update.StopFirst {
			t.Errorf("%s: a second instance would start on the same host: %v", keys, err)
		}
	}
	if _, err := parseWeb(t, "volumes: [./app.conf:/a], deploy: {replicas: 2}", files); err != nil {
		t.Errorf("two replicas: %v", err)
	}
	if s, err := parseWeb(t, "volumes: [./app.conf:/a], x-database: {engine: redis}", files); err != nil || !s.Stateful {
		t.Errorf("a database is stateful: %v, %v", s.Stateful, err)
	}
}
