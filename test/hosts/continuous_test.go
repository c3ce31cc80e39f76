//go:build hosts

package hosts_test

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// continuousSite has a database that is backed up continuously. Its argument is the image.
const continuousSite = `x-supervisor:
  backup:
    s3: {endpoint: "http://127.0.0.1:9000", credentials_file: /etc/s3-keys}
volumes: {db: {}}
services:
  db:
    image: %s
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["db:/var/lib/postgresql/data"]
    x-backup: {to: ["s3://bucket"], continuous: true, verify: never}
`

// TestContinuousBackup grows a single host with a database into a cluster, kills that host
// under writes, and recovers on the host that has neither the data nor the receiver.
func TestContinuousBackup(t *testing.T) {
	testenv.Full(t)
	s := bootWith(t, 3, false)
	first, third := s.Hosts[0], s.Hosts[2]
	s.startPostgres(continuousSite)
	s.awaitArchive(first, func(b api.ContinuousBackup) bool { return b.Receiver == "h2" && b.OffHost && b.Streaming })

	rows, newest := s.killUnderWrites(first)
	killed := time.Now()
	s.awaitOutput(third, "supervisord data recover", "supervisord", "status")
	out, err := third.Feed(s.Context(), strings.NewReader("yes\n"), "sh", "-c", "supervisord data recover db --on h3 2>&1")
	if s.Log(out); err != nil || !strings.Contains(out, "from its continuous backup") {
		s.Fatalf("the recovery failed, or did not use the continuous backup: %v", err)
	}
	var count, last int64
	out = s.exec(third, "docker", "exec", "db-1", "psql", "-U", "postgres", "-qtAF", " ", "-c", "SELECT count(*), coalesce(max(n), 0) FROM sales")
	// The rows up to the one that the receiver had confirmed must be there, without a hole.
	if _, err := fmt.Sscan(out, &count, &last); err != nil || count != last || count < newest {
		s.Errorf("the table has the count and maximum %q, want at least %d: %v", out, newest, err)
	}
	s.Logf("%d of %d acknowledged rows were lost; the writer committed a row every 20 ms", max(rows-count, 0), rows)
	s.awaitArchive(third, func(b api.ContinuousBackup) bool {
		return b.LastBaseBackup.After(killed) && b.OffHost && b.Streaming
	})
}

// startPostgres runs a compose file with a service db on the first host, and then adds the other
// hosts. The argument of site is the PostgreSQL image.
func (s *scene) startPostgres(site string) {
	first, image, archive := s.Hosts[0], dbtest.PostgresImage(s.T), filepath.Join(s.dir, "postgres.tar")
	s.command("docker", "save", "-o", archive, image)
	s.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Load(ctx, archive) })
	s.installDaemon()
	s.serveBucket()
	for _, h := range s.Hosts {
		s.exec(h, "sh", "-ec", s3Keys)
	}
	s.must(first.Write(s.Context(), "/etc/supervisord/docker-compose.prod.yml", dbtest.ForPostgresImage(fmt.Sprintf(site, image))))
	s.exec(first, "systemctl", "start", "supervisord")
	s.awaitOutput(first, "db-1", "docker", "ps")
	join := s.exec(first, "supervisord", "init", "--token-hosts", "2")
	for _, h := range s.Hosts[1:] {
		s.exec(h, strings.Fields(join)...)
	}
	s.eventually("three voters", recoveryWait, s.voters(3))
}

func (s *scene) awaitArchive(h *hosts.Host, ok func(api.ContinuousBackup) bool) {
	s.Helper()
	s.eventually("the continuous backup", 2*recoveryWait, func() string {
		var all api.Databases
		out, err := h.Exec(s.Context(), "supervisord", "databases", "--json")
		if err == nil {
			err = json.Unmarshal([]byte(out), &all)
		}
		if err == nil && len(all.Continuous) == 1 && ok(all.Continuous[0]) {
			return ""
		}
		time.Sleep(time.Second)
		return fmt.Sprintf("%+v, %v", all.Continuous, err)
	})
}

// killUnderWrites kills a host while its database commits numbered rows. It returns the last
// row that was acknowledged, and a row that the receiver had confirmed just before the kill.
func (s *scene) killUnderWrites(h *hosts.Host) (acknowledged, confirmed int64) {
	psql := []string{"docker", "exec", "-i", "db-1", "psql", "-U", "postgres", "-qtA"}
	s.exec(h, append(psql, "-c", "CREATE TABLE sales (n serial PRIMARY KEY)")...)
	var writer sync.WaitGroup
	var printed string
	writer.Go(func() {
		// The writer fails when its host is killed.
		printed, _ = h.Feed(s.Context(), strings.NewReader("INSERT INTO sales DEFAULT VALUES RETURNING n \\watch 0.02\n"), psql...)
	})
	s.Cleanup(writer.Wait)
	var position string
	s.eventually("rows are written", recoveryWait, func() string {
		out := s.exec(h, append(psql, "-F", " ", "-c", "SELECT count(*), pg_current_wal_flush_lsn() FROM sales")...)
		if _, err := fmt.Sscan(out, &confirmed, &position); err != nil || confirmed < 200 {
			return "fewer than 200: " + out
		}
		return ""
	})
	s.awaitOutput(h, "t", append(psql, "-c", "SELECT bool_and(flush_lsn >= '"+position+"' AND sync_state = 'async') FROM pg_stat_replication")...)
	s.must(h.Kill(s.Context()))
	writer.Wait()
	for word := range strings.FieldsSeq(printed) {
		if n, err := strconv.ParseInt(word, 10, 64); err == nil {
			acknowledged = max(acknowledged, n)
		}
	}
	return acknowledged, confirmed
}
