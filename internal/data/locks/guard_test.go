package locks_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/data/locks"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// limit is longer than the shortest reported wait, so that the events have all names.
const limit = 3 * time.Second

// rig is a real server, with a cluster in which its clients are the instances that their application names specify.
type rig struct {
	*testing.T
	db      *dbtest.DB
	cluster state.Cluster
	guard   *locks.Guard
	// leaderless makes proposals fail.
	leaderless atomic.Bool

	mu     sync.Mutex
	events []state.Event
}

// database needs quoting everywhere.
const database = `it's "a" \shop?x`

func newRig(t *testing.T, settings ...string) *rig {
	r := &rig{T: t, db: dbtest.Postgres(t, settings...)}
	r.db.Must("", "createdb", database)
	r.sql(`CREATE TABLE notes (id int); INSERT INTO notes VALUES (1); CREATE INDEX old ON notes (id);
CREATE TABLE parts (id int) PARTITION BY LIST (id); CREATE TABLE part PARTITION OF parts FOR VALUES IN (1);`)
	r.cluster.Spec.Services = map[string]state.Service{
		"db":      {Name: "db", Database: &state.Database{Engine: "postgres"}, Container: state.Container{Environment: r.db.Env}},
		"migrate": {Name: "migrate", Job: &state.Job{}, Update: state.Update{LockWait: limit}},
	}
	for _, name := range []string{"db", "web", "pgbouncer", "migrate"} {
		i := state.Instance{ID: name, Name: name + "-1", Service: name, Host: "a", Phase: state.Ready, Role: state.RoleServing}
		if name == "migrate" {
			i.Role = state.RoleJob
		}
		r.cluster.Instances = r.cluster.Instances.Put(i.ID, i)
	}
	return r
}

// trustingRig is newRig for a server that trusts 127.0.0.1, as the official image does.
func trustingRig(t *testing.T, settings ...string) *rig {
	hba, err := os.CreateTemp("", "hba")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove(hba.Name()) })
	_, err = hba.WriteString("local all all trust\nhost all all 127.0.0.1/32 trust\n")
	if err := errors.Join(err, hba.Chmod(0o644), hba.Close()); err != nil {
		t.Fatal(err)
	}
	return newRig(t, append(settings, "hba_file="+hba.Name())...)
}

func (r *rig) sql(text string) string {
	r.Helper()
	return r.db.Must(text, "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-d", database)
}

func (r *rig) Current() (state.Cluster, <-chan struct{}) { return r.cluster, nil }

func (r *rig) Propose(_ context.Context, commands ...state.Command) error {
	if r.leaderless.Load() {
		return errors.New("no leader")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.events = append(r.events, commands[0].(state.Note).Event)
	return nil
}

// Run implements postgres.Containers.
func (r *rig) Run(ctx context.Context, _ string, c dump.Command) (int, error) {
	cmd := exec.CommandContext(ctx, c.Argv[0], c.Argv[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = slices.Concat([]string{"PATH=" + os.Getenv("PATH")}, r.db.Env, c.Env), c.Stdout, c.Stderr
	cmd.Stdin, cmd.WaitDelay = c.Stdin, time.Minute
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), nil
	}
	return 0, err
}

func (r *rig) clients(context.Context, string, int, []netip.AddrPort) (map[netip.AddrPort]string, error) {
	out, err := r.db.Shell("SELECT host(client_addr) || ':' || client_port, application_name "+
		"FROM pg_stat_activity WHERE client_port > 0", "psql", "-XqAt", "-d", "shop")
	found := map[netip.AddrPort]string{}
	for line := range strings.FieldsSeq(out) {
		if address, name, _ := strings.Cut(line, "|"); name != "stranger" {
			found[netip.MustParseAddrPort(address)] = name
		}
	}
	return found, err
}

func (r *rig) watch() {
	r.guard = locks.New(locks.Options{
		Host: "a", Cluster: r, Open: locks.Opener(r), Clients: r.clients, Log: slog.New(slog.NewTextHandler(r.Output(), nil)),
	})
	done := make(chan error)
	go func() { done <- r.guard.Run(r.Context()) }()
	r.Cleanup(func() {
		if err := <-done; !errors.Is(err, context.Canceled) {
			r.Error(err)
		}
	})
}

// client is a session that stays open.
type client struct {
	io.Writer
	log string
}

// open starts statements, and waits until their session has a wait event of the given type.
func (r *rig) open(name, sql, waits string) client {
	r.Helper()
	count := func() string {
		return r.sql(fmt.Sprintf("SELECT count(*) FROM pg_stat_activity "+
			"WHERE application_name = '%s' AND wait_event_type = '%s' AND state <> 'idle'", name, waits))
	}
	before := count()
	log, err := os.Create(filepath.Join(r.TempDir(), "log"))
	if err != nil {
		r.Fatal(err)
	}
	defer log.Close()
	cmd := exec.CommandContext(r.Context(), "psql", "-X", "-h", "127.0.0.1", "-d", database)
	cmd.Env, cmd.Stdout, cmd.Stderr = slices.Concat(os.Environ(), r.db.Env, []string{"PGAPPNAME=" + name}), log, log
	in, err := cmd.StdinPipe()
	if err := errors.Join(err, cmd.Start()); err != nil {
		r.Fatal(err)
	}
	r.Cleanup(func() { _ = cmd.Wait() })
	c := client{in, log.Name()}
	r.send(c, sql)
	dbtest.Until(r, sql, func() error { return wait.Expect(count() != before, "it has printed %q", r.printed(c)) })
	return c
}

func (r *rig) send(c client, sql string) {
	if _, err := fmt.Fprintln(c, sql); err != nil {
		r.Fatal(err)
	}
}

func (r *rig) printed(c client) string {
	text, err := os.ReadFile(c.log)
	if err != nil {
		r.Fatal(err)
	}
	return string(text)
}

func (r *rig) prints(c client, text string) {
	r.Helper()
	dbtest.Until(r, text, func() error { return wait.Expect(strings.Contains(r.printed(c), text), "got %q", r.printed(c)) })
}

func (r *rig) event(kind state.EventKind, text string) {
	r.Helper()
	dbtest.Until(r, text, func() error {
		r.mu.Lock()
		defer r.mu.Unlock()
		return wait.Expect(slices.ContainsFunc(r.events, func(e state.Event) bool {
			return e.Kind == kind && strings.Contains(e.Reason, text)
		}), "got %+v", r.events)
	})
}

const (
	longRead  = "BEGIN; SELECT * FROM notes, parts WHERE 'private' <> '';"
	longWrite = "BEGIN; LOCK notes, parts IN SHARE MODE;"
	alter     = "ALTER TABLE notes ADD title text;"
	read      = "SELECT 'served' FROM notes;"
)

func TestBlockedStatementIsCanceledWithoutALeader(t *testing.T) {
	testenv.CI(t)
	for name, start := range map[string]func(*testing.T, ...string) *rig{"trust": trustingRig, "password": newRig} {
		t.Run(name, func(t *testing.T) {
			r := start(t)
			r.leaderless.Store(true)
			blocker := r.open("web", longRead, "Client")
			began := time.Now()
			job := r.open("migrate", "ALTER TABLE notes /* not concurrently */ ADD title text;", "Lock")
			reader := r.open("web", read, "Lock")
			r.watch()
			r.prints(job, "canceling statement due to user request")
			if took := time.Since(began); took < limit {
				t.Errorf("the statement was canceled after %s", took)
			}
			r.prints(reader, "served")
			r.send(blocker, "COMMIT;")
			r.prints(blocker, "COMMIT")
			r.leaderless.Store(false)
			r.event(state.EventStatementCanceled, "canceled after waiting 3s (x-deploy.lock_wait) for a lock on ")
			r.event(state.EventStatementCanceled, " in db, blocked by web-1 (web, PID ")
		})
	}
}

func TestOtherStatementsAreReportedAndSpared(t *testing.T) {
	testenv.CI(t)
	const spared = "does not cancel a statement that runs CONCURRENTLY"
	for _, c := range []struct{ name, blocker, client, statement, waits, queued, summary string }{
		{"no queue", longRead, "migrate", alter, "Lock", "", "waiting for a lock on the table «notes» in db, blocked by web-1 (web, PID "},
		{
			"working", "", "migrate", "BEGIN; " + alter + " SELECT pg_sleep(600);", "Timeout", read,
			"blocking other clients: 1 session is waiting for a lock on the table «notes» in db, held by migrate-1",
		},
		{"another service", longRead, "web", alter, "Lock", read, "cannot be traced to migrate"},
		{"pooler", longRead, "pgbouncer", alter, "Lock", read, "running while pgbouncer-1"},
		{"unknown client", longRead, "stranger", alter, "Lock", read, "cannot be traced to migrate"},
		{
			"row lock", "BEGIN; UPDATE notes SET id = 2;", "migrate", "UPDATE notes SET id = 3;",
			"Lock", "UPDATE notes SET id = 4;", "waiting for a row of the table «notes» in db",
		},
		{"create index", longWrite, "migrate", "CREATE INDEX CONCURRENTLY ON notes (id);", "Lock", "ANALYZE notes;", spared},
		{
			"index waits for writers", "BEGIN; DELETE FROM notes;", "migrate",
			"CREATE INDEX CONCURRENTLY ON notes (id);", "Lock", "ANALYZE notes;", "1 session is waiting behind it",
		},
		{
			"truncated", longWrite, "migrate",
			"CREATE /*" + strings.Repeat("é", 900) + "*/ INDEX CONCURRENTLY ON notes (id);", "Lock", "ANALYZE notes;", spared,
		},
		{"reindex", longWrite, "migrate", "reindex (concurrently) table notes;", "Lock", "ANALYZE notes;", spared},
		{"drop index", longWrite, "migrate", "DROP INDEX CONCURRENTLY old;", "Lock", "ANALYZE notes;", spared},
		{"detach", longWrite, "migrate", "ALTER TABLE parts DETACH PARTITION part CONCURRENTLY;", "Lock", "ANALYZE parts;", spared},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			r := trustingRig(t)
			if c.blocker != "" {
				r.open("web", c.blocker, "Client")
			}
			statement := r.open(c.client, c.statement, c.waits)
			if c.queued != "" {
				r.open("web", c.queued, "Lock")
			}
			r.watch()
			dbtest.Until(t, "a wait beyond the limit", func() error {
				if out := r.printed(statement); strings.Contains(out, "ERROR") {
					t.Fatalf("invariant: the statement must not be canceled: %s", out)
				}
				waits, _ := r.guard.Waits("db-1")
				if strings.Contains(fmt.Sprint(waits), "private") {
					t.Fatalf("invariant: %+v has a value", waits)
				}
				return wait.Expect(len(waits) == 1 && waits[0].Seconds > limit.Seconds()+1 && strings.Contains(waits[0].Summary, c.summary),
					"got %+v", waits)
			})
			r.event(state.EventJobWaiting, " in db")
		})
	}
}

func TestCancelChecksTheWaitAgain(t *testing.T) {
	testenv.CI(t)
	r := trustingRig(t, "max_prepared_transactions=1")
	server, err := locks.Opener(r)(t.Context(), state.Instance{}, r.cluster.Spec.Services["db"])
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	head := func(statement string) (found locks.Session) {
		dbtest.Until(t, statement, func() error {
			all, err := server.Sessions(t.Context())
			if at := slices.IndexFunc(all, func(s locks.Session) bool { return s.Statement == statement }); at >= 0 {
				found = all[at]
				return nil
			}
			return errors.Join(fmt.Errorf("got %+v", all), err)
		})
		return found
	}
	cancels := func(when string, s locks.Session, want bool) {
		t.Helper()
		if got, err := server.Cancel(t.Context(), s); got != want || err != nil {
			t.Fatalf("%s: canceled = %t, %v", when, got, err)
		}
	}
	blocker := r.open("web", longRead, "Client")
	r.sql("BEGIN; SELECT FROM parts; PREPARE TRANSACTION 'p';")
	job := r.open("migrate", "BEGIN; "+alter, "Lock")
	first := head(alter)
	cancels("without a queue", first, false)
	r.open("web", read, "Lock")
	r.send(blocker, "COMMIT;")
	r.prints(job, "ALTER TABLE")
	cancels("after the lock was granted", first, false)
	r.send(job, "LOCK parts;")
	second := head("LOCK parts;")
	cancels("during a later wait of the same PID", first, false)
	r.watch()
	r.event(state.EventJobWaiting, "blocked by a prepared transaction")
	r.event(state.EventStatementCanceled, "blocked by a prepared transaction")
	cancels("after the cancellation", second, false)
}

func TestJobsOwnSessionIsNoQueue(t *testing.T) {
	testenv.CI(t)
	r := trustingRig(t)
	r.open("web", longRead, "Client")
	job := r.open("migrate", alter, "Lock")
	r.watch()
	outlasts := func(seconds float64) (waited float64) {
		dbtest.Until(t, "a long wait", func() error {
			if out := r.printed(job); strings.Contains(out, "ERROR") {
				t.Fatalf("invariant: the statement must not be canceled: %s", out)
			}
			waits, _ := r.guard.Waits("db-1")
			if len(waits) == 1 {
				waited = waits[0].Seconds
			}
			return wait.Expect(waited > seconds, "got %+v", waits)
		})
		return waited
	}
	waited := outlasts(limit.Seconds())
	r.open("migrate", read, "Lock")
	outlasts(waited + 2)
	r.open("web", read, "Lock")
	r.prints(job, "canceling statement due to user request")
}

func TestGuardLetsAJobCopyAndDropItsDatabase(t *testing.T) {
	testenv.CI(t)
	r := trustingRig(t)
	r.watch()
	for _, statement := range []string{"CREATE DATABASE copy TEMPLATE postgres;", "DROP DATABASE postgres;"} {
		dbtest.Until(t, "the guard's connection", func() error {
			polls := r.sql("SELECT count(*) FROM pg_stat_activity WHERE datname = 'postgres' AND query LIKE '%pg_locks%'")
			return wait.Expect(strings.TrimSpace(polls) == "1", "got %q", polls)
		})
		r.sql(statement)
	}
}
