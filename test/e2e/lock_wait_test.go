package e2e_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// lockedDjango is the Django example without its proxy and its worker.
const lockedDjango = `services:
  pages:
    image: %[1]s
    environment: &environment {DB_PASSWORD: for-the-application}
    depends_on: {schema: {condition: service_completed_successfully}}
    x-ingress: {hosts: [django.example.com], port: 8000, health: {path: /health}}
    x-deploy: {ready_within: 3m}
  schema:
    image: %[1]s
    command: [python3, -m, django, migrate]
    environment: *environment
    depends_on: {notesdb: {condition: service_healthy}}
    x-deploy: {%[3]s}
  notesdb:
    image: %[2]s
    environment: {POSTGRES_DB: notes, POSTGRES_USER: notes, POSTGRES_PASSWORD: for-the-application}
    networks: {default: {aliases: [db]}}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, notes], interval: 1s, start_period: 2m}
    x-database: {engine: postgres}
`

// TestMigrationBehindALongTransaction logs how long requests wait with lock_wait, and then
// checks what the commands show without it.
func TestMigrationBehindALongTransaction(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, _ := build(t)
	django := exampleStacks[slices.IndexFunc(exampleStacks, func(e exampleStack) bool { return e.name == "django" })]
	postgres, next := dbtest.PostgresImage(t), versionImage(t, django, django.good...)
	s := runs(t, binary, fmt.Sprintf(lockedDjango, versionImage(t, django), postgres, ""))
	s.event(state.EventReleaseHealthy, "revision 1")
	db := s.soleInstance("notesdb", state.Ready)
	sql := func(text string) string { return s.onContainer("exec", db, "psql", "-qAtU", "notes", "-c", text) }
	sql("INSERT INTO notes_note (text) SELECT 'note ' || n FROM generate_series(1, 1000000) n")
	s.onContainer("exec -d -e PGAPPNAME=report", db, "psql", "-U", "notes", "-c", "SELECT pg_sleep(3600), 'private' FROM notes_note LIMIT 1")
	shows := func(command string, texts ...string) {
		t.Helper()
		var out string
		s.eventually("wait for "+command, func() string {
			out, _ = s.command("", command)
			if strings.Contains(out, "private") {
				t.Fatalf("invariant: %s shows a value:\n%s", command, out)
			}
			if slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) }) {
				time.Sleep(time.Second) // Each poll starts a process.
				return out
			}
			return ""
		})
		t.Logf("%s:\n%s", command, out)
	}
	shows("databases", "SELECT pg_sleep(?), ? FROM notes_note LIMIT ?")

	const blocker = "a lock on the table «notes_note» in notesdb, blocked by a client in the database's container (report, PID "
	stop := readNotes(s, django)
	out, code := s.command(fmt.Sprintf(lockedDjango, next, postgres, "lock_wait: 2s"), "deploy", "-f", "-")
	times := stop()
	t.Logf("with lock_wait: 2s, the slowest of %d requests took %s and the median %s:\n%s",
		len(times), times[len(times)-1], times[len(times)/2], out)
	_, verdict, _ := strings.Cut(out, "schema-1 on ")
	if code != 1 || !strings.Contains(verdict, "a statement was canceled after waiting 2s (x-deploy.lock_wait)") ||
		!strings.Contains(verdict, "(report, PID ") {
		t.Fatalf("deploy exited with %d, and must name the cancellation and the blocker", code)
	}

	stop = readNotes(s, django)
	deployed := make(chan string, 1)
	go func() {
		out, _ := s.command(fmt.Sprintf(lockedDjango, next, postgres, ""), "deploy", "-f", "-")
		deployed <- out
	}()
	s.event(state.EventProblemRaised, "schema is waiting for "+blocker)
	shows("status", "schema is waiting for "+blocker, "pg_terminate_backend")
	shows("databases", "schema is waiting for "+blocker, `ALTER TABLE "notes_note" ADD COLUMN "title"`)
	if ended := sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'report'"); ended != "t" {
		t.Errorf("invariant: the blocker must keep running, but ending it returned %q", ended)
	}
	stop()
	if out := <-deployed; !strings.Contains(out, "schema is waiting for "+blocker) || !strings.Contains(out, "is healthy") {
		t.Errorf("deploy printed:\n%s", out)
	}
}

// readNotes runs four clients until stop is called, which returns the sorted durations of their requests.
func readNotes(s *site, e exampleStack) (stop func() []time.Duration) {
	var clients sync.WaitGroup
	var mu sync.Mutex
	var times []time.Duration
	done := make(chan struct{})
	for range 4 {
		clients.Go(func() {
			for {
				began := time.Now()
				if resp, body, err := e.request(s.ctx, s.Public, "/", ""); err != nil || resp.StatusCode != http.StatusOK {
					s.t.Errorf("invariant: a request failed: %v %s", err, body)
					return
				}
				mu.Lock()
				times = append(times, time.Since(began))
				mu.Unlock()
				select {
				case <-done:
					return
				case <-time.After(50 * time.Millisecond):
				}
			}
		})
	}
	end := sync.OnceFunc(func() { close(done); clients.Wait() })
	s.t.Cleanup(end)
	return func() []time.Duration {
		if end(); len(times) == 0 {
			s.t.Fatal("no request succeeded")
		}
		return slices.Sorted(slices.Values(times))
	}
}
