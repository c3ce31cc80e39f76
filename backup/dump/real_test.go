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
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
)

// kind is a real database with test data.
type kind struct {
	name string
	db   *dbtest.DB
	at   dump.Engine
	// fill inserts rows. read returns a text that reflects the content. spoil
	// changes the content, and spoilOthers changes the other databases. grow
	// adds enough rows to make a dump slow.
	fill, spoil, spoilOthers, grow func()
	read                           func() string
	want                           []backup.Table
}

func engineOf(t testing.TB, name string, db *dbtest.DB) dump.Engine {
	t.Helper()
	e, err := dump.New(dump.Options{Engine: name}, dump.Host{Env: db.Env})
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// testdata returns the contents of an SQL file in testdata.
func testdata(t testing.TB, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func postgres(t *testing.T) kind {
	db := dbtest.Postgres(t)
	sqlIn := func(database, text string) string {
		return db.Must(text, "psql", "-X", "-q", "-At", "-v", "ON_ERROR_STOP=1", "-d", "dbname='"+database+"'")
	}
	sql := func(text string) string { return sqlIn("shop", text) }
	return kind{
		name: "postgres", db: db, at: engineOf(t, "postgres", db),
		fill: func() {
			sqlIn("postgres", "DROP DATABASE shop")
			sqlIn("postgres", testdata(t, "server.postgres.sql"))
			sqlIn("shop=1", "CREATE TABLE t AS SELECT 1 AS one; ANALYZE")
			// A database owner may set this value. It must not be executed as
			// SQL.
			sqlIn("shop=1", `SELECT set_config('search_path', 'public;alter/**/role/**/readers/**/superuser;--', false); ALTER DATABASE "shop=1" SET search_path FROM CURRENT`)
			sql(testdata(t, "shop.postgres.sql"))
			if found, _ := filepath.Glob("/usr/share/postgresql/*/extension/unit.control"); len(found) > 0 {
				sql("CREATE EXTENSION unit; INSERT INTO unit_units (name, unit, shift) VALUES ('svd', '7 m', 0); ANALYZE")
			}
		},
		spoil: func() {
			sql(`ALTER TABLE orders DISABLE TRIGGER ALL; DELETE FROM orders WHERE id > 10; DROP SEQUENCE lonely; GRANT CONNECT ON DATABASE shop TO PUBLIC; ALTER DATABASE shop RESET ALL`)
		},
		spoilOthers: func() { sqlIn("shop=1", "DROP TABLE public.t") },
		grow:        func() { sql("INSERT INTO orders (note) SELECT md5(random()::text) || note FROM orders") },
		read: func() string {
			// A value that is not formatted as a list of names is normalized to
			// one.
			return strings.ReplaceAll(pgAll(db, "shop", "shop=1", "pattern"), `\"public;alter/**/role/**/readers/**/superuser;--\"`, "public;alter/**/role/**/readers/**/superuser;--")
		},
		want: []backup.Table{
			{Database: "shop", Name: `od"d.T. t`, Rows: 70}, {Database: "shop", Name: "public.child", Rows: 1}, {Database: "shop", Name: "public.empty"},
			{Database: "shop", Name: "public.orders", Rows: 15000}, {Database: "shop", Name: "public.parts_1", Rows: 100}, {Database: "shop", Name: "public.scratch", Rows: 1},
			{Database: "shop", Name: "public.things", Rows: 2}, {Database: "shop=1", Name: "public.t", Rows: 1},
		},
	}
}

func mariadb(t *testing.T) kind {
	db := dbtest.MariaDB(t)
	sql := func(text string) string {
		return db.Must(text, db.Client, "-uroot", "-BN", "--raw", "--default-character-set=utf8mb4", "shop")
	}
	return kind{
		name: "mariadb", db: db, at: engineOf(t, "mariadb", db),
		fill: func() {
			sql(testdata(t, "mariadb.sql"))
		},
		spoil: func() {
			sql("DELETE FROM orders WHERE id > 10; DROP TABLE numbered; DROP SEQUENCE s; DROP VIEW calls; DROP PROCEDURE p; CREATE PROCEDURE other() SELECT 1; ALTER DATABASE shop CHARACTER SET latin1;")
		},
		spoilOthers: func() { sql("SET foreign_key_checks = 0; DROP TABLE `second=2`.t;") },
		grow:        func() { sql("INSERT INTO orders (note) SELECT note FROM orders;") },
		read: func() string {
			return myAll(db, "shop", "second=2")
		},
		want: []backup.Table{
			{Database: "second=2", Name: "t", Rows: 1}, {Database: "shop", Name: "abroad", Rows: 1}, {Database: "shop", Name: "child", Rows: 2}, {Database: "shop", Name: "empty"}, {Database: "shop", Name: "log"},
			{Database: "shop", Name: "numbered", Rows: 1}, {Database: "shop", Name: "od`d t", Rows: 3}, {Database: "shop", Name: "orders", Rows: 15000}, {Database: "shop", Name: "texts", Rows: 1},
			{Database: "shop", Name: "things", Rows: 2}, {Database: "shop", Name: "unseen", Rows: 10001}, {Database: "shop", Name: "versioned", Rows: 1},
		},
	}
}

func mysql(t *testing.T) kind {
	db := dbtest.MySQL(t)
	sql := func(text string) string {
		return db.Must(text, db.Client, "-uroot", "-BN", "--raw", "--default-character-set=utf8mb4", "shop")
	}
	// Unlike MariaDB, MySQL runs events by default, and one in mysql.sql would delete the orders.
	sql("SET GLOBAL event_scheduler = OFF;")
	return kind{
		name: "mysql", db: db, at: engineOf(t, "mysql", db),
		fill: func() { sql(testdata(t, "mysql.sql")) },
		spoil: func() {
			sql("DELETE FROM orders WHERE id > 10; DROP TABLE keyless; ALTER TABLE things DROP INDEX named; DROP VIEW calls; DROP PROCEDURE p; CREATE PROCEDURE other() SELECT 1; ALTER DATABASE shop CHARACTER SET latin1; ANALYZE TABLE things DROP HISTOGRAM ON kind;")
		},
		spoilOthers: func() { sql("SET foreign_key_checks = 0; DROP TABLE `second=2`.t;") },
		grow:        func() { sql("INSERT INTO orders (note) SELECT note FROM orders;") },
		read: func() string {
			return mysqlAll(db, "shop", "second=2")
		},
		want: []backup.Table{
			{Database: "second=2", Name: "t", Rows: 1}, {Database: "shop", Name: "abroad", Rows: 1}, {Database: "shop", Name: "child", Rows: 2}, {Database: "shop", Name: "empty"},
			{Database: "shop", Name: "keyless", Rows: 2}, {Database: "shop", Name: "lists", Rows: 1}, {Database: "shop", Name: "log"}, {Database: "shop", Name: "od`d t", Rows: 3}, {Database: "shop", Name: "orders", Rows: 15000},
			{Database: "shop", Name: "texts", Rows: 1}, {Database: "shop", Name: "things", Rows: 2}, {Database: "shop", Name: "vectors", Rows: 1},
		},
	}
}

func redisKind(t *testing.T) kind {
	db := dbtest.Redis(t)
	cli := db.Client
	run := func(args ...string) string {
		return db.Must("", append([]string{cli, "--no-auth-warning"}, args...)...)
	}
	return kind{
		name: "redis", db: db, at: engineOf(t, "redis", db),
		fill: func() {
			run("EVAL", "for i=1,5000 do redis.call('SET', 'key:'..i, string.rep('v', i % 50)..i) end; redis.call('SET', 'soon', 'x', 'EX', 1000)", "0")
			run("-n", "3", "HSET", "h", "f", "v")
			run("-n", "3", "XADD", "stream", "*", "f", "v")
			run("-n", "3", "XGROUP", "CREATE", "stream", "g", "0")
			run("-n", "3", "XREADGROUP", "GROUP", "g", "me", "STREAMS", "stream", ">")
			run("-n", "3", "ZADD", "z", "1.5", "a", "inf", "b")
			run("EVAL", "for i=1,2000 do redis.call('RPUSH', 'list', string.rep('x', 100)..i); redis.call('SADD', 'set', i); redis.call('SADD', 'texts', 'a'..i); redis.call('HSET', 'hash', i, string.rep('y', 90)); redis.call('ZADD', 'big', i, i) end", "0")
			run("FUNCTION", "LOAD", "#!lua name=lib\nredis.register_function('f', function() return 1 end)")
		},
		spoil: func() { run("DEL", "key:1"); run("SET", "more", "x") },
		grow: func() {
			run("EVAL", "for i=1,60000 do redis.call('SET', 'big:'..i, string.rep(tostring(i), 40)) end", "0")
		},
		read: func() string {
			return run("DBSIZE") + " " + run("GET", "key:1") + " " + run("GET", "key:4999") + " " + run("-n", "3", "HGET", "h", "f") + " " + run("EXISTS", "more") + run("FUNCTION", "LIST") + run("-n", "3", "DBSIZE")
		},
		want: []backup.Table{{Name: "db0", Rows: 5006, Expiring: 1}, {Name: "db3", Rows: 3}},
	}
}

func kinds() map[string]func(*testing.T) kind {
	return map[string]func(*testing.T) kind{"postgres": postgres, "mariadb": mariadb, "mysql": mysql, "redis": redisKind}
}

// TestRealDatabases starts each database once and runs all checks against it.
func TestRealDatabases(t *testing.T) {
	for name, start := range kinds() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := start(t)
			k.fill()
			for _, part := range []struct {
				name string
				f    func(*testing.T, kind)
			}{
				{"dump and restore", dumpAndRestore},
				{"a dump that is cut", checkTruncatedDumps},
				{"canceled", func(t *testing.T, k kind) { checkInterruptedDump(t, k, "context") }},
				{"killed", func(t *testing.T, k kind) { checkInterruptedDump(t, k, "database") }},
			} {
				t.Run(part.name, func(t *testing.T) { part.f(t, k) })
			}
		})
	}
}

// counts returns the tables sorted by name, without checksums.
func counts(tables []backup.Table) []backup.Table {
	out := slices.Clone(tables)
	for i := range out {
		out[i].Sum = ""
	}
	slices.SortFunc(out, func(a, b backup.Table) int {
		return strings.Compare(a.Database+"\x00"+a.Name, b.Database+"\x00"+b.Name)
	})
	return out
}

// counted returns a dump with row counts. It retries because the required lock
// may time out on a slow machine.
func counted(t *testing.T, at dump.Engine) (text *bytes.Buffer, c backup.Content) {
	t.Helper()
	for range 10 {
		var err error
		text = &bytes.Buffer{}
		if c, err = at.Dump(t.Context(), text); err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(c.Tables, func(t backup.Table) bool { return t.Uncounted }) {
			break
		}
	}
	return text, c
}

// dumpAndRestore dumps, modifies and restores a real database, and checks that
// it is back to its original state with no temporary databases left.
func dumpAndRestore(t *testing.T, k kind) {
	ctx := t.Context()
	if err := k.at.Ready(ctx); err != nil {
		t.Fatal(err)
	}
	before := k.read()
	text, c := counted(t, k.at)
	if strings.Contains(text.String(), dbtest.Password) || strings.Contains(fmt.Sprint(c), dbtest.Password) {
		t.Error("the password is in the dump")
	}
	if diff := cmp.Diff(k.want, counts(c.Tables)); diff != "" {
		t.Errorf("tables (-want +got):\n%s", diff)
	}
	const into = dump.RestorePrefix + "42"
	notes, err := k.at.Load(ctx, bytes.NewReader(text.Bytes()), c, into)
	if err != nil || len(notes) > 0 {
		t.Fatal(notes, err)
	}
	if err := k.at.Check(ctx, c, into); err != nil {
		t.Fatal(err)
	}
	k.spoil()
	if k.spoilOthers != nil {
		k.spoilOthers()
	}
	if k.read() == before {
		t.Fatal("nothing was spoiled")
	}
	old, err := k.at.Swap(ctx, into, c)
	if err != nil {
		t.Fatal(err)
	}
	t.Log(old)
	same(t, "after the restore", before, k.read())
	for range 2 {
		if err := k.at.Drop(ctx, into); err != nil {
			t.Error(err)
		}
	}
	same(t, "after the clean-up", before, k.read())
}

// The dump lists what MySQL does not export, since a restore cannot bring it
// back.
func TestMySQLDumpListsSecondaryPasswords(t *testing.T) {
	db := dbtest.MySQL(t)
	db.Must("CREATE USER two@localhost IDENTIFIED BY 'a'; ALTER USER two@localhost IDENTIFIED BY 'b' RETAIN CURRENT PASSWORD;", db.Client, "-uroot", "shop")
	c, err := engineOf(t, "mysql", db).Dump(t.Context(), io.Discard)
	if err != nil || len(c.Left) != 1 || c.Left[0] != "the second password of account two@localhost" {
		t.Errorf("left %q, %v", c.Left, err)
	}
}

// Redis accounts are in its configuration, not in its snapshot.
func TestRedisDumpListsACLUsers(t *testing.T) {
	db := dbtest.Redis(t)
	db.Must("", db.Client, "--no-auth-warning", "ACL", "SETUSER", "app", "on", ">geheim", "~*", "+@read")
	c, err := engineOf(t, "redis", db).Dump(t.Context(), io.Discard)
	if err != nil || len(c.Left) != 1 || !strings.HasPrefix(c.Left[0], "ACL user app: ") {
		t.Errorf("left %q, %v", c.Left, err)
	}
}

// checkTruncatedDumps checks that a dump truncated at any point is rejected, by its end
// marker or by the counts after loading.
func checkTruncatedDumps(t *testing.T, k kind) {
	ctx := t.Context()
	var text bytes.Buffer
	c, err := k.at.Dump(ctx, &text)
	if err != nil {
		t.Fatal(err)
	}
	for _, share := range []int{3, 60, 95} {
		into := fmt.Sprintf("%s%d", dump.RestorePrefix, share)
		_, err := k.at.Load(ctx, bytes.NewReader(text.Bytes()[:text.Len()*share/100]), c, into)
		if err == nil {
			err = k.at.Check(ctx, c, into)
		}
		if err == nil {
			t.Errorf("%d %% of the dump are taken for whole", share)
		}
		if err := k.at.Drop(ctx, into); err != nil {
			t.Error(err)
		}
	}
}

// slow is a writer whose pace the test controls.
type slow struct{ pass, came chan struct{} }

func (s slow) Write(p []byte) (int, error) {
	select {
	case s.came <- struct{}{}:
	default:
	}
	<-s.pass
	return len(p), nil
}

// checkInterruptedDump checks that a dump fails and leaves no tool running if the context is
// canceled or the database dies midway.
func checkInterruptedDump(t *testing.T, k kind, how string) {
	for range 2 {
		k.grow()
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	s := slow{make(chan struct{}), make(chan struct{}, 1)}
	done := make(chan error, 1)
	go func() {
		_, err := k.at.Dump(ctx, s)
		done <- err
	}()
	<-s.came
	if how == "context" {
		cancel()
	} else {
		k.db.End(syscall.SIGKILL)
	}
	close(s.pass)
	select {
	case err := <-done:
		if err == nil {
			t.Error("the dump is taken for whole")
		}
		if how == "context" && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Error("the dump goes on")
	}
}

// Errors quote the tool's message, without secrets.
func TestRealToolErrorsAreQuotedWithoutSecrets(t *testing.T) {
	db := dbtest.Postgres(t)
	e, err := dump.New(dump.Options{Engine: "postgres", Database: "nowhere"}, dump.Host{Env: db.Env})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := e.Dump(t.Context(), io.Discard); err == nil || !strings.Contains(err.Error(), `database "nowhere" does not exist`) {
		t.Errorf("error %v", err)
	}
	env := []string{}
	for _, v := range db.Env {
		if !strings.Contains(v, "PASSWORD") {
			env = append(env, v)
		}
	}
	e, _ = dump.New(dump.Options{Engine: "postgres", Password: "wrong one"}, dump.Host{Env: env})
	if _, err := e.Dump(t.Context(), io.Discard); err == nil || !strings.Contains(err.Error(), "password authentication failed") || strings.Contains(err.Error(), "wrong one") {
		t.Errorf("error %v", err)
	}
}
