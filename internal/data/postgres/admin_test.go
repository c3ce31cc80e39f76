package postgres_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

// local runs commands on this machine, with the environment of a database's container.
type local struct{ env []string }

func (l local) Run(ctx context.Context, _ string, c dump.Command) (int, error) {
	cmd := exec.CommandContext(ctx, c.Argv[0], c.Argv[1:]...)
	cmd.Env, cmd.Stdin, cmd.Stdout, cmd.Stderr = append(l.env[:len(l.env):len(l.env)], c.Env...), c.Stdin, c.Stdout, c.Stderr
	err := cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return exit.ExitCode(), nil
	}
	return 0, err
}

// start starts a server that trusts 127.0.0.1, as the official image does.
func start(t *testing.T, settings ...string) (db *dbtest.DB, containers local, port int) {
	t.Helper()
	hba := filepath.Join(os.TempDir(), fmt.Sprintf("hba-%d-%s", os.Getpid(), t.Name()))
	if err := os.WriteFile(hba, []byte("local all all trust\nhost all all 127.0.0.1/32 trust\nhost replication all 127.0.0.1/32 trust\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.Remove(hba) })
	db = dbtest.Postgres(t, append(settings, "hba_file="+hba)...)
	_, text, _ := net.SplitHostPort(db.Address)
	port, _ = strconv.Atoi(text)
	bin := filepath.Dir(dbtest.Program(t, "/usr/lib/postgresql/*/bin/psql"))
	return db, local{append([]string{"PATH=" + bin + ":" + os.Getenv("PATH")}, db.Env...)}, port
}

func TestPort(t *testing.T) {
	for want, s := range map[int]state.Service{
		5432: {},
		5433: {Database: &state.Database{Port: 5432}, Container: state.Container{Environment: []string{"A=1", "PGPORT=5433"}}},
		5434: {Database: &state.Database{Port: 5434}, Container: state.Container{Environment: []string{"PGPORT=5433"}}},
	} {
		if got := postgres.Port(s); got != want {
			t.Errorf("got port %d, want %d", got, want)
		}
	}
}

func TestBothLoginsReportTheServer(t *testing.T) {
	db, containers, port := start(t, "default_transaction_isolation=serializable", "max_prepared_transactions=3")
	lasting := postgres.Connect(t.Context(), containers, "db", port)
	defer lasting.Close()
	backups, err := postgres.ForBackups(containers, "db", state.Service{Container: state.Container{Environment: db.Env}})
	if err != nil {
		t.Fatal(err)
	}
	for name, s := range map[string]*postgres.Server{"lasting": lasting, "backups": backups.Server} {
		slot := postgres.Prefix + name
		if err := errors.Join(s.CreateSlot(t.Context(), slot), s.CreateSlot(t.Context(), slot)); err != nil {
			t.Fatal(err)
		}
		// A standby counts as synchronous only if the server's own synchronous_commit is on.
		status, err := s.Status(t.Context())
		if _, exists := status.Slots.Get(slot); err != nil || !exists || status.Commit != "on" || status.Timeline != 1 || status.Reserve {
			t.Errorf("%s: got %+v and %v", name, status, err)
		}
		control, err := postgres.ControlLimits(t.Context(), containers, "db", status.Directory)
		if err != nil || control != status.Limits || control.Prepared != 3 || control.Senders == 0 || control.Locks == 0 {
			t.Errorf("%s: the control file has %+v and the server %+v, %v", name, control, status.Limits, err)
		}
		// A standby rejects serializable transactions.
		if level, err := s.Query(t.Context(), time.Minute, "SHOW transaction_isolation;"); err != nil || level[:4] != "read" {
			t.Errorf("%s: the isolation level is %q, %v", name, level, err)
		}
		if free, mount, err := s.Disk(t.Context(), status.Directory); err != nil || free <= 0 || mount == "" {
			t.Errorf("%s: %d bytes are free on %q, %v", name, free, mount, err)
		}
		if err := s.DropSlot(t.Context(), slot); err != nil {
			t.Error(err)
		}
	}
	limit := postgres.Status{}.StandbyRetention(10 << 30)
	if err := lasting.LimitSlots(t.Context(), limit); err != nil {
		t.Fatal(err)
	}
	dbtest.Until(t, "the limit of slots", func() error {
		if status, err := lasting.Status(t.Context()); status.SlotLimit != limit || !postgres.IsStandbyRetention(limit) {
			return errors.Join(fmt.Errorf("it is %d, want %d", status.SlotLimit, limit), err)
		}
		return nil
	})
	next := func() string {
		return db.Must("", "psql", "-XAt", "-d", "shop", "-c", "SELECT txid_snapshot_xmax(txid_current_snapshot())")
	}
	before := next()
	if status, err := backups.Heartbeat(t.Context()); err != nil || len(status.Slots) > 0 || next() == before {
		t.Errorf("the heartbeat committed nothing, or a slot remains: %+v, %v", status, err)
	}
}

// Commits that wait for a dead standby use up all connections, including the superuser's.
func TestConnectsWhileNoConnectionIsFree(t *testing.T) {
	_, containers, port := start(t, "max_connections=4")
	dbtest.Until(t, "a connection beyond max_connections", func() error {
		s := postgres.Connect(t.Context(), containers, "db", port)
		t.Cleanup(s.Close)
		status, err := s.Status(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if !status.Reserve {
			return errors.New("it is an ordinary connection")
		}
		_, err = s.Query(t.Context(), time.Minute, "ALTER SYSTEM RESET synchronous_standby_names; SELECT pg_reload_conf(); CHECKPOINT;")
		return err
	})
}

func TestStandbyRetentionFitsTheDisk(t *testing.T) {
	for _, space := range []int64{400 << 20, 1 << 30, 10 << 30, 100 << 30} {
		limit := postgres.Status{MaxWAL: 16 << 30}.StandbyRetention(space)
		if limit > space*3/4 || limit < space/5 || !postgres.IsStandbyRetention(limit) {
			t.Errorf("with %d MiB of space, a slot may retain %d MiB", space>>20, limit>>20)
		}
	}
}
