//go:build hosts

package hosts_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// shared is common to both stacks of TestStacks: a database without a published
// port, and workers on every host that write to it by name.
const shared = `
  app_db:
    image: supervisord-test/postgres:1
    command: [postgres]
    stop_signal: SIGINT
    environment: {POSTGRES_PASSWORD: secret, POSTGRES_DB: app}
    volumes: ["rows:/data"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 5s}
  app_worker:
    image: supervisord-test/postgres:1
    command: [sh, -c, "while psql -qh app_db -c \"INSERT INTO work VALUES ('$$(cat /host)')\"; do sleep 0.2; done"]
    environment: &client {PGPASSWORD: secret, PGUSER: postgres, PGDATABASE: app}
    volumes: ["/etc/hostname:/host:ro"]
    stop_grace_period: 1s
    tmpfs: [/data]
    x-database: false
    deploy: {replicas: 3, placement: {max_replicas_per_node: 1}, update_config: {order: stop-first}}
`

// stackFiles holds realistic compose files.
var stackFiles = []struct{ name, file string }{
	{"a job before the app", `services:` + shared + `    depends_on: {migrate: {condition: service_completed_successfully}}
  migrate:
    image: supervisord-test/postgres:1
    restart: "no"
    command: [psql, -h, app_db, -c, "CREATE TABLE work (host text); CREATE TABLE runs AS SELECT now()"]
    environment: *client
    x-database: false
    depends_on: {app_db: {condition: service_healthy}}
  web_app:
    image: ` + image + `
    deploy: {replicas: 3}
    depends_on: {migrate: {condition: service_completed_successfully}}
    x-ingress: {hosts: [_], port: 4000, health: {path: /admin/monitoring/health}}
volumes: {rows: {}}
`},
	{"profiles, texts in the file, two services on one name", `services:` + shared + `    depends_on: [app_db]
    configs: [{source: motto, target: /motto}]
  web_app: &web
    image: ` + image + `
    deploy: {replicas: 3}
    x-ingress: {hosts: [_], port: 4000, health: {path: /admin/monitoring/health}}
  web_admin:
    <<: *web
    x-ingress: {hosts: [_], paths: [/office], strip_prefix: true, port: 4000, health: {path: /admin/monitoring/health}}
  debug_tools:
    image: nowhere/debug:1
    profiles: [debug]
configs: {motto: {content: "slow and steady\n"}}
volumes: {rows: {}}
`},
}

// TestStacks runs realistic compose files on three hosts.
func TestStacks(t *testing.T) {
	testenv.Full(t)
	s := start(t)
	form(s)
	s.images()
	for _, stack := range stackFiles {
		ok := t.Run(stack.name, func(t *testing.T) {
			s := &scene{T: t, Fleet: s.Fleet, dir: s.dir}
			first := s.Hosts[0]
			s.must(first.Write(t.Context(), "/root/stack/docker-compose.prod.yml", stack.file))
			begin := time.Now()
			t.Log(s.exec(first, "sh", "-ec", "cd /root/stack; supervisord up --no-backup"))
			t.Logf("it runs after %s", time.Since(begin).Round(100*time.Millisecond))
			works(s)
		})
		if !ok {
			t.Fatal("the remaining steps depend on the step that failed")
		}
	}
}

// works checks that all hosts serve the application and that its workers write
// to the database.
func works(s *scene) {
	first := s.Hosts[0]
	ask := func(query string) string {
		s.Helper()
		return strings.TrimSpace(s.exec(first, "supervisord", "exec", "app_worker", "--", "psql", "-h", "app_db", "-Atc", query))
	}
	ask("DELETE FROM work")
	s.eventually("workers of all hosts write", time.Minute, func() string {
		if n := ask("SELECT count(DISTINCT host) FROM work"); n != "3" {
			return n + " hosts have written"
		}
		return ""
	})
	if n := ask("SELECT count(*) FROM runs"); n != "1" {
		s.Errorf("the job ran %s times", n)
	}
	for _, h := range s.Hosts {
		if code := s.exec(h, "curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "http://127.0.0.1/"); code != "200" {
			s.Errorf("%s answers %s", h.Name, code)
		}
	}
	reachAll(s, first)
}

// reachAll runs a command in the worker on each host, and copies a file there
// and back.
func reachAll(s *scene, from *hosts.Host) {
	s.must(from.Write(s.Context(), "/root/letter", "dear host\n"))
	seen := map[string]bool{}
	for n := 1; len(seen) < len(s.Hosts) && n < 20; n++ {
		name := fmt.Sprintf("app_worker-%d", n)
		out, err := from.Exec(s.Context(), "supervisord", "exec", name, "--", "sh", "-c", "cat /host")
		if err != nil {
			continue // No instance currently has this number.
		}
		seen[strings.TrimSpace(out)] = true
		s.exec(from, "supervisord", "cp", "/root/letter", name+":/tmp/letter")
		s.exec(from, "supervisord", "cp", name+":/tmp/letter", "/root/back")
		if got := s.exec(from, "cat", "/root/back"); got != "dear host\n" {
			s.Errorf("%s gave back %q", name, got)
		}
	}
	if len(seen) != len(s.Hosts) {
		s.Errorf("commands ran on %v, want on all hosts", seen)
	}
}
