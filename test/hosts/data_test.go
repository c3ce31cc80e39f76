//go:build hosts

package hosts_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// books has a database that may run on any host, and a client on the third
// host.
const books = `services:
  books:
    image: IMAGE
    command: [postgres, -c, fsync=off]
    environment: {POSTGRES_PASSWORD: secret, POSTGRES_DB: shop}
    volumes: ["books:/data"]
    networks: [data]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 1s}
    deploy: {placement: {constraints: [node.hostname != h3]}}
    x-backup: {engine: postgres, verify: never, to: [/var/backups/supervisord]}
  clerk:
    image: IMAGE
    command: [tail, -f, /dev/null]
    stop_grace_period: 1s
    environment: {PGPASSWORD: secret, PGUSER: postgres, PGHOST: books, PGCONNECT_TIMEOUT: "5"}
    networks: [data]
    deploy: {placement: {constraints: [node.hostname == h3]}}
networks: {data: {internal: true}}
volumes: {books: {}}
`

// relocate moves a database between hosts during writes, and recovers it from a
// backup after its host is lost.
func relocate(s *scene) {
	first, second, third := s.Hosts[0], s.Hosts[1], s.Hosts[2]
	databases := dbtest.Image(s.T)
	archive := filepath.Join(s.dir, "databases.tar")
	s.command("docker", "save", "-o", archive, databases)
	for _, h := range s.Hosts {
		s.must(h.Load(s.Context(), archive))
	}
	// Data moves only once the release is complete, which deploy waits for.
	s.deploy(first, strings.ReplaceAll(books, "IMAGE", databases))
	query := func(text string) (string, error) {
		out, err := third.Exec(s.Context(), "docker", "exec", "clerk-1", "psql", "-qtAc", text)
		return strings.TrimSpace(out), err
	}
	answers := func() string {
		if _, err := query("SELECT 1"); err != nil {
			return err.Error()
		}
		return ""
	}
	s.eventually("the database answers", 2*time.Minute, answers)
	home := func() string {
		st, err := third.Status(s.Context())
		s.must(err)
		for _, h := range st.Hosts {
			if slices.Contains(h.Data, "books") {
				return h.Name
			}
		}
		return ""
	}
	if home() != "h1" {
		s.exec(third, "supervisord", "data", "move", "books", "--to", "h1")
		s.eventually("the database answers", 3*time.Minute, answers)
	}
	if _, err := query("CREATE TABLE sales AS SELECT n, repeat('x', 200) AS what FROM generate_series(1, 50000) n"); err != nil {
		s.Fatal(err)
	}

	// Every acknowledged row must survive the move.
	stop, written := make(chan struct{}), make(chan []int)
	var away time.Duration
	go func() {
		var rows []int
		last := time.Now()
		for n := 100_000; ; n++ {
			select {
			case <-stop:
				written <- rows
				return
			default:
				if _, err := query(fmt.Sprintf("INSERT INTO sales VALUES (%d, 'load')", n)); err == nil {
					rows = append(rows, n)
					away, last = max(away, time.Since(last)), time.Now()
				}
			}
		}
	}()
	time.Sleep(2 * time.Second)
	said := s.exec(first, "supervisord", "data", "move", "books", "--to", "h2")
	s.eventually("the database answers", 3*time.Minute, answers)
	time.Sleep(2 * time.Second)
	close(stop)
	rows := <-written
	count := func() int {
		out, err := query("SELECT count(*) FROM sales")
		s.must(err)
		n, err := strconv.Atoi(out)
		s.must(err)
		return n
	}
	missing, err := query(fmt.Sprintf("SELECT count(*) FROM unnest(ARRAY%s) n WHERE n NOT IN (SELECT n FROM sales)", strings.ReplaceAll(fmt.Sprint(rows), " ", ",")))
	s.must(err)
	if all := count(); missing != "0" || all < 50000+len(rows) || home() != "h2" {
		s.Errorf("invariant: %s of %d rows are missing, there are %d; the data is on %s", missing, len(rows), all, home())
	}
	s.Logf("%s: a client that wrote one row after the other waited %s, and 0 of %d acknowledged rows were lost", strings.TrimSpace(said), away.Round(100*time.Millisecond), len(rows))
	s.happened(third, state.EventDataMoved)

	// The backup is in a directory on the host that took it, so the data must
	// return there.
	if out, err := first.Exec(s.Context(), "sh", "-c", "supervisord data move books --to h1 2>&1"); err == nil || !strings.Contains(out, "has data in volume") {
		s.Errorf("it has overwritten the former copy: %s", out)
	}
	s.eventually("it still answers", 3*time.Minute, answers)
	s.exec(first, "sh", "-ec", "docker volume rm $(docker volume ls -q | grep books)")
	s.exec(first, "supervisord", "data", "move", "books", "--to", "h1")
	s.eventually("the database answers", 3*time.Minute, answers)
	s.exec(first, "supervisord", "backup", "now", "books")
	list := s.exec(first, "sh", "-c", "supervisord backup list --json | grep -o 'books-[0-9-]*' | head -n 1")
	s.exec(first, "supervisord", "backup", "verify", strings.TrimSpace(list))
	before := count()
	s.exec(second, "sh", "-ec", "docker volume rm $(docker volume ls -q | grep books)")
	s.exec(first, "supervisord", "data", "move", "books", "--to", "h2")
	s.eventually("the database answers", 3*time.Minute, answers)
	s.exec(first, "sh", "-ec", "docker volume rm $(docker volume ls -q | grep books)")
	if _, err := query("INSERT INTO sales VALUES (0, 'after the backup')"); err != nil {
		s.Error(err)
	}

	s.must(second.Kill(s.Context()))
	begin := time.Now()
	s.eventually("the host is lost", 3*time.Minute, func() string {
		st, err := first.Status(s.Context())
		if err != nil {
			return err.Error()
		}
		for _, h := range st.Hosts {
			if h.Name == second.Name && h.State == api.HostLost {
				return ""
			}
		}
		return "it is not"
	})
	s.exec(first, "supervisord", "data", "recover", "books", "--on", "h1", "--yes")
	s.eventually("the database answers", 3*time.Minute, answers)
	took := time.Since(begin)
	if got := count(); got != before || home() != "h1" {
		s.Errorf("%d rows are on %s, the backup has %d", got, home(), before)
	}
	s.Logf("a recovered database of %d rows answered %s after its host was killed", before, took.Round(100*time.Millisecond))

	// The lost host's old instance must not start again.
	s.must(second.PowerOn(s.Context()))
	s.eventually("its instance is removed, and its data stays", 3*time.Minute, func() string {
		if out := s.exec(second, "docker", "ps", "-aq", "--filter", "name=books"); strings.TrimSpace(out) != "" {
			return "it is there"
		}
		return ""
	})
	if out := s.exec(second, "docker", "volume", "ls", "-q"); !strings.Contains(out, "books") {
		s.Errorf("its volumes are %s", out)
	}
	s.deploy(first, file, "--replace-project", "supervisord")
	s.eventually("all is well", 3*time.Minute, s.healthy(s.Hosts...))
}
