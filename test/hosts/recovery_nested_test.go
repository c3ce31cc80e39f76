//go:build hosts

package hosts_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// nestedSite has two databases inside the directory that app backs up: db with a continuous
// backup, and dumped with dumps. Its argument is the image.
const nestedSite = `x-supervisor:
  backup:
    s3: {endpoint: "http://127.0.0.1:9000", credentials_file: /etc/s3-keys}
services:
  app:
    image: %[1]s
    command: [tail, -f, /dev/null]
    stop_signal: SIGKILL
    tmpfs: [/var/lib/postgresql/data]
    volumes: ["/srv/data:/files"]
    x-database: false
    x-backup: {engine: files, max_pause: 5m, to: ["s3://bucket"], verify: never}
  db:
    image: %[1]s
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["/srv/data/db:/var/lib/postgresql/data"]
    x-backup: {to: ["s3://bucket"], continuous: true, verify: never}
  dumped:
    image: %[1]s
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["/srv/data/dumped:/var/lib/postgresql/data"]
    x-backup: {to: ["s3://bucket"], verify: never}
`

// TestDatabasesInsideFilesRecovery checks that each database comes back from its own backup, and
// not from the older copy in a backup of files.
func TestDatabasesInsideFilesRecovery(t *testing.T) {
	testenv.Release(t)
	s := bootWith(t, 3, false)
	first, second := s.Hosts[0], s.Hosts[1]
	s.startPostgres(nestedSite)
	s.awaitArchive(first, func(b api.ContinuousBackup) bool { return b.OffHost && b.Streaming })
	s.exec(first, "sh", "-ec", "echo photo >/srv/data/photo; supervisord backup now app")
	s.exec(first, "docker", "exec", "dumped-1", "psql", "-U", "postgres", "-c", "CREATE TABLE t AS SELECT generate_series(1, 6)")
	s.exec(first, "supervisord", "backup", "now", "dumped")
	_, confirmed := s.killUnderWrites(first)

	s.awaitOutput(second, "supervisord data recover --from h1", "supervisord", "status")
	out := s.exec(second, "supervisord", "data", "recover", "--from", "h1", "--yes")
	s.Log(out)
	for _, h := range s.Hosts[1:] {
		if strings.Count(out, "is ready on "+h.Name) != 3 {
			continue
		}
		got := s.exec(h, "sh", "-ec", fmt.Sprintf(`cat /srv/data/photo
docker exec "$(docker ps -qf label=io.supervisord.service=dumped)" psql -U postgres -Atc 'SELECT count(*) FROM t'
docker exec "$(docker ps -qf label=io.supervisord.service=db)" psql -U postgres -Atc 'SELECT count(*) >= %d FROM sales'`, confirmed))
		if want := "photo\n6\nt\n"; got != want {
			t.Errorf("after the recovery: %q, want %q", got, want)
		}
		return
	}
	t.Errorf("the services are not together:\n%s", out)
}
