package e2e_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/script"
)

// A daemon is down for longer than the grace period, while its containers keep running.
func TestSilentHostKeepsWhatItRuns(t *testing.T) {
	testenv.Release(t)
	hosts := startThree(t)
	_, image := build(t)
	g := &gated{site: hosts["a"], control: script.New(t), image: image, job: "silent-migrate"}
	silence := func(host string, meanwhile func()) {
		t.Helper()
		for name, other := range hosts {
			if name != host {
				g.site = other
			}
		}
		if err := hosts[host].Kill(); err != nil {
			t.Fatal(err)
		}
		g.hostIs(host, "lost")
		meanwhile()
		if err := hosts[host].Start(g.ctx); err != nil {
			t.Fatal(err)
		}
		g.hostIs(host, "ready")
	}

	const onEachHost = "    deploy: {mode: global, update_config: {monitor: 1s}}\n"
	g.control.Open("migrate-v1")
	g.deploys(g.migrating("v1", onEachHost), 0, "is healthy")
	kept := g.servedBy(3, "v1")[0]
	silence(kept.Host, func() {})
	g.eventually("wait until "+kept.ID+" serves again", func() string {
		if all := g.servedBy(3, "v1"); !slices.ContainsFunc(all, func(i state.Instance) bool { return i.Container == kept.Container }) {
			return fmt.Sprintf("%+v serve", all)
		}
		return ""
	})

	// The name of the project comes from the first host's directory.
	hosts["a"].deploys(g.migrating("v2", onEachHost), 0, "revision 3", "--detach")
	const started = "start v1, end v1, start v2"
	g.notes(started)
	migration := g.soleInstance(g.job, state.Ready)
	silence(migration.Host, func() {
		if !slices.ContainsFunc(g.instances(), func(i api.Instance) bool { return i.ID == migration.ID && i.Phase == api.PhaseLost }) {
			t.Errorf("invariant: %s has been given up: %+v", migration.ID, g.instances())
		}
	})
	g.control.Open("migrate-v2")
	g.notes(started + ", end v2")
	g.event(state.EventReleaseHealthy, "revision 3")
	g.servedBy(3, "v2")
	g.notes(started + ", end v2")
}

// The daemon on a migration's host is down while the migration is inside PostgreSQL.
func TestMigrationOfPostgresOutlastsSilence(t *testing.T) {
	testenv.Full(t)
	hosts := startThree(t)
	_, image := build(t)
	a, postgres := hosts["a"], lastingDatabase(t)
	a.deploys("services:\n"+postgres, 0, "is healthy")
	db := a.soleInstance("db", state.Ready)
	a.psqlOn(db, "CREATE TABLE steps (id serial, step text); CREATE TABLE gate (n int)")
	a.deploys(fmt.Sprintf(`services:
  app: {image: %s, depends_on: {migrate: {condition: service_completed_successfully}}}
  migrate:
    image: %s
    x-database: false
    restart: on-failure:3
    tmpfs: [/var/lib/postgresql/data]
    environment: {PGPASSWORD: secret, PGUSER: postgres, PGHOST: db}
    entrypoint: [psql, -v, ON_ERROR_STOP=1]
    command:
      - --command=INSERT INTO steps (step) VALUES ('start')
      - --command=DO 'BEGIN WHILE NOT EXISTS (SELECT FROM gate) LOOP PERFORM pg_sleep(0.2); END LOOP; END'
      - --command=INSERT INTO steps (step) VALUES ('end')
`, image, dbtest.PostgresImage(t))+postgres, 0, "revision 3", "--detach")
	steps := func() string {
		return strings.TrimSpace(a.psqlOn(db, "SELECT string_agg(step, ' ' ORDER BY id) FROM steps"))
	}
	a.eventually("wait for the migration's first step", func() string {
		if steps() == "" {
			return "there is none"
		}
		return ""
	})
	silent := a.soleInstance("migrate", state.Ready).Host
	other := hosts[map[string]string{"a": "b", "b": "c", "c": "a"}[silent]]
	if err := hosts[silent].Kill(); err != nil {
		t.Fatal(err)
	}
	other.hostIs(silent, "lost")
	// A second run would start within this time.
	time.Sleep(12 * time.Second)
	if err := hosts[silent].Start(other.ctx); err != nil {
		t.Fatal(err)
	}
	other.hostIs(silent, "ready")
	a.psqlOn(db, "INSERT INTO gate VALUES (1)")
	other.event(state.EventReleaseHealthy, "revision 3")
	if got := steps(); got != "start end" {
		t.Errorf("invariant: the migration's steps are %q", got)
	}
}

// hostIs waits until a host has a state.
func (s *site) hostIs(name, want string) {
	s.t.Helper()
	s.eventually("wait until "+name+" is "+want, func() string {
		status, err := s.Client.Status(s.ctx)
		if err != nil {
			return err.Error()
		}
		if !slices.ContainsFunc(status.Hosts, func(h api.Host) bool { return h.Name == name && string(h.State) == want }) {
			return fmt.Sprintf("%+v", status.Hosts)
		}
		return ""
	})
}
