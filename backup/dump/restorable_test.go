package dump_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// taken is a dump with its content.
type taken struct {
	data    []byte
	content backup.Content
}

func take(t *testing.T, e dump.Engine) taken {
	t.Helper()
	var data bytes.Buffer
	c, err := e.Dump(t.Context(), &data)
	if err != nil {
		t.Fatal(err)
	}
	return taken{data.Bytes(), c}
}

// restore runs every step of a restore in place and returns what Swap reports.
func (b taken) restore(t *testing.T, e dump.Engine, serial int) string {
	t.Helper()
	if err := e.CheckRestore(t.Context(), b.content); err != nil {
		t.Fatal(err)
	}
	return b.recover(t, e, serial)
}

// recover is restore without the check of the account, as on a fresh server.
func (b taken) recover(t *testing.T, e dump.Engine, serial int) string {
	t.Helper()
	ctx, into := t.Context(), fmt.Sprint(dump.RestorePrefix, serial)
	if _, err := e.Load(ctx, bytes.NewReader(b.data), b.content, into); err != nil {
		t.Fatal(err)
	}
	if err := e.Check(ctx, b.content, into); err != nil {
		t.Fatal(err)
	}
	said, err := e.Swap(ctx, into, b.content)
	if err = errors.Join(err, e.Drop(ctx, into)); err != nil {
		t.Fatal(err)
	}
	return said
}

// engineWith returns an engine whose environment has only the server's location and env.
func engineWith(t *testing.T, o dump.Options, db *dbtest.DB, env ...string) dump.Engine {
	t.Helper()
	where := slices.DeleteFunc(slices.Clone(db.Env), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return !slices.Contains([]string{"PATH", "PGHOST", "PGPORT", "TMPDIR"}, name)
	})
	e, err := dump.New(o, dump.Host{Env: append(where, env...)})
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func psql(db *dbtest.DB, database, text string) string {
	return db.Must(text, "psql", "-X", "-q", "-At", "-v", "ON_ERROR_STOP=1", "-d", database)
}

func wantError(t *testing.T, err, kind error, text string) {
	t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		t.Errorf("error %v, want %q with %q", err, kind, text)
	}
}

func TestPostgresAccounts(t *testing.T) {
	t.Parallel()
	db, o := dbtest.Postgres(t), dump.Options{Engine: "postgres"}
	psql(db, "postgres", "CREATE ROLE app LOGIN PASSWORD 'a&b'; CREATE ROLE postgres LOGIN SUPERUSER PASSWORD 'admin'; REVOKE CONNECT ON DATABASE shop FROM PUBLIC; CREATE DATABASE blog;")
	psql(db, "blog", "CREATE TABLE t AS SELECT 1 AS n; ALTER TABLE t OWNER TO app;")
	bitnami := []string{"POSTGRESQL_USERNAME=app", "POSTGRESQL_PASSWORD=a&b", "POSTGRESQL_DATABASE=blog"}
	app := engineWith(t, o, db, bitnami...)
	b := take(t, app)
	wantError(t, app.CheckRestore(t.Context(), b.content), dump.ErrCannotRestore, "role app may not create databases")
	psql(db, "postgres", "ALTER ROLE app CREATEDB")
	wantError(t, app.CheckRestore(t.Context(), b.content), dump.ErrCannotRestore, "does not own database blog")

	// An owner with CREATEDB is what Bitnami's images and managed services provide.
	psql(db, "blog", "ALTER DATABASE blog OWNER TO app")
	b = take(t, app)
	psql(db, "blog", "DELETE FROM t")
	b.restore(t, app, 1)
	same(t, "rows and leftover settings", "1\n0", psql(db, "blog", "SELECT count(*) FROM t; SELECT count(*) FROM pg_db_role_setting"))

	admin := engineWith(t, o, db, append(bitnami, "POSTGRESQL_POSTGRES_PASSWORD=admin")...)
	if c := take(t, admin).content; len(c.Databases) != 2 || len(c.Left) > 0 {
		t.Errorf("the superuser's backup has %v and lacks %q", c.Databases, c.Left)
	}
}

func TestPostgresRestoresADroppedDatabase(t *testing.T) {
	t.Parallel()
	db := dbtest.Postgres(t)
	psql(db, "shop", "CREATE TABLE t AS SELECT 1 AS n")
	e := engineOf(t, "postgres", db)
	b := take(t, e)
	psql(db, "template1", "DROP DATABASE shop; DROP DATABASE postgres;")
	b.restore(t, e, 1)
	same(t, "rows", "1", psql(db, "shop", "SELECT count(*) FROM t"))
}

func TestPostgresReopensADatabaseAfterAnInterruptedSwap(t *testing.T) {
	t.Parallel()
	db := dbtest.Postgres(t)
	for name, mark := range map[string]string{
		"current":          `ALTER ROLE SESSION_USER IN DATABASE svd_restore_1 SET application_name TO 'svd.closes=shop'`,
		"earlier versions": `ALTER DATABASE svd_restore_1 SET "svd.closes" TO 'shop'`,
	} {
		psql(db, "postgres", "CREATE DATABASE svd_restore_1; ALTER DATABASE shop ALLOW_CONNECTIONS false;"+mark)
		if err := engineOf(t, "postgres", db).Drop(t.Context(), dump.RestorePrefix+"1"); err != nil {
			t.Fatal(name, err)
		}
		same(t, name, "0", psql(db, "shop", "SELECT count(*) FROM pg_database WHERE datname LIKE 'svd%'"))
	}
}

func TestPostgresWithPeerAuthentication(t *testing.T) {
	t.Parallel()
	db := dbtest.Postgres(t)
	if err := os.WriteFile(filepath.Join(db.Dir, "data", "pg_hba.conf"), []byte("local all all peer\nhost all all 127.0.0.1/32 scram-sha-256\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	psql(db, "shop", "CREATE TABLE t AS SELECT 1 AS n; SELECT pg_reload_conf();")
	dbtest.Until(t, "peer authentication", func() error {
		if _, err := db.Shell("SELECT 1", "psql", "-d", "shop"); err == nil {
			return errors.New("the socket still accepts passwords")
		}
		return nil
	})
	take(t, engineOf(t, "postgres", db)).restore(t, engineOf(t, "postgres", db), 1)
}

func postgresWithCronJob(t *testing.T) *dbtest.DB {
	t.Helper()
	dbtest.Program(t, "/usr/lib/postgresql/*/lib/pg_cron.so")
	db := dbtest.Postgres(t, "shared_preload_libraries=pg_cron", "cron.database_name=shop")
	psql(db, "shop", "CREATE EXTENSION pg_cron; CREATE TABLE t AS SELECT 1 AS n; SELECT cron.schedule('0 3 29 2 *', 'SELECT 1');")
	return db
}

func TestPgCronRestoresInPlace(t *testing.T) {
	t.Parallel()
	db := postgresWithCronJob(t)
	e := engineOf(t, "postgres", db)
	b := take(t, e)
	psql(db, "shop", "DELETE FROM t; DELETE FROM cron.job;")
	if said := b.restore(t, e, 1); !strings.Contains(said, "pg_cron resumes") {
		t.Errorf("Swap reports %q", said)
	}
	same(t, "rows, jobs and databases", "1\n0 3 29 2 *\npostgres,shop,shop_before_1",
		psql(db, "shop", "SELECT count(*) FROM t; SELECT schedule FROM cron.job; SELECT string_agg(datname, ',' ORDER BY datname) FROM pg_database WHERE NOT datistemplate"))
}

func TestCopyRunsNoCronJobs(t *testing.T) {
	t.Parallel()
	db := postgresWithCronJob(t)
	original := engineOf(t, "postgres", db)
	b := take(t, original)
	copied, err := dump.New(dump.Options{Engine: "postgres", Copy: true}, dump.Host{Env: db.Env})
	if err != nil {
		t.Fatal(err)
	}
	if report := b.restore(t, copied, 1); !strings.HasSuffix(report, "jobs in the copy of shop are disabled") {
		t.Errorf("Swap reports %q", report)
	}
	same(t, "the copy's job", "f", psql(db, "shop", "SELECT active FROM cron.job"))
	b.restore(t, original, 2)
	same(t, "the original's job", "t", psql(db, "shop", "SELECT active FROM cron.job"))
}

func TestScratchLoadReplacesATemplate(t *testing.T) {
	t.Parallel()
	db := dbtest.Postgres(t)
	psql(db, "shop", "CREATE DATABASE template_postgis IS_TEMPLATE true")
	b := take(t, engineOf(t, "postgres", db))
	onANewServer(t, engineWith(t, dump.Options{Engine: "postgres", Scratch: true}, db, db.Env...), bytes.NewReader(b.data), b.content, false)
}

func TestPlainSQLRestoresWithoutSed(t *testing.T) {
	t.Parallel()
	db := dbtest.Postgres(t)
	if !restricts(db) {
		testenv.Inapplicable(t, `this psql has no \restrict`)
	}
	psql(db, "shop", "CREATE TABLE t AS SELECT 1 AS n")
	env := withoutZstd(t, db.Env)
	for _, program := range []string{"sed", "grep"} {
		if err := os.Remove(filepath.Join(strings.TrimPrefix(env[len(env)-1], "PATH="), program)); err != nil {
			t.Fatal(err)
		}
	}
	b := taken{[]byte(db.Must("", "pg_dump", "shop") + "\n"), backup.Content{
		Engine: "postgres", Database: "shop", Tables: []backup.Table{{Name: "public.t", Rows: 1}},
		Settings: map[string]string{"encoding": "UTF8", "collate": "C.UTF-8", "ctype": "C.UTF-8", "owner": "boss"},
	}}
	psql(db, "shop", "DELETE FROM t")
	b.restore(t, engineWith(t, dump.Options{Engine: "postgres"}, db, env...), 1)
	same(t, "rows", "1", psql(db, "shop", "SELECT count(*) FROM t"))
}

// A real server's own view tells a command that computes from one that waits for a lock.
func TestStallLimitWithRealServers(t *testing.T) {
	for name, c := range map[string]struct {
		start      func(testing.TB) *dbtest.DB
		lock, busy string
		client     func(*dbtest.DB) []string
	}{
		"postgres": {
			func(t testing.TB) *dbtest.DB { return dbtest.Postgres(t) }, "BEGIN; LOCK TABLE t;\n", "SELECT pg_sleep(3600)",
			func(*dbtest.DB) []string { return []string{"psql", "-d", "shop"} },
		},
		"mariadb": {
			dbtest.MariaDB, "LOCK TABLES t WRITE;\n", "SELECT SLEEP(3600);",
			func(db *dbtest.DB) []string { return []string{db.Client, "-uroot", "shop"} },
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db := c.start(t)
			db.Must("CREATE TABLE t (n int);", c.client(db)...)
			client(t, db, c.lock, c.client(db)...)
			hasty := engineWith(t, dump.Options{Engine: name, Stall: 3 * time.Second}, db, db.Env...)
			dbtest.Until(t, "a dump behind a lock stalls", func() error {
				if _, err := hasty.Dump(t.Context(), io.Discard); !errors.Is(err, dump.ErrStalled) {
					return fmt.Errorf("error %v", err)
				}
				return nil
			})
			e := engineOf(t, name, db)
			working := func(want bool) func() error {
				return func() error {
					if got := dump.Working(t.Context(), e); got != want {
						return fmt.Errorf("working = %t", got)
					}
					return nil
				}
			}
			dbtest.Until(t, "waiting is not work", working(false))
			ctx, cancel := context.WithCancel(t.Context())
			var query sync.WaitGroup
			defer query.Wait()
			defer cancel()
			query.Go(func() {
				if err := dump.RunSQL(ctx, e, c.busy); ctx.Err() == nil {
					t.Errorf("the long query returned: %v", err)
				}
			})
			dbtest.Until(t, "a long query is work", working(true))
		})
	}
}

func TestMariaDBAccounts(t *testing.T) {
	t.Parallel()
	db, o := dbtest.MariaDB(t), dump.Options{Engine: "mariadb"}
	sql := func(text string) string { return db.Must(text, db.Client, "-uroot", "-BN", "shop") }
	sql("CREATE USER wp@localhost IDENTIFIED BY 'p&w'; GRANT ALL ON shop.* TO wp@localhost; CREATE TABLE t (n int); INSERT INTO t VALUES (1);" +
		"CREATE DEFINER = wp@localhost EVENT e ON SCHEDULE EVERY 1 DAY DO SELECT 1; CREATE DEFINER = wp@localhost VIEW v AS SELECT * FROM t;")
	wordpress := []string{"MYSQL_RANDOM_ROOT_PASSWORD=1", "MYSQL_USER=wp", "MYSQL_PASSWORD=p&w", "MYSQL_DATABASE=shop"}
	app := engineWith(t, o, db, wordpress...)
	b := take(t, app)
	wantError(t, app.CheckRestore(t.Context(), b.content), dump.ErrCannotRestore, "account wp@localhost may not create databases")

	// The images ignore MYSQL_ROOT_PASSWORD if they generate a password.
	ignored := engineWith(t, o, db, append(wordpress, "MYSQL_ROOT_PASSWORD=ignored")...)
	wantError(t, ignored.CheckRestore(t.Context(), b.content), dump.ErrCannotRestore, "wp@localhost")
	if err := engineWith(t, o, db, append(wordpress, "MYSQL_ROOT_PASSWORD="+dbtest.Password)...).CheckRestore(t.Context(), b.content); err != nil {
		t.Errorf("with the root password: %v", err)
	}

	// On a fresh server, the same account can replace its own database.
	sql("DROP DATABASE shop; CREATE DATABASE shop;")
	b.recover(t, engineWith(t, dump.Options{Engine: "mariadb", Fresh: true}, db, wordpress...), 1)
	same(t, "rows and events", "1\nENABLED", sql("SELECT COUNT(*) FROM v; SELECT STATUS FROM information_schema.EVENTS;"))

	sql("ALTER USER root@localhost IDENTIFIED BY '';")
	b.restore(t, engineWith(t, o, db, append(wordpress[1:], "MYSQL_ALLOW_EMPTY_PASSWORD=yes")...), 2)
}

func TestMariaDBRestoresRowsLargerThanThePacketLimit(t *testing.T) {
	t.Parallel()
	db := dbtest.MariaDB(t)
	sql := func(text string) string { return db.Must(text, db.Client, "-uroot", "-BN", "shop") }
	sql("CREATE TABLE t (b longblob); INSERT INTO t VALUES (REPEAT('x', 13 << 20));")
	e := engineOf(t, "mariadb", db)
	take(t, e).restore(t, e, 1)
	same(t, "size and limit", fmt.Sprint(13<<20, "\t", 16<<20), sql("SELECT LENGTH(b), @@max_allowed_packet FROM t;"))
}

func redisCLI(db *dbtest.DB, args ...string) string {
	return db.Must("", append([]string{db.Client, "--no-auth-warning"}, args...)...)
}

func TestRedisReplicaIsNotPromoted(t *testing.T) {
	t.Parallel()
	db, primary := dbtest.RedisWith(t, "--repl-diskless-sync-delay", "0"), dbtest.Redis(t)
	e := engineOf(t, "redis", db)
	b := take(t, e)
	host, port, _ := strings.Cut(primary.Address, ":")
	redisCLI(db, "REPLICAOF", host, port)
	wantError(t, e.CheckRestore(t.Context(), b.content), dump.ErrReplica, "primary")
	const into = dump.RestorePrefix + "1"
	if _, err := e.Load(t.Context(), bytes.NewReader(b.data), b.content, into); err != nil {
		t.Fatal(err)
	}
	if _, err := e.Swap(t.Context(), into, b.content); err == nil {
		t.Error("a replica accepted a restore")
	}
	if err := e.Drop(t.Context(), into); err != nil {
		t.Error(err)
	}
	if role := redisCLI(db, "ROLE"); !strings.HasPrefix(role, "slave\n"+host+"\n"+port) {
		t.Errorf("role after the rejected restore: %q", role)
	}
}

func TestRedisConfigurations(t *testing.T) {
	for name, c := range map[string]struct {
		options, env []string
		fill, read   []string
		want, cannot string
	}{
		"many databases":    {options: []string{"--databases", "32"}, fill: []string{"-n", "31", "SET", "k", "v"}, read: []string{"-n", "31", "GET", "k"}, want: "v"},
		"masterauth":        {options: []string{"--masterauth", "p w"}},
		"ignored password":  {options: []string{"--requirepass", ""}},
		"REDIS_ARGS":        {options: []string{"--requirepass", "p*"}, env: []string{"REDIS_PASSWORD=", "REDISCLI_AUTH=", "REDIS_ARGS=--save 1 1 --requirepass p*"}},
		"without REPLICAOF": {options: []string{"--rename-command", "REPLICAOF", ""}, cannot: "REPLICAOF command is disabled"},
		"module": {
			options: []string{"--loadmodule", "/usr/lib/redis/modules/redisearch.so"},
			fill:    []string{"FT.SUGADD", "words", "hello", "1"}, read: []string{"FT.SUGGET", "words", "he"}, want: "hello",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if name == "module" {
				dbtest.Program(t, c.options[1])
			}
			db := dbtest.RedisWith(t, append(c.options, "--repl-diskless-sync-delay", "0")...)
			if c.fill == nil {
				c.fill, c.read, c.want = []string{"SET", "k", "v"}, []string{"GET", "k"}, "v"
			}
			redisCLI(db, c.fill...)
			e := engineWith(t, dump.Options{Engine: "redis"}, db, append([]string{"REDIS_PASSWORD=" + dbtest.Password}, c.env...)...)
			b := take(t, e)
			if c.cannot != "" {
				wantError(t, e.CheckRestore(t.Context(), b.content), dump.ErrCannotRestore, c.cannot)
				return
			}
			redisCLI(db, "FLUSHALL")
			b.restore(t, e, 1)
			same(t, "after the restore", c.want, redisCLI(db, c.read...))
			same(t, "a write", "OK", redisCLI(db, "SET", "later", "x"))
		})
	}
}

// writing calls write before it passes on the first bytes of a dump.
type writing struct {
	io.Writer
	write func()
}

func (w writing) Write(p []byte) (int, error) {
	w.write()
	return w.Writer.Write(p)
}

func TestRedisDumpDoesNotWaitForOtherReplicas(t *testing.T) {
	t.Parallel()
	db := dbtest.RedisWith(t, "--repl-diskless-sync-delay", "3600")
	take(t, engineWith(t, dump.Options{Engine: "redis", Stall: time.Minute}, db, db.Env...))
	same(t, "the setting", "repl-diskless-sync-delay\n3600", redisCLI(db, "CONFIG", "GET", "repl-diskless-sync-delay"))

	db = dbtest.RedisWith(t, "--repl-diskless-sync-delay", "1", "--rename-command", "CONFIG", "")
	take(t, engineOf(t, "redis", db))
}

func TestRedisThatIsWrittenToDuringTheDump(t *testing.T) {
	t.Parallel()
	db := dbtest.RedisWith(t, "--repl-diskless-sync-delay", "0")
	redisCLI(db, "MSET", "a", "1", "b", "2")
	e := engineOf(t, "redis", db)
	var data bytes.Buffer
	c, err := e.Dump(t.Context(), writing{&data, sync.OnceFunc(func() { redisCLI(db, "SET", "c", "3") })})
	if err != nil || len(c.Tables) != 1 || !c.Tables[0].Uncounted || c.Rows() != 2 {
		t.Fatalf("tables %+v, %v; want an approximate count", c.Tables, err)
	}
	// Without an exact count, the server itself must reject an incomplete snapshot.
	if _, err := e.Load(t.Context(), bytes.NewReader(data.Bytes()[:data.Len()-12]), c, dump.RestorePrefix+"1"); err == nil {
		t.Error("a truncated snapshot was loaded")
	}
	taken{data.Bytes(), c}.restore(t, e, 2)
	same(t, "keys", "2", redisCLI(db, "DBSIZE"))
}
