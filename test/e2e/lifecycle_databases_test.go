package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// untilReleased is a shell loop that stands in for slow work. The test ends it by creating
// /tmp/go in the container.
const untilReleased = "until [ -e /tmp/go ]; do sleep 0.2; done"

// slowPostgres returns a compose file with a PostgreSQL service whose start timeout is short.
func slowPostgres(name, image, mounts, more string) string {
	return fmt.Sprintf(`volumes: {data: {}}
services:
  %s:
    image: %s
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["data:/var/lib/postgresql/data"%s]
    x-database: {engine: postgres}
    x-deploy: {ready_within: 1s}
    deploy: {update_config: {monitor: 1s}}
%s`, name, image, mounts, more)
}

func (s *site) psqlOn(i state.Instance, statements ...string) string {
	s.t.Helper()
	args := []string{"psql", "-qAtU", "postgres", "-v", "ON_ERROR_STOP=1"}
	for _, statement := range statements {
		args = append(args, "-c", statement)
	}
	return s.onContainer("exec", i, args...)
}

// outlastsTimeout checks that a starting instance is reported and left running, calls
// release to let it finish, and waits until the same container is ready.
func (s *site) outlastsTimeout(i state.Instance, release func()) {
	s.t.Helper()
	s.awaitServiceProblem(i.Service, problems.SlowStart)
	// Several start timeouts pass.
	time.Sleep(3 * time.Second)
	release()
	if ready := s.soleInstance(i.Service, state.Ready); ready.Container != i.Container {
		s.t.Fatalf("%s was replaced by %s while it was starting", i.ID, ready.ID)
	}
}

func TestSlowPostgresInitAndRecoveryAreNotInterrupted(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	s := runs(t, binary, "services:\n"+scriptService("bystander", image, untilSignaled))
	s.event(state.EventReleaseHealthy, "revision 1")
	script := filepath.Join(s.Dir, "init.sh")
	text := "psql -U postgres -c 'CREATE TABLE first ()'\n" + untilReleased + "\npsql -U postgres -c 'CREATE TABLE second ()'\n"
	if err := os.WriteFile(script, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	file := slowPostgres("ledger", dbtest.PostgresImage(t), fmt.Sprintf(`, "%s:/docker-entrypoint-initdb.d/init.sh:ro"`, script), "")

	// The release that adds the database fails during the init script, and is rolled back.
	const failsOnDemand = "until [ -e /dev/shm/fail ]; do sleep 0.1; done; exit 1"
	s.deploys(file+scriptService("bystander", image, untilSignaled)+scriptService("faulty", image, failsOnDemand), 0, "revision 2", "--detach")
	db := s.soleInstance("ledger", state.Starting)
	s.awaitServiceProblem("ledger", problems.ServiceDown)
	s.onContainer("exec -d", s.soleInstance("faulty", state.Ready), "/bin/touch", "/dev/shm/fail")
	s.event(state.EventRolledBack, "revision 1")
	s.awaitServiceProblem("ledger", problems.SlowStart)
	time.Sleep(3 * time.Second)
	s.onContainer("exec", db, "touch", "/tmp/go")
	s.event(state.EventInstanceGone, db.Name)

	s.deploys(file, 0, "revision 4 is healthy")
	db = s.soleInstance("ledger", state.Ready)
	if got := s.psqlOn(db, "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'"); got != "2" {
		t.Fatalf("the init script created %s of 2 tables", got)
	}

	// After a crash, recovery blocks in restore_command.
	s.psqlOn(db, "CREATE TABLE t AS SELECT generate_series(1, 100)", "ALTER SYSTEM SET hot_standby = off",
		"ALTER SYSTEM SET restore_command = '"+untilReleased+"; exit 1'")
	s.onContainer("exec -u postgres", db, "touch", "/var/lib/postgresql/data/recovery.signal")
	s.onContainer("kill", db)
	db = s.successor(db, state.Starting)
	s.outlastsTimeout(db, func() { s.onContainer("exec", db, "touch", "/tmp/go") })
	if got := s.psqlOn(db, "SELECT count(*) FROM t"); got != "100" {
		t.Errorf("%s of 100 rows after recovery", got)
	}
}

func TestRedisGetsTimeToSaveAndLoad(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, _ := build(t)
	image := dbtest.RedisImage(t)
	file := func(loadDelay time.Duration) string {
		return fmt.Sprintf(`volumes: {data: {}}
services:
  sessions:
    image: %s
    command: [redis-server, --save, "3600 1", --rdbcompression, "no", --enable-debug-command, local,
      --loading-process-events-interval-bytes, "1024", --key-load-delay, "%d"]
    volumes: ["data:/data"]
    x-database: {engine: redis}
    x-deploy: {ready_within: 1s}
    deploy: {update_config: {monitor: 1s}}
`, image, loadDelay.Microseconds())
	}
	s := runs(t, binary, file(0))
	s.event(state.EventReleaseHealthy, "revision 1")
	db := s.soleInstance("sessions", state.Ready)
	redis := func(args ...string) string {
		return s.onContainer("exec", db, append([]string{"redis-cli"}, args...)...)
	}
	if got := s.onContainer("inspect -f {{.Config.StopTimeout}}", db); got != "300" {
		t.Errorf("docker stop would wait %s s, want 300", got)
	}

	// The final save takes 12 s, and loading would take 10 minutes.
	const keys = "1200"
	redis("DEBUG", "POPULATE", keys, "key", "2048")
	redis("CONFIG", "SET", "rdb-key-save-delay", "10000")
	s.deploys(file(500*time.Millisecond), 0, "revision 2", "--detach")
	db = s.successor(db, state.Starting)
	if gone := s.eventsAbout("sessions", state.EventInstanceGone); len(gone) != 1 || gone[0].Duration < 12*time.Second {
		t.Errorf("stopped: %+v, killed: %+v", gone, s.eventsAbout("sessions", state.EventInstanceKilled))
	}
	finishLoading := func() {
		s.eventually("wait until Redis is loading", func() string {
			if out, err := rig.Docker(s.ctx, "exec", db.Container, "redis-cli", "PING"); !strings.Contains(out, "LOADING") {
				return fmt.Sprint(out, err)
			}
			return ""
		})
		redis("CONFIG", "SET", "key-load-delay", "0")
	}
	s.outlastsTimeout(db, finishLoading)
	s.event(state.EventReleaseHealthy, "revision 2")

	// An instance that was ready loads its data again and fails its health checks.
	redis("CONFIG", "SET", "key-load-delay", "500000")
	s.onContainer("exec -d", db, "redis-cli", "DEBUG", "RELOAD")
	if p := s.awaitServiceProblem("sessions", problems.ServiceDown); !strings.Contains(p.Summary, "LOADING") {
		t.Errorf("problem: %+v", p)
	}
	finishLoading()
	s.event(state.EventInstanceHealthy, db.Name)
	if got := redis("DBSIZE"); got != keys {
		t.Errorf("%s of %s keys", got, keys)
	}
}

func TestMigrationWaitsForBackup(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, _ := build(t)
	image := dbtest.PostgresImage(t)
	s := newSite(t, binary, "1s")
	file := slowPostgres("orders", image, "", fmt.Sprintf("    x-backup: {engine: postgres, to: [%s]}\n", filepath.Join(s.Dir, "backups")))
	if err := s.WriteCompose(file); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.event(state.EventReleaseHealthy, "revision 1")
	db := s.soleInstance("orders", state.Ready)
	awaitRows := func(query string) {
		t.Helper()
		s.eventually(query, func() string {
			if s.psqlOn(db, query) == "" {
				return "no rows"
			}
			return ""
		})
	}

	// The dump locks the table "a" and then blocks on the table "z".
	s.psqlOn(db, "CREATE TABLE a AS SELECT 1 AS id", "CREATE TABLE z ()")
	s.onContainer("exec -d", db, "psql", "-U", "postgres", "-c", "BEGIN; LOCK z; SELECT pg_sleep(3600)")
	awaitRows("SELECT 1 FROM pg_locks WHERE relation = 'z'::regclass AND granted")
	s.succeeds("backup", "now", "orders", "--detach")
	awaitRows("SELECT 1 FROM pg_locks WHERE relation = 'z'::regclass AND NOT granted")

	output := make(chan string, 1)
	go func() {
		out, _ := s.command(file+fmt.Sprintf(`  alter:
    image: %s
    restart: "no"
    x-database: false
    environment: {PGPASSWORD: secret}
    entrypoint: [psql, -h, orders, -U, postgres, -c, "ALTER TABLE a ADD note text"]
    depends_on: {orders: {condition: service_healthy}}
`, image), "deploy", "--no-backup", "-f", "-")
		output <- out
	}()
	s.event(state.EventJobWaiting, "alter")
	s.ready(1)
	if got := s.psqlOn(db, "SET lock_timeout = '1min'", "SELECT * FROM a"); got != "1" {
		t.Errorf("a reader got %q during the backup", got)
	}

	s.psqlOn(db, "SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
	out := <-output
	if !strings.Contains(out, "alter is waiting for the backup of orders") || !strings.Contains(out, "revision 2 is healthy") {
		t.Errorf("deploy:\n%s", out)
	}
	if got := s.psqlOn(db, "SELECT * FROM a"); got != "1|" || len(s.eventsAbout("orders", state.EventBackupDone)) != 1 {
		t.Errorf("row %q, backups %+v", got, s.eventsAbout("orders", state.EventBackupDone))
	}
}
