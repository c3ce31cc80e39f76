//go:build hosts

package hosts_test

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

const smallDisk = 1536 << 20

const largeDatabase = `x-supervisor:
  backup:
    s3: {endpoint: "http://127.0.0.1:9000", credentials_file: /etc/s3-keys}
volumes: {db: {}}
services:
  db:
    image: %s
    command: [postgres, -c, max_wal_size=32MB, -c, min_wal_size=32MB]
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["db:/var/lib/postgresql/data"]
    x-backup: {to: ["s3://bucket"], before_deploy: false}
`

// ballastTable has a constraint that limits a load to 23 MiB/s. An empty host has only 300 MiB to spare for the
// complete table, so a load at 70 MiB/s would be stopped before its end.
const ballastTable = `CREATE TABLE ballast (n serial, text text,
	CONSTRAINT slow CHECK (CASE n % 1000 WHEN 0 THEN pg_sleep(0.05) IS NOT NULL ELSE true END))`

// watchDisk records the least free space of Docker's disk, and writes rows while the host has the primary.
const watchDisk = `systemd-run -u watch-disk sh -c 'while sleep 0.05; do stat -f -c %a /var/lib/docker; done >/tmp/free'
systemd-run -u write sh -c 'while sleep 0.2; do echo "INSERT INTO sales DEFAULT VALUES \watch 0.1" |
docker exec -i $(docker ps -q -f label=io.supervisord.service=db) psql -U postgres -v ON_ERROR_STOP=1; done >/tmp/writes 2>&1'`

// TestSmallDisks fills 60% of a disk with a database, and then triggers each large write under continuous commits.
func TestSmallDisks(t *testing.T) {
	testenv.Release(t)
	fleet, err := hosts.StartWithDisks(t.Context(), 3, *suite, smallDisk)
	if err != nil {
		t.Fatal(err)
	}
	p := &pairScene{scene: sceneOf(t, fleet)}
	p.startPostgres(largeDatabase)
	first, others := p.Hosts[0], p.Hosts[1:]
	p.awaitSQL(first, "SELECT 1", "1")
	p.sql(first, "CREATE TABLE sales (id serial); "+ballastTable)
	// A page has room for seven rows. Small transactions let the server recycle its WAL.
	for range 20 {
		const rows = smallDisk / 8192 * 7 * 55 / 100 / 20
		p.sql(first, fmt.Sprintf("INSERT INTO ballast (text) SELECT repeat('x', 1000) FROM generate_series(1, %d); CHECKPOINT", rows))
	}
	p.Log(p.exec(first, "df", "-h", "/var/lib/docker"))
	for _, h := range p.Hosts {
		p.exec(h, "sh", "-ec", watchDisk)
	}

	p.exec(first, "supervisord", "backup", "now", "db")
	p.awaitOutput(first, "passed", "supervisord", "events")
	// The loads that do not fit must be stopped at full speed.
	p.sql(first, "ALTER TABLE ballast DROP CONSTRAINT slow")
	backup := regexp.MustCompile(`db-\d{8}-\d{6}-\d+`).FindString(p.exec(first, "supervisord", "backup", "now", "db"))
	for _, h := range others {
		p.leaveFree(h, 600<<20)
	}
	p.lacksSpace(first, "backup", "verify", backup)
	p.lacksSpace(first, "backup", "restore", backup, "--yes")
	p.lacksSpace(first, "data", "move", "db", "--to", "h2")
	site := dbtest.ForPostgresImage(fmt.Sprintf(largeDatabase, dbtest.PostgresImage(t)))
	p.exec(first, "sh", "-c", "head -c 100M /dev/zero >/tmp/zeros && tar -C /tmp -c zeros | docker import - 127.0.0.1:1/zeros:1")
	p.leaveFree(others[0], 200<<20)
	p.must(first.Write(t.Context(), "/tmp/zeros.yml", site+`  zeros: {image: "127.0.0.1:1/zeros:1", command: [none], deploy: {mode: global}}`))
	p.lacksSpace(first, "deploy", "-f", "/tmp/zeros.yml")
	p.exec(first, "docker", "rmi", "-f", "127.0.0.1:1/zeros:1")
	if writes := p.exec(first, "cat", "/tmp/writes"); strings.Trim(writes, "INSERT 01\n") != "" || writes == "" {
		t.Errorf("commits have failed: %.2000s", strings.ReplaceAll(writes, "INSERT 0 1\n", ""))
	}

	p.deployText(first, site+"    x-database: {standby: true}\n")
	p.await(first, "the standby lacks space", func(s api.Standby) bool { return strings.Contains(s.Error, "no space left") })
	p.awaitOutput(first, "needs a second copy", "sh", "-c", "supervisord status || :")
	for _, h := range others {
		p.exec(h, "rm", "/var/lib/docker/ballast")
	}
	p.drainPrimaries()
	p.checkDisks()
}

// leaveFree fills a host's disk until the given number of bytes is free.
func (p *pairScene) leaveFree(h *hosts.Host, free int) {
	p.Helper()
	p.exec(h, "sh", "-ec", `cd /var/lib/docker; rm -f ballast; fallocate -l $(($(stat -f -c '%a * %S' .) - $1)) ballast`, "sh", strconv.Itoa(free))
}

// lacksSpace runs a command that must fail for lack of disk space.
func (p *pairScene) lacksSpace(h *hosts.Host, args ...string) {
	p.Helper()
	out, err := h.Exec(p.Context(), append([]string{"sh", "-c", `supervisord "$@" 2>&1`, "sh"}, args...)...)
	if err == nil || !strings.Contains(out, "are left to running services") {
		p.Errorf("%v was not stopped at the reserve: %s", args, out)
	}
}

// drainPrimaries drains the primary's host twice, so that each host has had a standby.
func (p *pairScene) drainPrimaries() {
	first := p.Hosts[0]
	synchronous := func(s api.Standby) bool { return s.State == "synchronous" }
	s := p.await(first, "a standby", synchronous)
	for range 2 {
		p.exec(first, "supervisord", "hosts", "drain", s.Primary, "--wait")
		p.exec(first, "supervisord", "hosts", "resume", s.Primary)
		s = p.await(first, "a standby", synchronous)
	}
	volumes := p.exec(first, "supervisord", "volumes")
	if p.Log(volumes); !regexp.MustCompile(`(?m) ` + s.Host + ` .* standby$`).MatchString(volumes) {
		p.Errorf("the volume on %s is not listed as the standby", s.Host)
	}
}

// checkDisks checks that no disk has come close to being full, and that no copy is left.
func (p *pairScene) checkDisks() {
	for _, h := range p.Hosts {
		blocks, err := strconv.Atoi(strings.TrimSpace(p.exec(h, "sh", "-c", "sort -n /tmp/free | head -n 1")))
		if p.Logf("RESULT %s had at least %d MiB free", h.Name, blocks*4096>>20); err != nil || blocks*4096 < smallDisk/100 {
			p.Errorf("the disk of %s was full: %v", h.Name, err)
		}
		if writes := p.exec(h, "cat", "/tmp/writes"); strings.Contains(writes, "No space left") {
			p.Errorf("a commit on %s has failed for lack of space", h.Name)
		}
		if volumes := p.exec(h, "docker", "volume", "ls", "-q"); strings.Contains(volumes, "_before_") {
			p.Errorf("%s has kept a copy: %s", h.Name, volumes)
		}
	}
}
