package e2e_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// migratedFile has a database, a migration that runs STATEMENT, and an application. None of its
// backups is verified, so retention keeps only the newest one of a day.
const migratedFile = `volumes: {data: {}, next: {}}
services:
  db:
    image: IMAGE
    command: [postgres, -c, fsync=off]
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["data:/var/lib/postgresql/data"]
    deploy: {update_config: {monitor: 10ms}}
    x-backup: {before_deploy: true, keep: {daily: 7, weekly: 4}, TARGETS}
  migrate:
    image: CLIENT
    command: [psql, -h, db, -U, postgres, -c, "CREATE TABLE IF NOT EXISTS t (v text); SELECT 1"]
    environment: {PGPASSWORD: secret}
    restart: "no"
    depends_on: {db: {condition: service_healthy}}
    x-database: false
  web:
    image: CLIENT
    command: [tail, -f, /dev/null]
    environment: {RELEASE: one}
    stop_signal: SIGKILL
    tmpfs: [/var/lib/postgresql/data]
    depends_on: {migrate: {condition: service_completed_successfully}}
    deploy: {update_config: {monitor: 10ms}}
    x-database: false
`

// migratedSite runs migratedFile.
type migratedSite struct {
	storageSite
	depot *depot
}

func startMigratedSite(t *testing.T, image string) migratedSite {
	t.Helper()
	d := newDepot(t, image, strings.ReplaceAll(migratedFile, "CLIENT", dbtest.PostgresImage(t)))
	s := migratedSite{storageSite{d.site}, d}
	s.healthy(1)
	s.sql("db", "INSERT INTO t VALUES ('good')")
	return s
}

func (s migratedSite) healthy(revision uint64) {
	s.t.Helper()
	s.eventually(fmt.Sprint("revision ", revision, " is healthy"), func() string {
		if r, err := s.Client.Release(s.ctx, revision); err != nil || r.State != state.ReleaseHealthy {
			return fmt.Sprint(r.State, " ", r.Why, " ", err)
		}
		return ""
	})
}

// with returns the compose file with pairs of old and new text replaced.
func (s migratedSite) with(pairs ...string) string {
	return strings.NewReplacer(pairs...).Replace(s.depot.text)
}

func (s migratedSite) has(want string) {
	s.t.Helper()
	if got := s.sql("db", "SELECT string_agg(t::text, ' ') FROM t"); got != want {
		s.t.Fatalf("the table has %s, want %s", got, want)
	}
}

func TestRollbackWithDataAfterHotfix(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	s := startMigratedSite(t, dbtest.PostgresImage(t))
	// The bad release starts with an edit, so its rollout takes the backup.
	s.depot.must(s.WriteCompose(s.with("RELEASE: one", "RELEASE: bad", "SELECT 1", "UPDATE t SET v = 'damaged'; ALTER TABLE t ADD n int DEFAULT 2")))
	s.healthy(2)
	s.deploys(s.with("RELEASE: one", "RELEASE: hotfix"), 0, "revision 3 is healthy", "--overwrite", "docker-compose.prod.yml")
	s.has("(damaged,2)")
	first := s.depot.backUp("db", "1 row")
	s.depot.backUp("db", "1 row")
	s.eventually("retention has run", func() string {
		if s.depot.known()[first] {
			return first + " still exists"
		}
		return ""
	})
	s.depot.runs(0, "revision 4 is healthy", "rollback", "1", "--with-data", "--yes")
	s.has("(good)")

	// Revision 4 was a rollback, which takes no backup. The one for revision 5 is too late.
	s.deploys(s.with("RELEASE: one", "RELEASE: five"), 0, "revision 5 is healthy")
	s.depot.runs(1, "nothing was changed: db has no backup from just before revision 4", "rollback", "3", "--with-data", "--yes")
	if status, err := s.Client.Status(s.ctx); err != nil || status.Spec.Revision != 5 {
		t.Errorf("revision %d is active: %v", status.Spec.Revision, err)
	}
}

// postgresClaiming returns a copy of the PostgreSQL image that declares a major version, as the
// official images do. Its tag has no version.
func postgresClaiming(t *testing.T, major string) string {
	t.Helper()
	docker := func(args ...string) string {
		out, err := rig.Docker(context.WithoutCancel(t.Context()), args...)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	name, container := "127.0.0.1:1/postgres:t"+strings.ToLower(rand.Text()), docker("create", dbtest.PostgresImage(t))
	id := docker("commit", "-c", "ENV PG_MAJOR="+major, container, name)
	docker("rm", "-v", container)
	t.Cleanup(func() { docker("image", "rm", "-f", id) })
	return name
}

// TestMajorVersionUpgrade follows the steps in docs/data/databases.md. Both images run the same
// binaries, so it does not show that a dump loads into another version.
func TestMajorVersionUpgrade(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	old, next := postgresClaiming(t, "15"), postgresClaiming(t, "16")
	s := startMigratedSite(t, old)
	const rejection = "db would start PostgreSQL 16 on the data of PostgreSQL 15"
	container, says := s.container("db"), []string{rejection, "give db a new volume"}
	s.run("", exitRejected, says, "deploy", "--image", "db="+next)
	s.run("", exitRejected, says, "deploy", "--image", "db="+next, "--dry-run")
	s.run(s.with(old, next), exitRejected, says, "deploy", "-f", "-", "--change-storage", "db")
	s.depot.must(s.WriteCompose(s.with(old, next)))
	s.eventually("the edit is rejected", func() string {
		if status, err := s.Client.Status(s.ctx); err != nil || !strings.Contains(status.Hosts[0].SpecError, rejection) {
			return fmt.Sprintf("%+v, %v", status.Hosts, err)
		}
		return ""
	})
	s.depot.must(s.WriteCompose(s.depot.text))
	if s.container("db") != container {
		t.Fatal("a rejected change has replaced the database")
	}

	s.run("", 0, nil, "stop", "web")
	s.depot.backUp("db", "1 row")
	s.deploys(s.with(old, next, `"data:`, `"next:`), 0, "revision 2 is healthy", "--change-storage", "db")
	s.has("")
	s.depot.runs(0, "db is ready", "backup", "restore", s.depot.backups("db").Backups[0].ID, "--yes")
	s.run("", 0, nil, "start", "web")
	s.sql("db", "INSERT INTO t VALUES ('new')")
	s.has("(good) (new)")
	s.run("", 0, nil, "rollback", "--change-storage", "db")
	s.has("(good)")

	// After a conversion in place, the way back is closed.
	s.run("", 0, nil, "deploy", "--image", "db="+next, "--no-version-check", "--no-backup")
	s.run("", exitRejected, []string{"db would start PostgreSQL 15 on the data of PostgreSQL 16"}, "rollback")
	s.run("", 0, nil, "rollback", "--no-version-check")
}

func TestRestoreFailsIfTheServiceDoesNotReturn(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	build(t)
	d := startDepot(t, toolImage(t), `volumes: {data: {}}
services:
  wiki:
    image: IMAGE
    command: [sh, -c, "[ ! -e /data/poison ] || exit 7; : >/tmp-ready; exec tail -f /dev/null"]
    healthcheck: {test: [CMD, ls, /tmp-ready], interval: 200ms, retries: 1000}
    stop_signal: SIGKILL
    volumes: ["data:/data"]
    x-backup: {engine: files, TARGETS}
`, 1)
	d.event(state.EventReleaseHealthy, "")
	d.in("wiki", "echo one >/data/page")
	good := d.backUp("wiki", "1 file")
	d.in("wiki", ": >/data/poison")
	bad := d.backUp("wiki", "2 files")
	d.runs(1, "wiki has the restored data, but is not ready after 3s", "backup", "restore", bad, "--yes", "--ready-timeout", "3s")
	d.runs(0, "wiki is ready", "backup", "restore", good, "--yes")
	d.has("wiki", "ls /data", "page")
}

func TestRepeatedRestoreRestoresOnce(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	s := startMigratedSite(t, dbtest.PostgresImage(t))
	// The load of this table takes until the second command has started.
	s.sql("db", "CREATE TABLE slow (n int); INSERT INTO slow VALUES (1); ALTER TABLE slow ADD CHECK (pg_catalog.pg_sleep(15)::text = '')")
	id := s.depot.backUp("db", "2 rows")
	first, err := s.Client.RestoreBackup(s.ctx, id, api.BackupUse{})
	s.depot.must(err)
	s.run("", 0, []string{"task " + first.Task.ID + " "}, "backup", "restore", id, "--yes")
	if copies := s.sql("db", "SELECT count(*) FROM pg_database WHERE datname LIKE '%before%'"); copies != "1" {
		t.Errorf("the data was replaced %s times", copies)
	}
	s.sql("db", "INSERT INTO t VALUES ('later')")
	s.run("", 0, []string{"already done"}, "backup", "restore", id, "--yes")
	s.has("(good) (later)")
	s.run("", 0, nil, "backup", "restore", id, "--yes", "--again")
	s.has("(good)")
}

// TestDatabaseInsideRestoredFiles has a database whose directory is in another service's backup.
func TestDatabaseInsideRestoredFiles(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	d := startDepot(t, dbtest.PostgresImage(t), `services:
  db:
    image: IMAGE
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["DIR/data/postgres:/var/lib/postgresql/data"]
    x-backup: {TARGETS}
  web:
    image: IMAGE
    command: [tail, -f, /dev/null]
    stop_signal: SIGKILL
    tmpfs: [/var/lib/postgresql/data]
    volumes: ["DIR/data:/files"]
    x-database: false
    x-backup: {engine: files, max_pause: 5m, TARGETS}
`, 2, "data/postgres")
	s := storageSite{d.site}
	s.addRow("db")
	files := d.backUp("web", "files")
	s.addRow("db")
	dump := d.backUp("db", "2 rows")
	d.runs(1, "also takes back the data that db stores there", "backup", "restore", files)
	d.runs(0, "db is ready\nweb is ready", "backup", "restore", files, "--yes")
	s.wantRows("db", 1)
	d.runs(0, "db is ready", "backup", "restore", dump, "--yes")
	s.wantRows("db", 2)
}

func TestRestoreIntoAnotherService(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	build(t)
	d := startDepot(t, toolImage(t), `volumes: {data: {}, copy: {}}
services:
  wiki:
    image: IMAGE
    command: [tail, -f, /dev/null]
    stop_signal: SIGKILL
    volumes: ["data:/data"]
    x-backup: {engine: files, TARGETS}
  copy:
    image: IMAGE
    command: [tail, -f, /dev/null]
    stop_signal: SIGKILL
    volumes: ["copy:/data"]
    x-backup: {engine: files, TARGETS}
`, 2)
	d.event(state.EventReleaseHealthy, "")
	d.in("wiki", "echo one >/data/page")
	backup := d.backUp("wiki", "1 file")
	s := storageSite{d.site}
	source := s.container("wiki")
	d.runs(0, "copy is ready", "backup", "restore", backup, "--to", "service:copy", "--yes")
	d.has("copy", "ls /data", "page")
	if s.container("wiki") != source {
		t.Error("the restore has replaced the container of wiki")
	}
}
