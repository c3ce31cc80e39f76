//go:build hosts

package hosts_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// TestRestoreAcrossFailover switches a database, kills the new primary's host, and then restores
// a time after both from the base backup that was taken before them.
func TestRestoreAcrossFailover(t *testing.T) {
	testenv.CI(t)
	p := &pairScene{scene: bootWith(t, 3, false)}
	const standbyKey = "    x-database: {standby: true}\n"
	withoutBackup, _, _ := strings.Cut(continuousSite, "    x-backup:")
	p.startPostgres(withoutBackup + standbyKey)
	first := p.Hosts[0]
	synchronous := func(on *hosts.Host) func(api.Standby) bool {
		return func(s api.Standby) bool { return s.Primary == on.Name && s.State == "synchronous" }
	}
	second := p.host(p.await(first, "a standby", func(s api.Standby) bool { return s.Host != "" }).Host)
	// Now that the standby has a host, the receiver goes to the third and never has to move.
	p.deployText(first, dbtest.ForPostgresImage(fmt.Sprintf(continuousSite+standbyKey, dbtest.PostgresImage(t))))
	var base time.Time
	p.awaitArchive(first, func(b api.ContinuousBackup) bool { base = b.LastBaseBackup; return b.OffHost && b.Streaming })
	const chainSlots = "SELECT count(*) FROM pg_replication_slots WHERE slot_name ~ '_wal_'"

	p.await(first, "the standby is synchronous", synchronous(first))
	p.awaitSQL(second, chainSlots, "1")
	p.sql(first, "CREATE TABLE t AS SELECT 1 AS n")
	p.Log(p.exec(first, "supervisord", "data", "switch", "db"))
	p.sql(second, "INSERT INTO t VALUES (2)")

	p.await(first, "the old primary is the standby", synchronous(second))
	p.awaitSQL(first, chainSlots, "1")
	p.sql(second, "INSERT INTO t VALUES (3)")
	p.must(second.Kill(p.Context()))
	p.await(first, "the failover", func(s api.Standby) bool { return s.Primary == first.Name && s.State != "promoting" })
	p.sql(first, "INSERT INTO t VALUES (4)")
	at := time.Now().UTC()
	p.sql(first, "DROP TABLE t")

	p.awaitArchive(first, func(b api.ContinuousBackup) bool { return b.Streaming && b.LastBaseBackup.Equal(base) })
	p.Log(p.exec(first, "supervisord", "backup", "restore", "db", "--at", at.Format(time.RFC3339Nano), "--yes"))
	p.awaitSQL(first, "SELECT string_agg(n::text, ' ' ORDER BY n) FROM t", "1 2 3 4")
	// The first window starts with the only base backup that precedes the restore, and has no hole.
	p.awaitArchive(first, func(b api.ContinuousBackup) bool {
		return len(b.Windows) > 0 && b.Windows[0].From.Sub(base) <= time.Second && at.Sub(b.Windows[0].To) <= time.Second
	})
}

// psqlCommand returns the command that runs a statement in a host's database.
func psqlCommand(sql string) []string {
	const script = `exec docker exec $(docker ps -q -f label=io.supervisord.service=db) psql -U postgres -qAtc "$1"`
	return []string{"sh", "-c", script, "sh", sql}
}

func (p *pairScene) sql(h *hosts.Host, sql string) {
	p.Helper()
	p.exec(h, psqlCommand(sql)...)
}

func (p *pairScene) awaitSQL(h *hosts.Host, sql, want string) {
	p.Helper()
	p.poll(sql+" on "+h.Name, func() string {
		if out, err := h.Exec(p.Context(), psqlCommand(sql)...); err != nil || strings.TrimSpace(out) != want {
			return fmt.Sprintf("%q, %v", out, err)
		}
		return ""
	})
}
