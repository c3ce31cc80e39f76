package e2e_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// fails runs a command in the project directory, which must exit with code 1.
func (l *laptop) fails(output string, args ...string) {
	l.t.Helper()
	cmd := exec.CommandContext(l.ctx, l.Binary, append(args, "--socket", l.Socket())...)
	cmd.Dir, cmd.Env = l.dir, l.environ
	out, err := cmd.CombinedOutput()
	if exit, failed := errors.AsType[*exec.ExitError](err); !failed || exit.ExitCode() != 1 || !strings.Contains(string(out), output) {
		l.t.Fatalf("%v: %v, want code 1 and %q in:\n%s", args, err, output, out)
	}
}

// change replaces a text in the compose file of a directory.
func (l *laptop) change(dir, old, now string) {
	l.t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "docker-compose.prod.yml"))
	if err != nil || !strings.Contains(string(text), old) {
		l.t.Fatalf("the file lacks %q: %v\n%s", old, err, text)
	}
	l.save(dir, "docker-compose.prod.yml", strings.ReplaceAll(string(text), old, now))
}

func (l *laptop) wantFrontPage(want int) {
	l.t.Helper()
	for range 10 {
		if status, body := l.ask("shop.test", "/"); status != want {
			l.t.Fatalf("a visitor gets status %d, want %d: %s", status, want, body)
		}
	}
}

func (l *laptop) wantStopped(service string, want bool) {
	l.t.Helper()
	if s, err := l.Client.Service(l.ctx, service); err != nil || (s.Stopped != nil) != want {
		l.t.Fatalf("%s has the stop %v: %v", service, s.Stopped, err)
	}
}

const visitedFile = frontFile + `    image: IMAGE
    environment: {FAIL: "0", MODE: a}
    x-ingress: {hosts: [shop.test], port: 4000, health: {path: /health}}
`

func TestUpKeepsWhatOthersHaveSet(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	l := newCheckout(t, map[string]string{"app.conf": "one", "docker-compose.prod.yml": visitedFile + `    volumes: ["./app.conf:/app.conf"]
    x-autoscale: {min: 1, max: 2, cpu: {scale_out_above: 70%, scale_in_below: 30%}}
  cron: {image: IMAGE, restart: always, deploy: {update_config: {monitor: 10ms}}}
`})
	l.startDaemon()
	l.succeeds("shop.test", "up")

	l.succeeds("", "stop", "cron")
	l.succeeds("cron stays stopped", "up")
	l.succeeds("", "down", "--yes")
	l.succeeds("starts after the down", "up", "--dry-run")
	l.succeeds("", "up")
	l.wantFrontPage(http.StatusOK)
	l.wantStopped("cron", true)

	l.save(l.dir, "app.conf", "two")
	l.succeeds("changed files: app.conf", "up")
	l.has("front", "/app.conf", "two")

	l.change(l.Dir, "70%", "55%")
	l.awaitHealthy(3)
	l.rejected("scale_out_above: 55% in the cluster, 70% in your file", "up")
	l.succeeds("55% -> 70%", "up", "--dry-run", "--overwrite", "services.front")
	l.change(l.dir, "70%", "55%")

	_, image := build(t)
	newer := "127.0.0.1:1/" + l.project() + ":2"
	l.docker("tag", image, newer)
	t.Cleanup(func() { _ = exec.Command("docker", "rmi", newer).Run() })
	l.succeeds("", "deploy", "--image", "front="+newer)
	l.change(l.dir, "MODE: a", "MODE: b")
	l.rejected("add --image front="+newer, "up")
	l.succeeds("", "up", "--image", "front="+newer)
	l.has("front", "", "MODE=b")
}

func TestUpFailsIfASiteWithoutVisitorsServesNoPages(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	l := newCheckout(t, map[string]string{"docker-compose.prod.yml": visitedFile})
	l.startDaemon()
	l.change(l.dir, `FAIL: "0"`, `FAIL: "1"`)
	l.fails("front is not ready: GET / gets status 500", "up")
	l.change(l.dir, `FAIL: "1"`, `FAIL: "0"`)
	l.succeeds("", "up")
	l.change(l.dir, `FAIL: "0"`, `FAIL: "1"`)
	l.fails("rolled back: front: GET / gets status 500, but got status 200 before the release", "up")
	l.wantFrontPage(http.StatusOK)
}

func TestUpFailsWhileAnUnchangedServiceIsDown(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	flags := t.TempDir()
	worker := idleService(t, "worker", fmt.Sprintf(`restart: always, tmpfs: [/data], volumes: ["%s:/flags:ro"]`, flags))
	worker = strings.Replace(worker, "[sleep, '10000']", "[sh, -c, 'while [ ! -e /flags/broken ]; do sleep 0.1; done; exit 3']", 1)
	l := newCheckout(t, map[string]string{"docker-compose.prod.yml": "name: PROJECT\nservices:\n" + strings.Replace(worker, "init: true",
		"init: true, healthcheck: {test: [CMD, sh, -c, '[ ! -e /flags/broken ]'], interval: 1s}", 1)})
	l.startDaemon()
	l.succeeds("", "up")
	l.save(flags, "broken", "")
	l.event(state.EventInstanceFailed, "code 3")
	l.fails("worker is not ready: 0 of 1 instances work", "up")
}

func TestFirstUpWithAWrongPortFails(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	l := newCheckout(t, map[string]string{"docker-compose.prod.yml": strings.Replace(visitedFile, "port: 4000", "port: 3000", 1)})
	l.startDaemon()
	l.fails("is not ready: GET /health", "up", "--timeout", "5m")
	l.fails("the container listens on 4000", "up", "--timeout", "5m")
	l.change(l.dir, "port: 3000", "port: 4000")
	l.succeeds("", "up")
	l.wantFrontPage(http.StatusOK)
}

func TestFailedReplacementLeavesTheProjectDown(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	l := newCheckout(t, map[string]string{"docker-compose.prod.yml": visitedFile})
	l.startDaemon()
	l.succeeds("", "up")
	l.succeeds("", "down", "--yes")
	l.change(l.dir, "name: "+l.project(), "name: "+l.project()+"-2")
	l.change(l.dir, "front:", "other:")
	l.change(l.dir, `FAIL: "0"`, `FAIL: invalid`)
	l.fails("rolled back", "up", "--replace-project", l.project())
	l.wantStopped("front", true)
	l.wantFrontPage(http.StatusServiceUnavailable)
}

// The database has room for the two pools, and not for a third. Both services create the same table as they start.
const crowdedFile = `name: PROJECT
x-app: &app
  image: %[1]s
  entrypoint:
    - sh
    - -ec
    - |
      psql -c "CREATE TABLE IF NOT EXISTS v$$VERSION AS SELECT pg_sleep(3) IS NULL"
      for n in 1 2 3 4; do sleep 3600 | psql & done
      sleep 1
      [ $$(psql -Atc "SELECT count(*) FROM pg_stat_activity WHERE client_addr = inet_client_addr()") = 5 ]
      : >/tmp/up
      wait
  environment: {PGHOST: db, PGUSER: postgres, VERSION: "1"}
  healthcheck: {test: [CMD-SHELL, "[ -e /tmp/up ]"], interval: 1s, retries: 30}
  x-database: false
  restart: always
  expose: [80]
  stop_signal: SIGKILL
  tmpfs: [/var/lib/postgresql/data]
  depends_on: {db: {condition: service_healthy}}
services:
  db:
    image: %[1]s
    command: [postgres, -c, fsync=off, -c, max_connections=%[2]d, -c, superuser_reserved_connections=0]
    environment: {POSTGRES_HOST_AUTH_METHOD: trust, POSTGRES_PASSWORD: unused}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 2s, retries: 100}
    x-database: {engine: postgres}
  site: *app
  worker: *app
`

func TestUpDeploysWhatDockerComposeWould(t *testing.T) {
	testenv.Release(t)
	for name, connections := range map[string]int{"a race for a migration": 100, "no room for another pool": 11} {
		// The cases take turns, because their containers have the same names.
		t.Run(name, func(t *testing.T) {
			l := newCheckout(t, map[string]string{"docker-compose.prod.yml": fmt.Sprintf(crowdedFile, dbtest.PostgresImage(t), connections)})
			l.startDaemon()
			l.succeeds("", "up")
			samples := map[int64]bool{}
			l.eventually("the pools are measured twice", func() string {
				all, err := api.Data{Client: l.Client}.Databases(l.ctx)
				for _, d := range all.Databases {
					if len(d.Clients) >= 2 && d.Clients[1].Connections == 4 {
						samples[d.At.Unix()] = true
					}
				}
				if len(samples) < 2 {
					return fmt.Sprintf("%+v, %v", all, err)
				}
				return ""
			}, wait.Within(slowTimer))
			l.change(l.dir, `VERSION: "1"`, `VERSION: "2"`)
			if connections < 12 {
				l.succeeds("db has no connections for a second instance", "up", "--dry-run")
			}
			failures := len(l.eventsAbout("site", state.EventInstanceFailed)) + len(l.eventsAbout("worker", state.EventInstanceFailed))
			l.succeeds("revision 2 is healthy", "up")
			l.has("site", "", "VERSION=2")
			l.has("worker", "", "VERSION=2")
			t.Log("failed instances:", len(l.eventsAbout("site", state.EventInstanceFailed))+len(l.eventsAbout("worker", state.EventInstanceFailed))-failures)
		})
	}
}

func TestSchedulerNeverRunsTwice(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	beat := idleService(t, "beat", `restart: always, tmpfs: [/data], environment: {MODE: a}`)
	// As the first process, the shell ignores the stop signal.
	beat = strings.NewReplacer("[sleep, '10000']", "[sh, -c, 'sleep 10000; true']", "init: true, ", "").Replace(beat)
	l := newCheckout(t, map[string]string{"docker-compose.prod.yml": "name: PROJECT\nservices:\n" + beat})
	l.startDaemon()
	l.succeeds("", "up")
	l.change(l.dir, "MODE: a", "MODE: b")
	l.succeeds("", "up")
	killed, ready := l.eventsAbout("beat", state.EventInstanceKilled), l.eventsAbout("beat", state.EventInstanceReady)
	if len(killed) != 1 || len(ready) != 2 || ready[1].Seq < killed[0].Seq {
		t.Errorf("the instances were ready at %v, and killed at %v", ready, killed)
	}
}
