package dump_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
)

// client starts a client that stays connected until the test ends.
func client(t *testing.T, db *dbtest.DB, input string, argv ...string) {
	t.Helper()
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), db.Env...)
	in, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err == nil {
		_, err = fmt.Fprintln(in, input)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
}

// states counts connections by state.
func states(a dump.Activity) map[string]int {
	n := map[string]int{}
	for _, c := range a.Clients {
		n[c.State] += c.Connections
	}
	return n
}

// server is a monitored database.
type server struct {
	db *dbtest.DB
	// clients starts one client in each state: idle, active, and idle in a
	// transaction.
	clients []func()
	want    map[string]int
	max     int
	slow    int
	// statement is the text of the slow statement, if the engine reports it.
	statement string
}

// sqlServer returns the server fixture for MariaDB or MySQL.
func sqlServer(t *testing.T, db *dbtest.DB) server {
	run := func(text string) func() {
		return func() { client(t, db, text, db.Client, "-uroot", "--unbuffered", "shop") }
	}
	db.Must("CREATE TABLE t (a int) ENGINE=InnoDB;", db.Client, "-uroot", "shop")
	return server{
		db: db, max: 151, slow: 1, want: map[string]int{"idle": 2, "idle in transaction": 1, "active": 1},
		clients: []func(){run("SELECT 1;"), run("SELECT 1;"), run("BEGIN; INSERT INTO t VALUES (1);"), run("SELECT SLEEP(600);")},
	}
}

func TestMonitorOfRealDatabases(t *testing.T) {
	for name, start := range map[string]func(t *testing.T) server{
		"postgres": func(t *testing.T) server {
			db := dbtest.Postgres(t, "max_connections=40")
			psql := func(text string) func() {
				return func() { client(t, db, text, "psql", "-X", "-q", "-d", "shop") }
			}
			return server{
				db: db, max: 40, slow: 1, statement: "SELECT pg_sleep(?), ?", want: map[string]int{"idle": 2, "idle in transaction": 1, "active": 1},
				clients: []func(){
					psql("SELECT 1;"), psql("SELECT 1;"), psql("BEGIN; SELECT 1;"),
					psql("SELECT /* private */ pg_sleep(600), '" + strings.Repeat("private ", 200) + "';"),
				},
			}
		},
		"mariadb": func(t *testing.T) server { return sqlServer(t, dbtest.MariaDB(t)) },
		"mysql":   func(t *testing.T) server { return sqlServer(t, dbtest.MySQL(t)) },
		"redis": func(t *testing.T) server {
			db := dbtest.Redis(t)
			cli := func(text string) func() {
				return func() {
					client(t, db, text, db.Client, "--no-auth-warning")
				}
			}
			return server{
				db: db, max: 10000, want: map[string]int{"idle": 2, "active": 1},
				clients: []func(){cli("PING"), cli("PING"), cli("BLPOP nothing 600")},
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := start(t)
			m, err := dump.NewMonitor(t.Context(), dump.Options{Engine: name}, dump.Host{Env: s.db.Env})
			if err != nil {
				t.Fatal(err)
			}
			defer m.Close()
			first, err := m.Look(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if first.Version == "" || first.Size == 0 || first.Max != s.max || first.Lag != nil || len(first.Clients) > 0 || first.Connections != 0 {
				t.Errorf("nobody is connected: %+v", first)
			}
			for _, connect := range s.clients {
				connect()
			}
			dbtest.Until(t, "it sees its clients", func() error {
				a, err := m.Look(t.Context())
				if err != nil {
					return err
				}
				if fmt.Sprint(states(a)) != fmt.Sprint(s.want) || a.Connections != len(s.clients) || a.Slow != s.slow || a.Size == 0 {
					return fmt.Errorf("%+v", a)
				}
				if got := a.SlowStatements; s.statement != "" && (len(got) != 1 || got[0].Text != s.statement || got[0].Seconds < 5 || got[0].Blocked) {
					t.Errorf("the slow statements are %+v", got)
				}
				return nil
			})
			s.db.End(syscall.SIGKILL)
			if a, err := m.Look(t.Context()); err == nil {
				t.Errorf("the database is gone: %+v", a)
			} else if strings.Contains(err.Error(), dbtest.Password) {
				t.Errorf("the password is in %q", err)
			}
			s.db.Start()
			dbtest.Until(t, "it answers again", func() error { _, err := m.Look(t.Context()); return err })
		})
	}
}
