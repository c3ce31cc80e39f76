//go:build hosts

package hosts_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// lockedJob runs on one host. Its schedule is leap day, so that only run-job starts it.
const lockedJob = `  alter-%[1]s:
    image: IMAGE
    x-database: false
    x-schedule: "0 0 29 2 *"
    x-deploy: {lock_wait: 2s}
    deploy: {placement: {constraints: [node.hostname == %[1]s]}}
    tmpfs: [/var/lib/postgresql/data]
    environment: {PGPASSWORD: secret, PGUSER: shop}
    entrypoint: [psql, -c, "ALTER TABLE sales ADD note text"]
    command: [-h, db]
`

// balancedDatabase has a stable address on each host.
const balancedDatabase = `  balanced:
    image: IMAGE
    environment: {POSTGRES_PASSWORD: secret, POSTGRES_USER: shop}
    volumes: ["plain:/var/lib/postgresql/data"]
    x-database: {engine: postgres}
    deploy: {endpoint_mode: vip}
`

// TestLockWaitOnEveryHost covers the paths to a database: the kernel's forwarding in a local proxy,
// a gateway, and a load balancer in front of the instance or of a local proxy.
func TestLockWaitOnEveryHost(t *testing.T) {
	testenv.Full(t)
	p := startPairWith(t, func(p *pairScene) string {
		file := pairFile + balancedDatabase
		for _, h := range p.Hosts {
			file += fmt.Sprintf(lockedJob, h.Name)
		}
		return file
	})
	first, last := p.Hosts[0], p.Hosts[2]
	background := func(h *hosts.Host, name, sql string) {
		const script = `docker exec -d $(docker ps -q -f label=io.supervisord.service=writer | head -n 1) sh -c 'echo "$1" | psql -h "$0"' "$@"`
		p.exec(h, "sh", "-c", script, "sh", name, sql)
	}
	p.awaitQuery(first, "balanced", "CREATE TABLE IF NOT EXISTS sales ()", "")
	for _, name := range []string{"db", "balanced"} {
		const sleepers = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
		background(last, name, "BEGIN; SELECT FROM sales LIMIT 1; SELECT pg_sleep(3600);")
		p.awaitQuery(first, name, sleepers, "1")
		background(first, name, `SELECT FROM sales LIMIT 1 \watch 0.2`)
		for _, h := range p.Hosts {
			out := p.exec(first, "sh", "-c", `supervisord run-job "$0" --timeout 2m -- -h "$1" 2>&1; echo "exit $?"`, "alter-"+h.Name, name)
			t.Logf("from %s to %s:\n%s", h.Name, name, out)
			_, verdict, _ := strings.Cut(out, "alter-"+h.Name+" failed: a statement was canceled after waiting 2s")
			if !strings.Contains(verdict, "blocked by writer-") || !strings.Contains(verdict, "exit 1") {
				t.Fatalf("the run on %s must fail with the cancellation and the blocker", h.Name)
			}
		}
		p.awaitQuery(first, name, sleepers, "1")
	}
}
