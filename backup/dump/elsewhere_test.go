package dump_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// A restore onto an empty server reproduces what was dumped from another
// server, including its accounts. Restore tests use the original database
// names, and a recovery replaces the databases that the image created.
func TestRealDatabasesRestoreOnNewServer(t *testing.T) {
	for name, start := range kinds() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			from := start(t)
			from.fill()
			// A large database is dumped in sections. Neither side needs zstd.
			there := from.db.Env
			if name == "mariadb" {
				there = withoutZstd(t, there)
			}
			if name == "postgres" {
				there = withOldZstd(t, there)
			}
			source, err := dump.New(dump.Options{Engine: name, Cores: 8, Large: 1}, dump.Host{Env: there})
			if err != nil {
				t.Fatal(err)
			}
			var text bytes.Buffer
			c, err := source.Dump(t.Context(), &text)
			if err != nil {
				t.Fatal(err)
			}
			before := from.read()
			for _, o := range []dump.Options{{Engine: name, Scratch: true, Cores: 4}, {Engine: name, Fresh: true, Cores: 4}} {
				if name == "redis" && o.Scratch {
					// Redis has no databases to load under their own names.
					continue
				}
				to := start(t)
				here := to.db.Env
				if name == "postgres" && o.Scratch {
					here = withoutZstd(t, here)
				}
				at, err := dump.New(o, dump.Host{Env: here})
				if err != nil {
					t.Fatal(err)
				}
				onANewServer(t, at, bytes.NewReader(text.Bytes()), c, o.Fresh)
				if (name == "mariadb" || name == "mysql") && o.Scratch {
					// A restore test leaves events disabled.
					to.db.Must("ALTER EVENT e ENABLE; ALTER EVENT `für später` ENABLE;", to.db.Client, "-uroot", "--default-character-set=utf8mb4", "shop")
				}
				same(t, fmt.Sprintf("%+v", o), before, to.read())
			}
		})
	}
}

func onANewServer(t *testing.T, at dump.Engine, text io.Reader, c backup.Content, swap bool) {
	t.Helper()
	const into = dump.RestorePrefix + "1"
	notes, err := at.Load(t.Context(), text, c, into)
	if err != nil || len(notes) > 0 {
		t.Fatal(notes, err)
	}
	if err := at.Check(t.Context(), c, into); err != nil {
		t.Error(err)
	}
	if !swap {
		return
	}
	if said, err := at.Swap(t.Context(), into, c); err != nil || strings.Contains(said, "not restored") {
		t.Fatal(said, err)
	}
	if err := at.Drop(t.Context(), into); err != nil {
		t.Error(err)
	}
}

// withoutZstd returns an environment whose PATH has all programs except zstd
// and stdbuf.
func withoutZstd(t *testing.T, env []string) []string {
	t.Helper()
	path := os.Getenv("PATH")
	for _, v := range env {
		if rest, ok := strings.CutPrefix(v, "PATH="); ok {
			path = rest
		}
	}
	dir, err := os.MkdirTemp("/tmp", "programs-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, from := range filepath.SplitList(path) {
		programs, _ := os.ReadDir(from)
		for _, p := range programs {
			if p.Name() != "zstd" && p.Name() != "stdbuf" {
				// The first program with a given name wins.
				_ = os.Symlink(filepath.Join(from, p.Name()), filepath.Join(dir, p.Name()))
			}
		}
	}
	return append(slices.Clone(env), "PATH="+dir)
}

// withOldZstd returns an environment without stdbuf, whose zstd rejects the
// same options as version 1.4.
func withOldZstd(t *testing.T, env []string) []string {
	t.Helper()
	env = withoutZstd(t, env)
	script := "#!/bin/sh\ncase \"$*\" in *--no-asyncio*) echo 'Incorrect parameters' >&2; exit 1;; esac\nexec " + dbtest.Program(t, "/usr/bin/zstd") + ` "$@"`
	if err := os.WriteFile(filepath.Join(strings.TrimPrefix(env[len(env)-1], "PATH="), "zstd"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	return env
}

// The units of measurement ship with their extension, while pg_cron jobs are
// user data. A restore test has both and runs no job.
func TestRestoreOfExtensionData(t *testing.T) {
	dbtest.Program(t, "/usr/lib/postgresql/*/lib/pg_cron.so")
	dbtest.Program(t, "/usr/share/postgresql/*/extension/unit.control")
	settings := []string{"shared_preload_libraries=pg_cron", "cron.database_name=shop"}
	from, to := dbtest.Postgres(t, settings...), dbtest.Postgres(t, settings...)
	from.Must(`CREATE EXTENSION unit; CREATE EXTENSION pg_cron; CREATE TABLE t AS SELECT '3 m'::unit AS u;
INSERT INTO unit_units (name, unit, shift) VALUES ('svd', '7 m', 0); SELECT cron.schedule('* * * * *', 'DELETE FROM t');`, "psql", "-v", "ON_ERROR_STOP=1", "-d", "shop")
	var text bytes.Buffer
	c, err := engineOf(t, "postgres", from).Dump(t.Context(), &text)
	if err != nil {
		t.Fatal(err)
	}
	scratch, err := dump.New(dump.Options{Engine: "postgres", Scratch: true}, dump.Host{Env: to.Env})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := scratch.Load(t.Context(), &text, c, dump.RestorePrefix+"1"); err != nil {
		t.Fatal(err)
	}
	if err := scratch.Check(t.Context(), c, dump.RestorePrefix+"1"); err != nil {
		t.Error(err)
	}
	const own = "SELECT u FROM t; SELECT schedule, command, active FROM cron.job; SELECT count(*) FROM unit_units; SELECT '1 svd'::unit"
	if was, is := from.Must(own, "psql", "-At", "-d", "shop"), to.Must(own, "psql", "-At", "-d", "shop"); was != is {
		t.Errorf("before\n%s\nafter\n%s", was, is)
	}
	if _, err := to.Shell("DELETE FROM t", "psql", "-v", "ON_ERROR_STOP=1", "-d", "shop"); err == nil || !strings.Contains(err.Error(), "read-only") {
		t.Errorf("a job could change what is compared: %v", err)
	}
}

// A legacy plain SQL dump of one database still loads, and none of its lines is
// run as a client command.
func TestRealDumpsAsTextRestore(t *testing.T) {
	for name, start := range map[string]func(*testing.T) kind{"postgres": postgres, "mariadb": mariadb} {
		t.Run(name, func(t *testing.T) {
			k := start(t)
			c := backup.Content{Engine: name, Database: "shop"}
			var text string
			if name == "postgres" {
				if !restricts(k.db) {
					testenv.Inapplicable(t, `this psql has no \restrict`)
				}
				k.db.Must("CREATE TABLE t AS SELECT n, E'\\\\restrict x\n' AS v FROM generate_series(1, 30) n", "psql", "-d", "shop")
				text = k.db.Must("", "pg_dump", "--quote-all-identifiers", "shop")
				c.Settings = map[string]string{"encoding": "UTF8", "collate": "C.UTF-8", "ctype": "C.UTF-8", "owner": "boss"}
				c.Tables = []backup.Table{{Name: "public.t", Rows: 30}}
			} else {
				k.db.Must("CREATE TABLE t (n int) ENGINE=InnoDB; INSERT INTO t SELECT seq FROM seq_1_to_30;", k.db.Client, "-uroot", "shop")
				text = k.db.Must("", k.db.Dir+"/bin/mariadb-dump", "-uroot", "shop")
				c.Settings = map[string]string{"charset": "utf8mb4", "collate": "utf8mb4_general_ci"}
				c.Tables = []backup.Table{{Name: "t", Rows: 30}}
			}
			into := dump.RestorePrefix + "1"
			if _, err := k.at.Load(t.Context(), strings.NewReader(text+"\n"), c, into); err != nil {
				t.Fatal(err)
			}
			if err := k.at.Check(t.Context(), c, into); err != nil {
				t.Error(err)
			}
			c.Tables[0].Rows++
			if err := k.at.Check(t.Context(), c, into); !errors.Is(err, dump.ErrMismatch) {
				t.Errorf("a row is missing, and the error is %v", err)
			}
			made := filepath.Join(k.db.Dir, "tmp-made")
			if err := os.Chmod(k.db.Dir, 0o777); err != nil {
				t.Fatal(err)
			}
			for i, evil := range []string{`\! touch ` + made, `system touch ` + made, `SELECT 1 \! touch ` + made, `\unrestrict x` + "\n" + `\! touch ` + made, `\o |touch ` + made} {
				_, err := k.at.Load(t.Context(), strings.NewReader(evil+"\n"+text+"\n"), c, fmt.Sprintf("%s%d", dump.RestorePrefix, 10+i))
				if _, there := os.Stat(made); there == nil {
					t.Fatalf("%q was run", evil)
				}
				if err == nil {
					t.Errorf("%q is loaded without an error", evil)
				}
			}
		})
	}
}

// A psql from before August 2025 cannot be prevented from running the
// meta-commands in a plain SQL dump.
func TestRestoreOfPlainSQLRejectsOldClient(t *testing.T) {
	db := dbtest.Postgres(t)
	if err := os.Chmod(db.Dir, 0o777); err != nil {
		t.Fatal(err)
	}
	env := slices.Clone(db.Env)
	if restricts(db) {
		env = append(env, "PATH="+oldClient(t)+":"+os.Getenv("PATH"))
	}
	e, err := dump.New(dump.Options{Engine: "postgres"}, dump.Host{Env: env})
	if err != nil {
		t.Fatal(err)
	}
	made := filepath.Join(db.Dir, "made")
	c := backup.Content{Engine: "postgres", Database: "shop", Settings: map[string]string{"encoding": "UTF8", "collate": "C.UTF-8", "ctype": "C.UTF-8"}}
	_, err = e.Load(t.Context(), strings.NewReader(`\! touch `+made+"\n"), c, dump.RestorePrefix+"1")
	if !errors.Is(err, dump.ErrNotMade) || !strings.Contains(err.Error(), "update PostgreSQL") {
		t.Errorf("want the advice to update, got %v", err)
	}
	if _, err := os.Stat(made); err == nil {
		t.Error("the command was run")
	}
	if names := db.Must("SELECT datname FROM pg_database", "psql", "-At", "-d", "shop"); strings.Contains(names, dump.RestorePrefix) {
		t.Errorf("a database was left behind:\n%s", names)
	}
}

// restricts reports whether the local psql supports \restrict.
func restricts(db *dbtest.DB) bool {
	return strings.Contains(db.Must("", "psql", "--help=commands"), `\restrict`)
}

// oldClient returns a directory with a psql that lacks \restrict.
func oldClient(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "old-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	script := `#!/bin/sh
case $* in *--help=commands*) exec /usr/bin/psql --help=variables;; esac
exec /usr/bin/psql "$@"
`
	if err := errors.Join(os.Chmod(dir, 0o755), os.WriteFile(filepath.Join(dir, "psql"), []byte(script), 0o755)); err != nil {
		t.Fatal(err)
	}
	return dir
}

// A snapshot with an unsupported encoding has no key count, and Check reports
// that.
func TestRedisSnapshotThatCannotBeCounted(t *testing.T) {
	db := dbtest.Redis(t)
	e := engineOf(t, "redis", db)
	err := e.Check(t.Context(), backup.Content{Engine: "redis"}, dump.RestorePrefix+"1")
	if !errors.Is(err, dump.ErrUncounted) {
		t.Errorf("error %v, want ErrUncounted", err)
	}
	// The password may be in a variable with any name.
	var env []string
	for _, v := range db.Env {
		if !strings.HasPrefix(v, "REDIS") {
			env = append(env, v)
		}
	}
	for variable, well := range map[string]bool{"SECRET": true, "OTHER": false} {
		e, err := dump.New(dump.Options{Engine: "redis", PasswordVariable: variable}, dump.Host{Env: append(env, "SECRET="+dbtest.Password)})
		if err != nil {
			t.Fatal(err)
		}
		if err := e.Ready(t.Context()); (err == nil) != well {
			t.Errorf("with %s: %v", variable, err)
		}
	}
}

// The tools of PostgreSQL 17 and 18 start a restore with a setting that older
// servers reject. The test reproduces their error output.
func TestANewerClientRestoresIntoAnOlderServer(t *testing.T) {
	k := postgres(t)
	k.fill()
	if k.db.Must("", "psql", "-At", "-d", "shop", "-c", "SELECT count(*) FROM pg_settings WHERE name = 'transaction_timeout'") != "0" {
		testenv.Inapplicable(t, "this server supports the setting")
	}
	dir, err := os.MkdirTemp("/tmp", "new-")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	const script = `#!/bin/sh
case $* in --version) echo "pg_restore (PostgreSQL) 18.1 (Debian 18.1-1)"; exit;; --help) exec /usr/bin/pg_restore --help;; esac
echo 'pg_restore: error: could not execute query: ERROR:  unrecognized configuration parameter "transaction_timeout"
Command was: SET transaction_timeout = 0;' >&2
case $* in *--exit-on-error*) exit 1;; esac
/usr/bin/pg_restore "$@"
echo "pg_restore: warning: errors ignored on restore: 1" >&2
exit 1
`
	if err := errors.Join(os.Chmod(dir, 0o755), os.WriteFile(filepath.Join(dir, "pg_restore"), []byte(script), 0o755)); err != nil {
		t.Fatal(err)
	}
	var archive bytes.Buffer
	c, err := k.at.Dump(t.Context(), &archive)
	if err != nil {
		t.Fatal(err)
	}
	e, err := dump.New(dump.Options{Engine: "postgres"}, dump.Host{Env: append(slices.Clone(k.db.Env), "PATH="+dir+":"+os.Getenv("PATH"))})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := e.Load(t.Context(), bytes.NewReader(archive.Bytes()), c, dump.RestorePrefix+"1"); err != nil {
		t.Fatal(err)
	}
	if err := e.Check(t.Context(), c, dump.RestorePrefix+"1"); err != nil {
		t.Error(err)
	}
}

// TestPostgresOfAnotherRelease dumps a server of another release with the local
// tools and restores it locally. See .ci/databases for how to get such a
// server.
func TestPostgresOfAnotherRelease(t *testing.T) {
	address := os.Getenv("TEST_OTHER_POSTGRES")
	testenv.OnRequest(t, address != "", "make test-databases")
	own := dbtest.Postgres(t)
	host, port, _ := strings.Cut(address, ":")
	there := []string{"PGHOST=" + host, "PGPORT=" + port, "PGUSER=postgres", "PGPASSWORD=geheim", "POSTGRES_DB=shop"}
	sql := func(at []string, text string) string {
		out, err := (&dbtest.DB{Env: at}).Shell(text, "psql", "-X", "-q", "-At", "-v", "ON_ERROR_STOP=1", "-d", "shop")
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	dbtest.Until(t, "the other server", func() error {
		_, err := (&dbtest.DB{Env: there}).Shell("SELECT 1", "psql", "-d", "shop")
		return err
	})
	sql(there, "DROP TABLE IF EXISTS t; CREATE TABLE t (id int PRIMARY KEY, v text); ALTER TABLE t ALTER v SET (n_distinct = 5); INSERT INTO t SELECT n, 'SET (pg_attver=26552584);' FROM generate_series(1, 100) n;")
	from, err := dump.New(dump.Options{Engine: "postgres"}, dump.Host{Env: there})
	if err != nil {
		t.Fatal(err)
	}
	var text bytes.Buffer
	c, err := from.Dump(t.Context(), &text)
	if err != nil {
		t.Fatal(err)
	}
	to, err := dump.New(dump.Options{Engine: "postgres", Scratch: true}, dump.Host{Env: own.Env})
	if err != nil {
		t.Fatal(err)
	}
	onANewServer(t, to, &text, c, false)
	const rows = "SELECT count(*), md5(string_agg(t::text, ',' ORDER BY id)) FROM t; SELECT array_to_string(attoptions, ',') ~ 'n_distinct=5' FROM pg_attribute WHERE attrelid = 't'::regclass AND attname = 'v'"
	same(t, "the other server", sql(there, rows), sql(own.Env, rows))
}
