//go:build hosts

package hosts_test

import (
	"regexp"
	"strings"

	"github.com/supervisord/supervisord/test/internal/hosts"
)

// changeLimits changes the limits that a standby must match in each possible way.
func changeLimits(p *pairScene, primary, standby, third *hosts.Host) {
	image := regexp.MustCompile(`image: (.*)`).FindStringSubmatch(p.file)[1]
	sql := func(statement string) {
		p.Helper()
		_, err := p.query(third, "db", statement)
		p.must(err)
	}
	// follows waits until the standby has the given limits and replays.
	follows := func(want string) {
		p.Helper()
		p.awaitQuery(third, "db", "SELECT 1", "1")
		position, err := p.query(third, "db", "SELECT pg_current_wal_lsn()")
		p.must(err)
		p.awaitQuery(third, "db-ro", inRecovery+", pg_last_wal_replay_lsn() >= '"+position+
			"', current_setting('max_connections'), current_setting('max_prepared_transactions')", "t|t|"+want)
		p.settle()
	}
	const volume = "$(docker volume ls -q | grep _db$)"
	const identity = "stat -c %w /var/lib/docker/volumes/" + volume + "/_data/PG_VERSION"
	before := p.exec(standby, "sh", "-c", identity)

	sql("ALTER SYSTEM SET max_prepared_transactions = 7")
	p.exec(third, "supervisord", "restart", "db")
	follows("100|7")
	sql("ALTER SYSTEM RESET max_prepared_transactions")

	// The migration fails after the primary has started with the higher limit.
	failing := strings.Replace(p.file, "    x-database: {", "    command: [postgres, -c, max_connections=200]\n    x-database: {", 1) + `  migrate:
    image: ` + image + `
    x-database: false
    restart: "no"
    tmpfs: [/var/lib/postgresql/data]
    depends_on: [db]
    entrypoint: [sh, -c, "sleep 5; exit 1"]
  app:
    image: ` + image + `
    x-database: false
    tmpfs: [/var/lib/postgresql/data]
    depends_on: {migrate: {condition: service_completed_successfully}}
    entrypoint: [sleep, "3600"]
`
	p.must(third.Write(p.Context(), "/etc/supervisord/next.yml", failing))
	p.Log(p.exec(third, "sh", "-c", "! supervisord deploy -f /etc/supervisord/next.yml 2>&1"))
	p.awaitQuery(third, "db", "SHOW max_connections", "100")
	follows("100|0")

	// No daemon sees this start, so only the standby's control file has its limit.
	p.exec(third, "supervisord", "stop", "db")
	p.exec(primary, "sh", "-c", "docker run --rm --network none -v "+volume+":/var/lib/postgresql/data "+image+
		" postgres --single -c max_connections=300 postgres")
	p.exec(third, "supervisord", "start", "db")
	follows("100|0")

	p.Log(p.exec(third, "supervisord", "events"))
	if after := p.exec(standby, "sh", "-c", identity); after != before {
		p.Errorf("the standby was copied again: %s before, %s after", before, after)
	}
}
