//go:build hosts

package hosts_test

import (
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// loadHeavily runs a bulk load, an index build, a query that holds up the replay, and an export
// whose reader pauses.
func loadHeavily(p *pairScene, primary, _, third *hosts.Host) {
	sql := func(statement string) {
		p.Helper()
		_, err := p.query(third, "db", statement)
		p.must(err)
	}
	start := time.Now()
	sql("CREATE TABLE held AS SELECT 1")
	sql("CREATE TABLE bulk AS SELECT n, repeat('x', 400) AS text FROM generate_series(1, 700000) n")
	sql("CREATE INDEX ON bulk (n, text)")
	p.resumed(start, primary, third)
	p.settle()

	start = time.Now()
	const export = `psql -qc 'COPY (SELECT * FROM bulk LIMIT 100000) TO STDOUT' | { sleep 25; wc -l; } &
		psql -h db-ro -qc 'SELECT pg_sleep(20) FROM held' >/dev/null &
		sleep 5; psql -qc 'TRUNCATE held'; wait`
	if out, err := p.inWriter(third, "sh", "-c", export); err != nil || out != "100000" {
		p.Errorf("the export has %q rows, %v", out, err)
	}
	p.resumed(start, primary, third)
	sql("DROP TABLE bulk, held")
	p.Log(p.exec(third, "sh", "-c", "supervisord events | grep -i standby"))
}

// flushFirewall removes the NAT rules that the primary's containers need to reach other hosts.
// Established connections continue.
func flushFirewall(p *pairScene, primary, standby, third *hosts.Host) {
	p.exec(primary, "sh", "-ec", "iptables-save -t nat >/tmp/nat; iptables -t nat -F POSTROUTING")
	p.awaitProblem(third, func(found problems.Problem) bool {
		return found.Key == problems.LinkDown && found.Subject == "host "+primary.Name && found.Service == "db-ro" &&
			strings.Contains(found.Summary, " on "+standby.Name+": ")
	})
	p.Log(p.exec(third, "supervisord", "status"))
	if out := p.exec(third, "sh", "-c", "! supervisord data switch db 2>&1"); !strings.Contains(out, "clients on "+primary.Name) {
		p.Errorf("the switch: %s", out)
	}
	p.exec(primary, "sh", "-c", "iptables-restore </tmp/nat")
	p.awaitQuery(primary, "db-ro", inRecovery, "t")
}
