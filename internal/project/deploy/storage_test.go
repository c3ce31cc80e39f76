package deploy_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/preflight"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/state"
)

// outcome returns the rejection of a deploy with its hint, or else its warnings.
func outcome(t *testing.T, r *deploy.Releases, d exchange.Deploy) string {
	t.Helper()
	done, err := r.Deploy(t.Context(), d)
	if e, rejected := errors.AsType[*exchange.Error](err); rejected {
		return "rejected: " + e.Message + "; " + e.Hint
	} else if err != nil {
		t.Fatal(err)
	}
	return "deployed: " + strings.Join(done.Warnings, "\n")
}

func declaresFiles(context.Context, string) ([]string, error) {
	return []string{"/files", "/var/cache/app"}, nil
}

func TestDeployRejectsVolumeThatIsNotKept(t *testing.T) {
	for keys, want := range map[string]string{
		"x-autoscale: {min: 1, max: 4}":                                    "rejected: services.web: each of its instances would get a new volume at /files,",
		"deploy: {replicas: 2}":                                            "tmpfs: [/files]",
		"deploy: {mode: global}":                                           "rejected",
		"deploy: {replicas: 2}, volumes: [/files]":                         "rejected",
		"deploy: {replicas: 2}, tmpfs: [/files], volumes: [/app/uploads]":  "a new volume at /app/uploads,",
		"deploy: {replicas: 2}, tmpfs: [/files], volumes: [/node_modules]": "deployed",
		"deploy: {replicas: 1}":                                            "deployed",
		`x-schedule: "0 3 * * *"`:                                          "deployed",
		`deploy: {replicas: 2}, volumes: ["files:/files"]`:                 "deployed",
	} {
		r, _ := deployer(t, "redmine:6")
		r.ImageVolumes = declaresFiles
		file := "volumes: {files: {x-shared: host}}\nservices:\n  web: {image: \"redmine:6\", cpus: 1, " + keys + "}\n"
		if got := outcome(t, r, exchange.Deploy{Text: file}); !strings.Contains(got, want) || strings.Contains(got, "/var/cache") {
			t.Errorf("%s: got %q, want %q", keys, got, want)
		}
	}
}

func TestRunningServiceWithUnkeptVolumeHoldsUpNoOther(t *testing.T) {
	const file = "services:\n  web: {image: %s, deploy: {replicas: 2}}\n  worker: {image: %s}\n"
	r, _ := deployer(t, "a", "b")
	deployText(t, r, exchange.Deploy{Text: fmt.Sprintf(file, "a", "a")})
	r.ImageVolumes = declaresFiles
	deployText(t, r, exchange.Deploy{Text: fmt.Sprintf(file, "a", "b")})
	if got := outcome(t, r, exchange.Deploy{Text: fmt.Sprintf(file, "b", "b")}); !strings.HasPrefix(got, "rejected") {
		t.Errorf("replacing the instances: %s", got)
	}
}

func TestDeployRejectsDataThatSleepErases(t *testing.T) {
	const sleeps = "x-autoscale: {min: 0, max: 1}, "
	const erasesTmpfs = "services.web: sleep erases its tmpfs at /data,"
	for keys, want := range map[string]string{
		sleeps + "image: web, tmpfs: [/data, /tmp]":                                       erasesTmpfs,
		sleeps + "image: web, volumes: [{type: tmpfs, target: /data}]":                    erasesTmpfs,
		sleeps + `image: web, environment: ["DB=sqlite:///app/db.sqlite3"]`:               "rejected: services.web: sleep would erase the SQLite database in DB;",
		sleeps + "image: elasticsearch":                                                   "rejected: services.web: sleep would erase its data directory",
		sleeps + "image: web, tmpfs: [/tmp, /run/app]":                                    "",
		sleeps + `image: web, environment: ["DB=sqlite://:memory:", "PEER=http://x.db"]`:  "",
		sleeps + `image: web, environment: ["DB=/data/app.db"], volumes: ["files:/data"]`: "",
		"image: web, tmpfs: [/data]":                                                      "",
		"image: elasticsearch":                                                            "",
	} {
		r, _ := deployer(t, "web", "elasticsearch")
		file := "volumes: {files: {x-shared: host}}\nservices:\n  web: {cpus: 1, x-ingress: {hosts: [web.test], port: 80}, " + keys + "}\n"
		if got := outcome(t, r, exchange.Deploy{Text: file}); !strings.Contains(got, want) || strings.Contains(got, "erase") != (want != "") {
			t.Errorf("%s: got %q, want %q", keys, got, want)
		}
	}
}

func TestDeployChangesNothingIfAHostCannotBeAsked(t *testing.T) {
	r, _ := deployer(t, "db")
	r.Preflight = func(context.Context, state.Host, preflight.Query) (preflight.Findings, error) {
		return preflight.Findings{}, errors.New("the engine is down")
	}
	got := outcome(t, r, exchange.Deploy{Text: "services: {db: {image: db}}"})
	if c, _ := r.Cluster.Current(); c.Spec.Revision != 0 || !strings.Contains(got, "check the storage on a: the engine is down") {
		t.Errorf("revision %d is active after %q", c.Spec.Revision, got)
	}
}

func TestDeployChangesNothingIfAnNginxLacksGRPC(t *testing.T) {
	r, _ := deployer(t, "api")
	r.Preflight = func(_ context.Context, _ state.Host, q preflight.Query) (f preflight.Findings, _ error) {
		if q.GRPC {
			f.LacksGRPC = "nginx is too old"
		}
		return f, nil
	}
	got := outcome(t, r, exchange.Deploy{Text: "services: {api: {image: api, x-ingress: {internal: true, port: 80, protocol: grpc}}}"})
	if c, _ := r.Cluster.Current(); c.Spec.Revision != 0 || !strings.Contains(got, "on a: nginx is too old") {
		t.Errorf("revision %d is active after %q", c.Spec.Revision, got)
	}
}
