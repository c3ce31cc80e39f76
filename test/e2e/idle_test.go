package e2e_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// awaitScaledToZero waits until a service is asleep and its instances are gone.
func (s *site) awaitScaledToZero(service string) {
	s.t.Helper()
	s.eventually("wait for "+service+" to sleep", func() string {
		d, err := s.Client.Service(s.ctx, service)
		if err != nil || d.State != api.ServiceAsleep || len(d.Instances) > 0 {
			return fmt.Sprintf("it is %s with %d instances: %v", d.State, len(d.Instances), err)
		}
		if len(d.Problems) > 0 {
			return fmt.Sprint(d.Problems)
		}
		return ""
	})
}

func TestAWorkerSleepsWhileItsQueueIsEmpty(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	_, image := build(t)
	s := startStorageSite(t, func(project string) string {
		return fmt.Sprintf(`name: %[1]s
services:
  broker:
    image: %[2]s
    entrypoint: [redis-server, --save, "", --protected-mode, "no"]
    volumes: [%[3]s]
  mailer:
    image: %[2]s
    init: true
    entrypoint: [sh, -c, "while :; do redis-cli -h broker brpoplpush jobs sent 0; done"]
    volumes: [%[3]s]
    x-autoscale: {min: 0, max: 1, idle: 2s, metric: {command: [redis-cli, llen, jobs], in: broker, every: 1s, per_instance: 10}}
`, project, image, hostTools)
	})
	redis := func(args ...string) string {
		return s.docker(append([]string{"exec", s.container("broker"), "redis-cli"}, args...)...)
	}
	s.awaitScaledToZero("mailer")
	// On a slow host, a late reading of the metric can wake the worker at any time.
	s.eventually("why explains the sleep", func() string {
		if out, _ := s.command("", "why", "mailer"); !strings.Contains(out, "asleep after 2s without work") {
			return "why:\n" + out
		}
		return ""
	})
	s.eventually("jobs wake the worker", func() string {
		redis("del", "sent")
		redis("lpush", "jobs", "a", "b", "c")
		s.eventually("the jobs are done", func() string {
			if sent := redis("llen", "sent"); sent != "3" {
				return sent + " of 3"
			}
			return ""
		})
		s.awaitScaledToZero("mailer")
		all, err := s.Client.EventsAfter(s.ctx, 0, 1000)
		for _, e := range all.Events {
			if e.Kind == state.EventServiceWoken && strings.Contains(e.Message, "a metric value of 3") {
				return ""
			}
		}
		return fmt.Sprint(all.Events, err)
	})
	redis("set", "jobs", "no list")
	s.event(state.EventServiceWoken, "an unreadable metric")
}

func TestAnIdleProjectSleepsWithItsDatabase(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	database, app := dbtest.PostgresImage(t), buildAppWithPsql(t)
	s := startWith(t, binary, image, "", "1s")
	project := fmt.Sprint("idle", rand.Uint32())
	const url = "postgres://postgres:secret@db/postgres"
	file := "services:\n" + postgresService("db", database, "1", `healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 1s, start_period: 5m}`) + `  web:
    image: ` + app + `
    environment: {DATABASE_URL: "` + url + `"}
    depends_on: {db: {condition: service_healthy}}
    deploy: {update_config: {monitor: 10ms}}
    x-deploy: {ready_within: 5m}
    x-ingress: {hosts: [idle.test], port: 4000, health: {path: /up, timeout: 25s, every: 30s}}
`
	s.deploys(file, 0, "", "--project", project, "--expire", "1h", "--idle", "20s")
	sql := func(statement string) string {
		out, code := s.command("", "run-once", "--socket", s.Socket(), "--project", project, "--entrypoint", "sh", "web",
			"--", "-c", `psql -Atc "$0" "$DATABASE_URL"`, statement)
		if code != 0 {
			t.Fatalf("%s: exit code %d: %s", statement, code, out)
		}
		return out
	}

	// A one-off container wakes the project, and may run for longer than the idle time.
	s.awaitScaledToZero(project + ".db")
	sql("SELECT pg_sleep(23); CREATE TABLE logins (name text, acts_as text)")

	s.awaitScaledToZero(project + ".db")
	if out, _ := s.command("", "status", "--project", project); !strings.Contains(out, "asleep") {
		t.Errorf("status:\n%s", out)
	}
	if status, body := s.ask("idle.test", "/insert"); status != http.StatusOK {
		t.Errorf("the first request got %d: %s", status, body)
	}
	if out := sql("SELECT 'rows=' || count(*) FROM logins"); !strings.Contains(out, "rows=1") {
		t.Errorf("the database has %s", out)
	}
}
