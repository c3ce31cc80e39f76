package e2e_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/host/docker/registrytest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// hostTools mounts the host's programs into a container whose image has none.
const hostTools = `"/bin:/bin:ro", "/lib:/lib:ro", "/lib64:/lib64:ro", "/usr:/usr:ro"`

// shop uses features common in real compose files: a job before the
// application, names with underscores, a container name used as a hostname,
// uploads shared by all instances, a directory that does not exist yet, and
// both old and new keys.
const shop = `version: "3.8"
x-common: &common
  logging: {driver: json-file, options: {max-size: 10m}}
services:
  web_app:
    <<: *common
    image: %[1]s
    container_name: shop_web
    user: "0:0"
    hostname: shop
    tty: true
    shm_size: 16m
    mem_limit: 96m
    cpus: 0.5
    sysctls: {net.core.somaxconn: "1024"}
    extra_hosts: ["legacy:10.1.2.3"]
    volumes: ["media:/media", "./conf:/conf:ro", ` + hostTools + `]
    depends_on: {migrate: {condition: service_completed_successfully}}
    x-autoscale: {min: 2, max: 3}
    x-ingress: {hosts: [_], port: 4000, health: {path: /admin/monitoring/health, every: 1s}}
  migrate:
    <<: *common
    image: %[1]s
    restart: "no"
    user: "0:0"
    entrypoint: [/bin/sh, -c, "echo migrated > /media/tables"]
    volumes: ["media:/media", ` + hostTools + `]
  debug_tools:
    image: nowhere/debug:1
    profiles: [debug]
volumes: {media: {x-shared: host}}
`

// builtOnly has no image names. Everything is built from the directory.
const builtOnly = `services:
  site:
    build: {context: ./app, args: {RELEASE: "%[1]s"}}
    volumes: [` + hostTools + `]
    x-ingress: {hosts: [_], port: 4000, health: {path: /admin/monitoring/health, every: 1s}}
  admin:
    build: ./app
    profiles: [admin]
    x-ingress: {hosts: [_], paths: [/admin], port: 4000, strip_prefix: true, health: {path: /admin/monitoring/health, every: 1s}}
`

// Deploy the stacks one after another, as up does.
func TestRealisticComposeFilesRun(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	s.write(image, fixed(1))
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.ready(1)
	up := func(text string, args ...string) string {
		t.Helper()
		file := filepath.Join(s.Dir, "stack.yml")
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		out, code := s.command("", append([]string{"up", "-f", file}, args...)...)
		if t.Logf("%s", out); code != 0 {
			t.Fatalf("up ended with %d", code)
		}
		return out
	}
	in := func(service, script string) string {
		t.Helper()
		out, code := s.in(nil, service, "sh", "-c", script)
		if code != 0 {
			t.Errorf("%s in %s ended with %d: %s", script, service, code, out)
		}
		return strings.TrimSpace(out)
	}

	conf := filepath.Join(s.Dir, "conf")
	if out := up(fmt.Sprintf(shop, image)); !strings.Contains(out, strconv.Quote(conf)+": an empty directory will be created") {
		t.Errorf("it does not say that %s is made", conf)
	}
	if info, err := os.Stat(conf); err != nil || !info.IsDir() {
		t.Errorf("%s was not made: %v", conf, err)
	}
	all := s.ready(2)
	s.answers()
	in(all[0].Name, "echo cat > /media/upload")
	const look = "cat /media/tables /media/upload /etc/hostname; grep legacy /etc/hosts; getent hosts shop_web"
	if got := in(all[1].Name, look); !strings.HasPrefix(got, "migrated\ncat\nshop\n10.1.2.3") || !strings.HasSuffix(got, "shop_web") {
		t.Errorf("the other instance has %q", got)
	}

	app := filepath.Join(s.Dir, "app")
	if err := os.Mkdir(app, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(app, "Dockerfile"), []byte("FROM "+image+"\nARG RELEASE=none\nENV RELEASE=$RELEASE\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { removeImages(t, filepath.Base(s.Dir)+"-*") })
	up(fmt.Sprintf(builtOnly, "one"), "--build", "--replace-project", filepath.Base(s.Dir))
	s.ready(1)
	s.answers()
	up(fmt.Sprintf(builtOnly, "two"), "--build")
	if got := in("site", "echo $RELEASE"); got != "two" {
		t.Errorf("release %s runs", got)
	}
	s.ready(1)

	// The profile is selected in the same place as for docker compose, and the
	// daemon follows it.
	project := filepath.Base(s.Dir)
	if _, err := rig.Docker(s.ctx, "tag", project+"-site", project+"-admin"); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(s.Dir, ".env"), []byte("COMPOSE_PROFILES=admin\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	s.ready(2)
	s.eventually("the path of another service", func() string {
		answer, err := http.Get("http://" + s.Public + "/admin/admin/monitoring/health")
		if err != nil {
			return err.Error()
		}
		defer answer.Body.Close()
		if text, err := io.ReadAll(answer.Body); err != nil || answer.StatusCode != http.StatusOK {
			return fmt.Sprintf("%s: %s %v", answer.Status, text, err)
		}
		return ""
	})
}

// removeImages removes the images that a test built.
func removeImages(t testing.TB, pattern string) {
	ctx := context.WithoutCancel(t.Context())
	out, err := rig.Docker(ctx, "images", "--format", "{{.Repository}}:{{.Tag}}", "--filter", "reference="+pattern)
	if err == nil && out != "" {
		_, err = rig.Docker(ctx, append([]string{"rmi", "-f"}, strings.Fields(out)...)...)
	}
	if err != nil {
		t.Error(err)
	}
}

// TestAPrivateRegistry checks that pulls use the credentials from docker login
// and report progress.
func TestAPrivateRegistry(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	r := registrytest.New(t)
	r.User, r.Password = "ann", "secret"
	config := t.TempDir()
	name := r.Address + "/acme/job"
	t.Cleanup(func() { removeImages(t, name) })
	s := newSite(t, binary, "1s")
	s.Env = append(s.Env, "DOCKER_CONFIG="+config)
	s.write(image, fixed(1))
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.ready(1)
	file := s.file(image, `WORK_MS: "5"`, fixed(1)) + fmt.Sprintf(`  job:
    image: %s:1
    restart: "no"
    entrypoint: [/bin/sh, -c, "echo it runs"]
    volumes: [%s]
`, name, hostTools)
	s.deploys(file, 4, "not every host has the images")
	login := base64.StdEncoding.EncodeToString([]byte(r.User + ":" + r.Password))
	if err := os.WriteFile(filepath.Join(config, "config.json"), fmt.Appendf(nil, `{"auths": {%q: {"auth": %q}}}`, r.Address, login), 0o600); err != nil {
		t.Fatal(err)
	}
	s.deploys(file, 0, "complete, 4.0 MiB")
	s.event(state.EventInstanceLog, "it runs")
}
