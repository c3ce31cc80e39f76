package dbtest

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// These tests are not in package dump, because its tests also run in images without Docker.

// Exec implements dump.Execer.
func (c Container) Exec(ctx context.Context, command dump.Command) (int, error) {
	args := []string{"exec", "-i"}
	for _, v := range command.Env {
		args = append(args, "-e", v)
	}
	cmd := exec.CommandContext(ctx, "docker", slices.Concat(args, []string{c.ID}, command.Argv)...)
	cmd.Stdin = command.Stdin
	cmd.Stdout = command.Stdout
	cmd.Stderr = command.Stderr
	if command.Stdin == nil {
		// The pipe stays open until the command exits.
		if _, err := cmd.StdinPipe(); err != nil {
			return 0, err
		}
	}
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), nil
	}
	return 0, err
}

const into = dump.RestorePrefix + "1"

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expect(t *testing.T, what, want, got string) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %q, want %q", what, got, want)
	}
}

// stored is a dump in a file.
type stored struct {
	t       *testing.T
	options dump.Options
	file    *os.File
	content backup.Content
}

func store(t *testing.T, c Container, o dump.Options) stored {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), "dump"))
	must(t, err)
	t.Cleanup(func() { must(t, file.Close()) })
	s := stored{t: t, options: o, file: file}
	s.content, err = s.engine(c).Dump(t.Context(), file)
	must(t, err)
	return s
}

func (s stored) engine(c Container) dump.Engine {
	e, err := dump.New(s.options, c)
	must(s.t, err)
	return e
}

func (s stored) load(c Container) error {
	_, err := s.file.Seek(0, io.SeekStart)
	must(s.t, err)
	if _, err := s.engine(c).Load(s.t.Context(), s.file, s.content, into); err != nil {
		return err
	}
	return s.engine(c).Check(s.t.Context(), s.content, into)
}

// restore restores the dump in place, with a crash between the load and the swap.
func (s stored) restore(c Container) {
	s.t.Helper()
	must(s.t, s.load(c))
	c.Crash()
	_, err := s.engine(c).Swap(s.t.Context(), into, s.content)
	must(s.t, err)
	must(s.t, s.engine(c).Drop(s.t.Context(), into))
}

func TestRedisRestoresWithinItsMemoryLimit(t *testing.T) {
	t.Parallel()
	start := func(memory string, options ...string) Container {
		return StartContainer(t, memory, append([]string{"redis-server", "--repl-diskless-sync-delay", "0"}, options...)...)
	}
	c := start("64m", "--appendonly", "yes", "--repl-diskless-load", "swapdb")
	cli := func(args ...string) string { return c.Must("", append([]string{"redis-cli", "-n", "9"}, args...)...) }
	// One key holds all 40 MiB, as in a queue.
	cli("-r", "400", "EVAL", "for i = 1, 100 do redis.call('RPUSH', 'jobs', string.rep('x', 1000)) end", "0")
	b := store(t, c, dump.Options{Engine: "redis"})
	cli("LPOP", "jobs")
	b.restore(c)
	expect(t, "the setting", "repl-diskless-load\nswapdb", cli("CONFIG", "GET", "repl-diskless-load"))
	c.Crash()
	expect(t, "jobs", "40000", cli("LLEN", "jobs"))

	for reason, other := range map[string]Container{"raise mem_limit": start("32m"), "more than 4 databases": start("64m", "--databases", "4")} {
		if err := b.load(other); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("error %v, want %q", err, reason)
		}
		must(t, b.engine(other).Ready(t.Context()))
	}
}

func TestBackupReportsWhatARedisRestoreWouldLack(t *testing.T) {
	t.Parallel()
	c := StartContainer(t, "24m", "redis-server", "--repl-diskless-sync-delay", "0")
	b := store(t, c, dump.Options{Engine: "redis"})
	wantObstacle := func(err error, want string) {
		t.Helper()
		if !errors.Is(err, dump.ErrCannotRestore) || !strings.Contains(err.Error(), want) {
			t.Errorf("error %v, want %q", err, want)
		}
	}
	must(t, b.engine(c).CheckRestore(t.Context(), b.content))
	c.Must("", "redis-cli", "-r", "145", "EVAL", "for i = 1, 100 do redis.call('RPUSH', 'jobs', string.rep('x', 1000)) end", "0")
	wantObstacle(b.engine(c).CheckRestore(t.Context(), b.content), "raise mem_limit")
	wantObstacle(b.load(c), "raise mem_limit")
	expect(t, "jobs", "14500", c.Must("", "redis-cli", "LLEN", "jobs"))
	c.Must("", "sh", "-c", `redis-cli FLUSHALL; while file=$(command -v ln) && [ -e "$file" ] && rm "$file"; do hash -r; done`)
	wantObstacle(b.engine(c).CheckRestore(t.Context(), b.content), "lacks ln")
}

// pgShop has indexes whose concurrent builds exceed the memory limit. Its materialized view records whether
// the load may use parallel workers, with which pgvector's index builds exhaust the shared memory.
const pgShop = `SET maintenance_work_mem = '32MB';
CREATE MATERIALIZED VIEW workers AS
	SELECT current_setting('max_parallel_maintenance_workers') AS builds, current_setting('max_parallel_workers_per_gather') AS queries;
CREATE EXTENSION citext;
CREATE TABLE t AS SELECT n, repeat(md5(n::text), 30) AS body, 'a'::citext AS tag FROM generate_series(1, %d) n;
CREATE INDEX ON t (n); CREATE INDEX ON t (body); CREATE INDEX ON t (body, n); CREATE INDEX ON t (n, body);
CREATE TRIGGER quiet BEFORE UPDATE ON t FOR EACH ROW EXECUTE FUNCTION suppress_redundant_updates_trigger();
CREATE VIEW total AS SELECT count(*) FROM t;`

func TestPostgresRestoresWithinItsMemoryLimit(t *testing.T) {
	restorePostgres(t, 60_000, 1)
}

func TestPostgresRestoresOverOneGiB(t *testing.T) {
	testenv.Release(t)
	restorePostgres(t, 1_100_000, 1<<30)
}

func restorePostgres(t *testing.T, rows int, large int64) {
	t.Parallel()
	c := StartContainer(t, "192m", "postgres", "-c", "shared_buffers=32MB", "-c", "maintenance_work_mem=256MB")
	sql := func(text string) string {
		return c.Must(text, "psql", "-qAt", "-v", "ON_ERROR_STOP=1", "-U", "postgres", "shop")
	}
	sql(fmt.Sprintf(pgShop, rows))
	b := store(t, c, dump.Options{Engine: "postgres", Cores: 8, Large: large})
	sql("TRUNCATE t")
	b.restore(c)
	expect(t, "rows", fmt.Sprint(rows), sql("TABLE total"))
	expect(t, "parallel workers during the load", "0|0", sql("TABLE workers"))
}

func TestMariaDBNamesWhatItsBackupLacks(t *testing.T) {
	t.Parallel()
	c := StartContainer(t, "256m", "mariadbd")
	sql := func(text string) string { return c.Must(text, "mariadb", "-BN", "shop") }
	sql(`CREATE USER report@web, zoe@'%'; FLUSH PRIVILEGES;
CREATE TABLE places (rough float, fixed float(10, 6), exact double) WITH SYSTEM VERSIONING;
 CREATE VIEW v AS SELECT * FROM places;
CREATE TRIGGER shop.stamp BEFORE INSERT ON shop.places FOR EACH ROW SET NEW.exact = 151.20929;
INSERT INTO places VALUES (151.20929, 151.20929, 0);`)
	const values = "SELECT CAST(rough AS double), CAST(fixed AS double), exact FROM v; SHOW GRANTS FOR zoe@'%'"
	before := sql(values)
	b := store(t, c, dump.Options{Engine: "mariadb"})
	left := strings.Join(b.content.Left, "\n")
	if want := "account 'report'@'web': the server ignores it"; !strings.Contains(left, want) {
		t.Errorf("the backup lacks %q, want %q", left, want)
	}
	sql("DROP USER zoe@'%'; DELETE FROM places")
	b.restore(c)
	expect(t, "values and accounts", before, sql(values))
}
