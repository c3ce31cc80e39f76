package e2e_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/johannesboyne/gofakes3"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (s *site) awaitProblem(key problems.Key) {
	s.t.Helper()
	// An archive is reported as failing after 90 seconds.
	s.eventually("the problem "+string(key), func() string {
		status, err := s.Client.Status(s.ctx)
		if err == nil && slices.ContainsFunc(status.Problems, func(p problems.Problem) bool { return p.Key == key }) {
			return ""
		}
		return fmt.Sprint(status.Problems, err)
	}, wait.Within(slowTimer))
}

// stored returns the sorted names of the objects with a suffix.
func (a *archived) stored(suffix string) (names []string) {
	a.t.Helper()
	list, err := a.objects.ListBucket("bucket", nil, gofakes3.ListBucketPage{})
	if err != nil {
		a.t.Fatal(err)
	}
	for _, o := range list.Contents {
		if strings.HasSuffix(o.Key, suffix) {
			names = append(names, o.Key)
		}
	}
	return slices.Sorted(slices.Values(names))
}

// TestContinuousBackupSurvivesACrash kills the server under a writer, and restores the end
// of the archive into another service and into another cluster.
func TestContinuousBackupSurvivesACrash(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	a := newArchived(t, "journal")
	a.more = "  journal-copy:\n    image: " + dbtest.PostgresImage(t) + "\n    environment: {POSTGRES_USER: boss, POSTGRES_DB: shop, POSTGRES_PASSWORD: other}\n    volumes: [more:/var/lib/postgresql/data]\n"
	a.start(t, "continuous: true")
	a.sql("CREATE TABLE t (n int PRIMARY KEY)")
	a.await("the first restore test", func(b api.ContinuousBackup) bool { return !b.Tested.IsZero() })

	container := a.container(a.db)
	var acknowledged atomic.Int64
	var writer sync.WaitGroup
	writer.Go(func() {
		for n := 1; ; n++ {
			if _, err := rig.Docker(a.ctx, "exec", container, "psql", "-qU", "boss", "shop", "-c", fmt.Sprintf("INSERT INTO t VALUES (%d)", n)); err != nil {
				return
			}
			acknowledged.Add(1)
		}
	})
	a.eventually("rows are written", func() string {
		if acknowledged.Load() < 20 {
			return "fewer than 20"
		}
		return ""
	})
	if _, err := rig.Docker(a.ctx, "kill", container); err != nil {
		t.Fatal(err)
	}
	writer.Wait()
	count, want := fmt.Sprintf("SELECT count(*) FROM t WHERE n <= %d", acknowledged.Load()), fmt.Sprint(acknowledged.Load())
	// The chain continues after crash recovery.
	a.result(a.db, "INSERT INTO t VALUES (1000000)")
	a.runs(0, "replayed the WAL", "backup", "restore", a.db, "--at", a.nextSecond(), "--to", "service:journal-copy", "--yes")
	if got := a.result("journal-copy", count); got != want {
		t.Errorf("invariant: the copy has %s of %s acknowledged rows", got, want)
	}
	if b := a.await("the status", func(api.ContinuousBackup) bool { return true }); len(b.Windows) != 1 || b.BaseBackups != 1 {
		t.Errorf("the crash has interrupted the archive: %+v", b)
	}

	location, key := "s3://bucket/p/"+a.cluster()+"/"+a.db, strings.TrimSpace(a.runs(0, "backup-key-", "backup", "key"))
	if err := a.Close(a.ctx); err != nil {
		t.Fatal(err)
	}
	a.more = ""
	a.start(t, "continuous: true, verify: never")
	restore := []string{"backup", "restore", location, "--at", "latest", "--service", a.db, "--trust", "--yes", "--signed-by"}
	a.runs(1, "not signed with this key", append(restore, "backup-key-"+strings.Repeat("A", 42)+"E")...)
	a.runs(0, "replayed the WAL", append(restore, key)...)
	if got := a.result(a.db, count); got != want {
		t.Errorf("invariant: the other cluster has %s of %s acknowledged rows", got, want)
	}
}

// TestRestoreTestDetectsGaps deletes WAL from the middle of the archive and from its end,
// and damages some.
func TestRestoreTestDetectsGaps(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	a := newArchived(t, "gapped").start(t, "continuous: true, verify: never")
	remove := func(name string) error { _, err := a.objects.DeleteObject("bucket", name); return err }
	damage := func(name string) error {
		_, err := a.objects.PutObject("bucket", name, map[string]string{}, strings.NewReader(strings.Repeat("x", 100)), 100, nil)
		return err
	}
	var since time.Time
	for _, fault := range []struct {
		name string
		// back is the position of the piece, counted from the end.
		back  int
		spoil func(name string) error
	}{{"deleted", 2, remove}, {"damaged", 2, damage}, {"deleted at the end", 1, remove}} {
		a.awaitBase(since)
		for range 2 {
			before := len(a.stored(".wal"))
			a.sql("SELECT txid_current(); SELECT pg_switch_wal(); SELECT txid_current()")
			a.await("an upload", func(api.ContinuousBackup) bool { return len(a.stored(".wal")) > before })
		}
		pieces := a.stored(".wal")
		name := pieces[len(pieces)-fault.back]
		// The name ends with the time of the piece's last transaction.
		last, err := strconv.ParseInt(strings.TrimSuffix(name[strings.LastIndex(name, "-")+1:], ".wal"), 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		a.await("the state has the piece", func(b api.ContinuousBackup) bool {
			if last == 0 {
				return len(a.stored(".wal")) > len(pieces)
			}
			return b.Latest.Began.UnixMicro() >= last
		})
		if err := fault.spoil(name); err != nil {
			t.Fatal(err)
		}
		since = time.Now()
		a.runs(1, "is missing or damaged", "backup", "verify", a.db, "--at", "latest")
		a.awaitProblem(problems.RestoreTestFailed)
	}
	a.awaitBase(since)
	a.runs(0, "replayed the WAL", "backup", "verify", a.db, "--at", "latest")
	if b := a.await("the status", func(api.ContinuousBackup) bool { return true }); b.Problem != "" {
		t.Errorf("after a base backup and a test, the problem is %q", b.Problem)
	}
}

// TestStalledBucketFillsNoDisk writes much more WAL than the buffer holds while the bucket
// is down, at first with the daemon stopped too.
func TestStalledBucketFillsNoDisk(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	a := newArchived(t, "stalled")
	a.server = "[postgres, -c, max_wal_size=32MB, -c, min_wal_size=32MB]"
	a.start(t, "continuous: {buffer: 64M, keep: 1s}, verify: never")
	a.sql("CREATE TABLE t (n int)")
	a.awaitBase(time.Time{})
	first, container := a.stored(".json"), a.container(a.db)
	spooled := func() int {
		files, err := filepath.Glob(filepath.Join(a.Dir, "state", "wal", a.db, "*", "0*"))
		if err != nil {
			t.Fatal(err)
		}
		return len(files)
	}
	// flood writes 20 segments, and returns how many segments the server then has.
	flood := func() int {
		script := `for i in $(seq 20); do psql -qU boss shop -c 'INSERT INTO t VALUES (1)' -c 'SELECT pg_switch_wal()' -c CHECKPOINT >/dev/null; sleep 0.5; done
			psql -qAtU boss shop -c CHECKPOINT -c 'SELECT count(*) FROM pg_ls_waldir()'`
		out, err := rig.Docker(a.ctx, "exec", container, "sh", "-ec", script)
		n, invalid := strconv.Atoi(out)
		if err != nil || invalid != nil {
			t.Fatal(out, err)
		}
		return n
	}
	a.network.on.Store(true)
	if err := a.Stop(); err != nil {
		t.Fatal(err)
	}
	// The receiver checks its limit once a second, so it may exceed the limit somewhat.
	if kept := flood(); kept > 10 || spooled() > 15 {
		t.Errorf("without the daemon, the server has %d segments and the spool %d", kept, spooled())
	}
	if err := a.Start(a.ctx); err != nil {
		t.Fatal(err)
	}
	a.event(state.EventChainClosed, "more WAL was waiting than x-backup.continuous.buffer allows")
	if kept := flood(); kept > 10 || spooled() > 15 {
		t.Errorf("with the daemon, the server has %d segments and the spool %d", kept, spooled())
	}
	a.awaitProblem(problems.ArchiveFailing)

	back := time.Now()
	a.network.on.Store(false)
	a.awaitBase(back)
	// Retention removes the first chain completely, and nothing that the next one needs.
	a.await("the first chain is removed", func(b api.ContinuousBackup) bool {
		pieces := a.stored(".wal")
		return !slices.Contains(a.stored(".json"), first[0]) && filepath.Dir(pieces[0]) == filepath.Dir(pieces[len(pieces)-1]) && b.Problem == ""
	})
	a.runs(0, "replayed the WAL", "backup", "restore", a.db, "--at", "latest", "--yes")
	if got := a.result(a.db, "SELECT count(*) FROM t"); got != "40" {
		t.Errorf("the restored table has %s rows, want 40", got)
	}
}
