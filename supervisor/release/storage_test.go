package release_test

import (
	"context"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/supervisor/exchange"
)

func TestDeployWarnsAboutImageVolumeThatIsNotKept(t *testing.T) {
	for keys, warns := range map[string]bool{
		"x-autoscale: {min: 1, max: 4}":                    true,
		"deploy: {replicas: 2}":                            true,
		"deploy: {replicas: 1}":                            false,
		"deploy: {replicas: 2}, volumes: [/files]":         false,
		"deploy: {replicas: 2}, tmpfs: [/files]":           false,
		`deploy: {replicas: 2}, volumes: ["files:/files"]`: false,
	} {
		r, _ := deployer(t, "redmine:6")
		r.ImageVolumes = func(context.Context, string) ([]string, error) { return []string{"/files", "/var/cache/app"}, nil }
		file := "volumes: {files: {x-shared: host}}\nservices:\n  web: {image: \"redmine:6\", cpus: 1, " + keys + "}\n"
		_, warnings := deploy(t, r, exchange.Deploy{Text: file})
		if strings.Contains(warnings, "declares a volume at /files") != warns || strings.Contains(warnings, "/var/cache") {
			t.Errorf("%s: the warnings are %q", keys, warnings)
		}
	}
}

func TestDeployWarnsAboutDataThatSleepErases(t *testing.T) {
	const sleeps = "x-autoscale: {min: 0, max: 1}, "
	for keys, want := range map[string]string{
		sleeps + "image: web, tmpfs: [/data, /tmp]":                                       "its tmpfs at /data,",
		sleeps + "image: web, volumes: [{type: tmpfs, target: /data}]":                    "its tmpfs at /data,",
		sleeps + `image: web, environment: ["DB=sqlite:///app/db.sqlite3"]`:               "the SQLite database in DB,",
		sleeps + "image: elasticsearch":                                                   "its data directory",
		sleeps + "image: web, tmpfs: [/tmp, /run/app]":                                    "",
		sleeps + `image: web, environment: ["DB=sqlite://:memory:", "PEER=http://x.db"]`:  "",
		sleeps + `image: web, environment: ["DB=/data/app.db"], volumes: ["files:/data"]`: "",
		"image: web, tmpfs: [/data]":                                                      "",
	} {
		r, _ := deployer(t, "web", "elasticsearch")
		file := "volumes: {files: {x-shared: host}}\nservices:\n  web: {cpus: 1, x-ingress: {hosts: [web.test], port: 80}, " + keys + "}\n"
		_, warnings := deploy(t, r, exchange.Deploy{Text: file})
		if strings.Contains(warnings, "sleep erases "+want) != (want != "") {
			t.Errorf("%s: the warnings are %q", keys, warnings)
		}
	}
}
