package dump_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// load runs the steps of a restore that precede the swap.
func (b taken) load(t *testing.T, e dump.Engine, into string) {
	t.Helper()
	_, err := e.Load(t.Context(), bytes.NewReader(b.data), b.content, into)
	must(t, err)
	must(t, e.Check(t.Context(), b.content, into))
}

func (b taken) swap(t *testing.T, e dump.Engine, into string) string {
	t.Helper()
	report, err := e.Swap(t.Context(), into, b.content)
	must(t, err)
	return report
}

// shop is a small database whose state is a number, next to objects that a swap must preserve.
type shop struct {
	name string
	db   *dbtest.DB
	set  func(n int)
	read func() string
	// cuts holds texts in the swap's input or script, after which a test interrupts it.
	cuts []string
}

func shops() map[string]func(*testing.T) shop {
	return map[string]func(*testing.T) shop{"postgres": postgresShop, "mariadb": mariadbShop, "redis": redisShop}
}

func postgresShop(t *testing.T) shop {
	db := dbtest.Postgres(t)
	both := func(sql string) string { return psql(db, "shop", sql+";\n\\c blog\n"+sql) }
	psql(db, "shop", "CREATE DATABASE blog")
	both("CREATE TABLE t AS SELECT 0 AS n")
	return shop{
		name: "postgres", db: db,
		set:  func(n int) { both(fmt.Sprint("UPDATE t SET n = ", n)) },
		read: func() string { return both("SELECT n FROM t") },
		cuts: []string{"ALLOW_CONNECTIONS false;", `RENAME TO "shop";`, "COMMIT;"},
	}
}

func mySQL(db *dbtest.DB, text string) string {
	return db.Must(text, db.Client, "-uroot", "-BN", "--comments", "shop")
}

func mariadbShop(t *testing.T) shop {
	db := dbtest.MariaDB(t)
	mySQL(db, `CREATE SEQUENCE s; CREATE TABLE t (n int, id int DEFAULT NEXTVAL(s)); INSERT INTO t (n) VALUES (0);
CREATE DATABASE blog; CREATE TABLE blog.t AS SELECT 0 AS n; CREATE EVENT e ON SCHEDULE EVERY 1 DAY DO SELECT 1;`)
	return shop{
		name: "mariadb", db: db,
		set: func(n int) {
			mySQL(db, fmt.Sprintf(`UPDATE t SET n = %d; UPDATE blog.t SET n = %[1]d; CREATE OR REPLACE FUNCTION f() RETURNS int RETURN %[1]d;
CREATE OR REPLACE TRIGGER shop.stamp BEFORE INSERT ON shop.t FOR EACH ROW SET NEW.n = %[1]d;
CREATE OR REPLACE VIEW v AS SELECT %[1]d AS n; FLUSH ENGINE LOGS;`, n))
		},
		read: func() string {
			return mySQL(db, `BEGIN; INSERT INTO t (n) VALUES (-1); SELECT t.n, b.n, v.n, f(), @@read_only FROM t, blog.t b, v; ROLLBACK;
SELECT STATUS FROM information_schema.EVENTS WHERE EVENT_SCHEMA = 'shop';`)
		},
		cuts: []string{"`planned`;", "read_only = ON;", " TO `shop`.`t`", "`moved` */;", "DROP EVENT IF EXISTS `shop`.`e`;", "CALL svd_event();;"},
	}
}

func redisShop(t *testing.T) shop {
	db := dbtest.RedisWith(t, "--repl-diskless-sync-delay", "0")
	return shop{
		name: "redis", db: db,
		set: func(n int) { same(t, "a write", "OK", redisCLI(db, "SET", "n", fmt.Sprint(n))) },
		read: func() string {
			return redisCLI(db, "GET", "n") + redisCLI(db, "DBSIZE") + redisCLI(db, "DEL", "absent")
		},
		cuts: []string{"\tfollow\n", "&& received && break\ndone\n", `flush "$dir" || exit 1` + "\n"},
	}
}

// engine returns a new Engine, as a restarted daemon has.
func (s shop) engine(t *testing.T) dump.Engine { return engineOf(t, s.name, s.db) }

func (s shop) crash(t *testing.T) {
	if s.name == "postgres" {
		// This is a crash that leaves no process behind.
		s.db.End(syscall.SIGQUIT)
	} else {
		s.db.End(syscall.SIGKILL)
	}
	s.db.Start()
	dbtest.Until(t, "the restart", func() error { return s.engine(t).Ready(t.Context()) })
}

// dying runs commands up to a text in their input or script, and none after that.
type dying struct {
	dump.Host
	after string
	dead  bool
}

var errDied = errors.New("the daemon was killed")

func (d *dying) Exec(ctx context.Context, c dump.Command) (int, error) {
	if d.dead {
		return 0, errDied
	}
	if input, finite := dump.TextOf(c.Stdin); finite {
		if before, _, found := strings.Cut(input, d.after); found {
			d.dead = true
			c.Stdin = strings.NewReader(before + d.after)
		}
	}
	if strings.Contains(c.Argv[2], d.after) {
		d.dead = true
		c.Argv[2] = strings.Replace(c.Argv[2], d.after, d.after+"kill -9 $$\n", 1)
	}
	code, err := d.Host.Exec(ctx, c)
	if d.dead {
		return 0, errDied
	}
	return code, err
}

func (s shop) interrupt(t *testing.T, b taken, into, after string) {
	t.Helper()
	e, err := dump.NewUnshared(dump.Options{Engine: s.name}, &dying{Env: s.db.Env, after: after})
	must(t, err)
	if _, err := e.Swap(t.Context(), into, b.content); !errors.Is(err, dump.ErrSwapUnfinished) || !errors.Is(err, errDied) {
		t.Fatalf("a swap that was interrupted after %q returned %v", after, err)
	}
}

func TestInterruptedSwapIsFinishedOnce(t *testing.T) {
	for name, start := range shops() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			s.set(1)
			restored := s.read()
			b := take(t, s.engine(t))
			s.set(2)
			later := s.read()
			crashes := []bool{false}
			if testenv.IsRelease() {
				crashes = append(crashes, true)
			}
			for round, crash := range crashes {
				for i, cut := range s.cuts {
					into := fmt.Sprint(dump.RestorePrefix, 100*round+i+1)
					b.load(t, s.engine(t), into)
					same(t, "after the load", later, s.read())
					s.interrupt(t, b, into, cut)
					if crash {
						s.crash(t)
					}
					report := b.swap(t, s.engine(t), into)
					same(t, "resumed after "+cut, restored, s.read())
					s.set(2)
					same(t, "the second report", report, b.swap(t, s.engine(t), into))
					must(t, s.engine(t).Drop(t.Context(), into))
					same(t, "repeated after "+cut, later, s.read())
				}
			}
		})
	}
}

func TestInterruptedRestoreStartsOver(t *testing.T) {
	for name, start := range shops() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const into = dump.RestorePrefix + "1"
			s := start(t)
			s.set(1)
			restored := s.read()
			b := take(t, s.engine(t))
			s.set(2)
			later := s.read()

			// The first load gets only a part of its input.
			r, w := io.Pipe()
			ctx, kill := context.WithCancel(t.Context())
			done := make(chan error)
			abandoned := s.engine(t)
			go func() {
				_, err := abandoned.Load(ctx, r, b.content, into)
				r.CloseWithError(err)
				done <- err
			}()
			defer func() {
				kill()
				w.CloseWithError(errDied)
				if <-done == nil {
					t.Error("the abandoned load succeeded")
				}
			}()
			_, err := w.Write(b.data[:len(b.data)/3])
			must(t, err)
			if _, err := s.engine(t).Swap(t.Context(), into, b.content); err == nil || errors.Is(err, dump.ErrSwapUnfinished) {
				t.Fatalf("the swap of an incomplete copy returned %v", err)
			}
			kill()
			must(t, s.engine(t).Drop(t.Context(), into))

			b.load(t, s.engine(t), into)
			s.interrupt(t, b, into, s.cuts[len(s.cuts)/4])
			must(t, s.engine(t).Drop(t.Context(), into))
			same(t, "after an abandoned swap", later, s.read())

			b.load(t, s.engine(t), into)
			s.crash(t)
			b.swap(t, s.engine(t), into)
			s.crash(t)
			same(t, "after the swap and a crash", restored, s.read())
			must(t, s.engine(t).Drop(t.Context(), into))
		})
	}
}

// awaitOutput waits until a query has the given result.
func awaitOutput(t *testing.T, want string, query func() string) {
	t.Helper()
	dbtest.Until(t, "the result "+want, func() error {
		if got := query(); got != want {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}

func TestPostgresSwapsAllDatabasesOrNone(t *testing.T) {
	t.Parallel()
	const into = dump.RestorePrefix + "1"
	s := postgresShop(t)
	b := take(t, s.engine(t))
	s.set(2)
	b.load(t, s.engine(t), into)
	psql(s.db, "shop", "CREATE DATABASE blog_before_1")
	if _, err := s.engine(t).Swap(t.Context(), into, b.content); err == nil || errors.Is(err, dump.ErrSwapUnfinished) {
		t.Fatalf("Swap returned %v", err)
	}
	same(t, "after the failed swap", "2\n2", s.read())

	client(t, s.db, "SELECT pg_sleep(3600);", "psql", "-d", into+"_1")
	awaitOutput(t, "1", func() string {
		return psql(s.db, "shop", "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
	})
	must(t, s.engine(t).Drop(t.Context(), into))
	same(t, "leftovers", "0", psql(s.db, "shop", "SELECT count(*) FROM pg_database WHERE datname ~ '^svd'"))
}

func TestMariaDBSwapBehindATransactionChangesNothing(t *testing.T) {
	t.Parallel()
	const into = dump.RestorePrefix + "1"
	s := mariadbShop(t)
	s.set(1)
	b := take(t, s.engine(t))
	s.set(2)
	before := s.read()
	b.load(t, s.engine(t), into)
	sleepers := func() string {
		return mySQL(s.db, "SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE STATE = 'User sleep'")
	}
	// The swap closes no session of a database that it does not replace.
	client(t, s.db, "SET GLOBAL lock_wait_timeout = 4; BEGIN; SELECT * FROM blog.t; DO SLEEP(3600);", s.db.Client, "-uroot", "mysql")
	awaitOutput(t, "1", sleepers)
	if _, err := s.engine(t).Swap(t.Context(), into, b.content); err == nil || errors.Is(err, dump.ErrSwapUnfinished) {
		t.Fatalf("Swap returned %v", err)
	}
	same(t, "after the failed swap", before, s.read())

	// The client of a killed daemon still uses the copy.
	client(t, s.db, "DO GET_LOCK('svd."+into+"', 3600); LOCK TABLES t WRITE; DO SLEEP(3600);", s.db.Client, "-uroot", into+"_2")
	awaitOutput(t, "2", sleepers)
	must(t, s.engine(t).Drop(t.Context(), into))
	same(t, "leftovers", "", mySQL(s.db, "SHOW DATABASES WHERE `Database` REGEXP 'svd|before'"))
}
