package postgres_test

import (
	"fmt"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// TestPositionsAfterCrashAndSnapshot checks what package failover assumes about PostgreSQL.
func TestPositionsAfterCrashAndSnapshot(t *testing.T) {
	testenv.CI(t)
	primary, onPrimary, port := start(t, "wal_keep_size=1GB")
	standby, onStandby, standbyPort := start(t, "wal_retrieve_retry_interval=100ms",
		fmt.Sprintf("primary_conninfo=host=127.0.0.1 port=%d user=boss", port))
	await := func(on local, port int, what string, met func(postgres.Status) bool) (s postgres.Status) {
		t.Helper()
		dbtest.Until(t, what, func() (err error) {
			server := postgres.Connect(t.Context(), on, "db", port)
			defer server.Close()
			if s, err = server.Status(t.Context()); err == nil && !met(s) {
				err = fmt.Errorf("the status is %+v", s)
			}
			return err
		})
		return s
	}
	running := func(postgres.Status) bool { return true }
	connected := func(s postgres.Status) bool { return len(s.Senders) > 0 && s.Senders[0].Replayed > 0 }
	write := func(table string, rows int) uint64 {
		primary.Must("", "psql", "-d", "shop", "-c", fmt.Sprintf("CREATE TABLE %s AS SELECT generate_series(1, %d)", table, rows))
		return await(onPrimary, port, "the primary", running).Position
	}
	primary.End(syscall.SIGINT)
	standby.End(syscall.SIGINT)
	data := filepath.Join(primary.Dir, "data")
	primary.Run("sh", "-ec", `cp -a "$0" "$0.snapshot"; rm -r "$1"; cp -a "$0" "$1"; touch "$1/standby.signal"`,
		data, filepath.Join(standby.Dir, "data"))
	primary.Start()
	standby.Start()
	await(onPrimary, port, "the standby's connection", connected)
	written := write("orders", 620)
	await(onStandby, standbyPort, "the replay", func(s postgres.Status) bool { return s.Replayed >= written })

	crash := func() (reached uint64) {
		primary.End(syscall.SIGQUIT)
		return await(onStandby, standbyPort, "the end of the stream", func(s postgres.Status) bool {
			return !s.Receiving && s.Replayed >= s.Position
		}).Replayed
	}
	reached := crash()
	primary.Start()
	if s := await(onPrimary, port, "the recovery", running); s.Position < reached {
		t.Errorf("after a crash, the primary is at %d and its standby at %d", s.Position, reached)
	}

	reached = crash()
	primary.Run("sh", "-ec", `rm -r "$0"; mv "$0.snapshot" "$0"`, data)
	primary.Start()
	if s := await(onPrimary, port, "the diverged standby", connected); s.Position >= reached || s.Senders[0].Replayed != reached {
		t.Errorf("the standby has reached %d, and the snapshot has the status %+v", reached, s)
	}
	write("other_orders", 20000)
	if s := await(onStandby, standbyPort, "the other history", func(s postgres.Status) bool { return s.Position > reached }); s.Replayed != reached {
		t.Errorf("the standby has replayed another history from %d to %d", reached, s.Replayed)
	}
}
