package e2e_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestOverlappingDeploysKeepTheirBackups(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	s := startMigratedSite(t, dbtest.PostgresImage(t))
	// The lock stalls the first deploy's backup, so the deploys overlap however slow the machine is.
	var jobs sync.WaitGroup
	t.Cleanup(jobs.Wait)
	s.docker("exec", "-d", s.container("db"), "psql", "-U", "postgres", "-c", "BEGIN; LOCK t; SELECT pg_sleep(600)")
	await := func(what, query string) {
		s.eventually(what, func() string { return strings.TrimPrefix(s.sql("db", query), "t") })
	}
	await("the table is locked", "SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
	jobs.Go(func() {
		s.deploys(s.with("RELEASE: one", "RELEASE: bad", "SELECT 1", "UPDATE t SET v = 'damaged'"), 0, "revision 2 is healthy")
	})
	await("the backup has started", "SELECT count(*) > 0 FROM pg_locks WHERE NOT granted")
	binary, _ := build(t)
	second := exec.CommandContext(s.ctx, binary, "deploy", "-f", "-", "--socket", s.Socket())
	second.Stdin = strings.NewReader(s.with("RELEASE: one", "RELEASE: next"))
	log, err := os.Create(filepath.Join(t.TempDir(), "deploy.log"))
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	second.Stdout, second.Stderr = log, log
	if err := second.Start(); err != nil {
		t.Fatal(err)
	}
	prints := func(want string) func() string {
		return func() string {
			if out, err := os.ReadFile(log.Name()); err != nil || !strings.Contains(string(out), want) {
				return fmt.Sprintf("output = %q, error = %v", out, err)
			}
			return ""
		}
	}
	s.eventually("the second deploy reports its wait", prints("is waiting for"))
	s.sql("db", "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
	jobs.Wait()
	if err, why := second.Wait(), prints("revision 3 is healthy")(); err != nil || why != "" {
		t.Fatalf("the second deploy: %v: %s", err, why)
	}
	s.has("(damaged)")
	s.depot.runs(0, "revision 4 is healthy", "rollback", "1", "--with-data", "--yes")
	s.has("(good)")
}

func TestRollbackWithDataAfterAutomaticRollback(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	s := startMigratedSite(t, dbtest.PostgresImage(t))
	// This version of web exits unless the table has its column.
	const picky = `[sh, -c, "PGPASSWORD=secret psql -h db -U postgres -c 'SELECT v FROM t' && exec tail -f /dev/null"]`
	s.deploys(s.with("[tail, -f, /dev/null]", picky), 0, "revision 2 is healthy")
	s.sql("db", "INSERT INTO t VALUES ('recent')")
	s.deploys(s.with("SELECT 1", "DELETE FROM t; COMMIT; SELECT 1/0"), 1, "revision 3 failed and was rolled back")
	s.has("")
	s.depot.runs(0, "revision 2 and restores its data, which discards the writes of the last", "rollback", "--with-data", "--yes")
	s.has("(good) (recent)")

	// The earlier code cannot start on this schema, and even a detached command waits for the restore.
	s.deploys(s.with("SELECT 1", "ALTER TABLE t RENAME v TO w; DELETE FROM t"), 0, "revision 6 is healthy")
	s.depot.runs(0, "rolls back to revision 5", "rollback", "--with-data", "--yes", "--detach")
	s.has("(good) (recent)")
}
