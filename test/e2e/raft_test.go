package e2e_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/raftstore"
)

// Deploys fill a segment of the Raft log while the disk has no space for the next one.
func TestDaemonStartsAfterItsDiskWasFull(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	s.name = "filled"
	s.smallDisk()
	postgres := lastingDatabase(t)
	file := func() string {
		var noise strings.Builder
		for range 4000 {
			noise.WriteString(rand.Text())
		}
		return fmt.Sprintf("services:\n  filled: {image: %s, x-ingress: {hosts: [_], port: 4000}}\n"+
			"  unused: {image: %[1]s, deploy: {replicas: 0}, labels: {noise: %s}}\n", image, &noise) + postgres
	}
	if err := errors.Join(s.WriteCompose(file()), s.Start(s.ctx)); err != nil {
		t.Fatal(err)
	}
	serving, keepsRows := s.soleInstance("filled", state.Ready), s.writeRow()

	ballast := filepath.Join(s.Dir, "state", "ballast")
	var disk syscall.Statfs_t
	if err := syscall.Statfs(filepath.Dir(ballast), &disk); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(ballast, make([]byte, int64(disk.Bfree)*disk.Bsize-2<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	accepted := uint64(1)
	for !strings.Contains(s.log.String(), "the Raft log cannot be written") {
		if out, code := s.command(file(), "deploy", "--detach", "-f", "-"); code == 0 {
			accepted++
		} else {
			t.Logf("after revision %d, the deploy exits with %d: %s", accepted, code, out)
		}
	}
	// The daemon exits on its own, or has already done so.
	t.Logf("kill: %v", s.Kill())

	if err := errors.Join(os.Remove(ballast), s.Start(s.ctx)); err != nil {
		t.Fatal(err)
	}
	if status, err := s.Client.Status(s.ctx); err != nil || status.Spec.Revision < accepted {
		t.Errorf("invariant: revision %d is active (%v), and %d was acknowledged", status.Spec.Revision, err, accepted)
	}
	s.deploys(file(), 0, "is healthy")
	if now := s.soleInstance("filled", state.Ready); now.Container != serving.Container {
		t.Errorf("%s has replaced %s", now.ID, serving.ID)
	}
	keepsRows()
}

// lastingDatabase returns the definition of a database, which ends a compose file.
func lastingDatabase(t *testing.T) string {
	return dbtest.ForPostgresImage(fmt.Sprintf(`  db:
    image: %s
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["db:/var/lib/postgresql/data"]
volumes: {db: {}}
`, dbtest.PostgresImage(t)))
}

// writeRow writes to the database. The returned function checks that the same server still has the row.
func (s *site) writeRow() (check func()) {
	db := s.soleInstance("db", state.Ready)
	s.psqlOn(db, "CREATE TABLE kept AS SELECT 7 AS n")
	return func() {
		now := s.soleInstance("db", state.Ready)
		if rows := strings.TrimSpace(s.psqlOn(now, "SELECT n FROM kept")); now.Container != db.Container || rows != "7" {
			s.t.Errorf("%s has the rows %q, and %s had one", now.ID, rows, db.ID)
		}
	}
}

// No host hears another for several election timeouts, and a follower restarts afterward.
func TestReturningHostFollowsTheLeader(t *testing.T) {
	testenv.Full(t)
	hosts := startThree(t)
	hosts["a"].deploys("services:\n"+lastingDatabase(t), 0, "is healthy")
	keepsRows := hosts["a"].writeRow()
	signal := func(sig syscall.Signal) {
		for _, s := range hosts {
			if err := syscall.Kill(s.PID(), sig); err != nil {
				t.Fatal(err)
			}
		}
	}
	signal(syscall.SIGSTOP)
	time.Sleep(7 * time.Second)
	signal(syscall.SIGCONT)
	leader := hosts["a"].leader(3, "")
	for name, s := range hosts {
		if name == leader {
			continue
		}
		if err := s.Kill(); err != nil {
			t.Fatal(err)
		}
		hosts[leader].hostIs(name, "lost")
		if err := s.Start(s.ctx); err != nil {
			t.Fatal(err)
		}
		hosts[leader].hostIs(name, "ready")
		if follows, leads := s.leader(3, ""), hosts[leader].leader(3, ""); follows != leads {
			t.Errorf("%s follows %s, and %s leads", name, follows, leads)
		}
	}
	keepsRows()
}

// stopWithSnapshot stops the daemon and writes a snapshot of its state, which otherwise takes thousands of commits.
func (s *site) stopWithSnapshot() {
	s.t.Helper()
	if err := s.Stop(); err != nil {
		s.t.Fatal(err)
	}
	dir, r := filepath.Join(s.Dir, "state"), replica.New()
	r.UseCipher(seal.New(dir))
	store, err := raftstore.Open(s.ctx, raftstore.Config{Dir: dir, Logger: slog.New(slog.DiscardHandler)}, r)
	if err == nil {
		err = errors.Join(store.WaitLeading(s.ctx), store.Barrier(s.ctx), store.Snapshot(s.ctx), store.Close(s.ctx))
	}
	if err != nil {
		s.t.Fatal(err)
	}
}
