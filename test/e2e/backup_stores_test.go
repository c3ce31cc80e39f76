package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// awaitDump waits until the newest backup is available and is not the given one.
func (a *archived) awaitDump(after string) (id string) {
	a.t.Helper()
	a.eventually("a new backup", func() string {
		all := a.backups(a.db)
		if len(all.Backups) == 0 || all.Backups[0].ID == after || all.Backups[0].Partial || all.Services[0].Task != nil {
			return fmt.Sprintf("%+v", all)
		}
		id = all.Backups[0].ID
		return ""
	}, wait.Within(slowTimer))
	return id
}

// TestChangeOfBackupStore moves to another endpoint with the same bucket name, moves back, and then loses files.
func TestChangeOfBackupStore(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	a, other := newArchived(t, "moved").start(t, "continuous: true, verify: never"), newArchived(t, "")
	a.sql("CREATE TABLE t AS SELECT 1 AS n")
	a.runs(0, "", "backup", "now", a.db)
	first := a.awaitDump("")
	before := a.await("a window", func(b api.ContinuousBackup) bool { return len(b.Windows) > 0 }).Windows[0]

	text, err := os.ReadFile(a.Compose())
	if err != nil {
		t.Fatal(err)
	}
	moveTo := func(endpoint string) time.Time {
		file := filepath.Join(a.Dir, "moved.yml")
		if err := os.WriteFile(file, []byte(strings.Replace(string(text), a.s3, endpoint, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
		at := time.Now()
		a.runs(0, "the S3 endpoint has changed", "deploy", "-f", file)
		return at
	}
	moved := moveTo(other.s3)
	second := a.awaitDump(first)
	if b := a.awaitBase(moved); slices.ContainsFunc(b.Windows, func(w state.Window) bool { return w.From.Before(moved) }) {
		t.Errorf("invariant: the windows %v start before the move at %s", b.Windows, moved)
	}
	a.runs(0, "", "backup", "verify", second)
	a.runs(0, "replayed the WAL", "backup", "verify", a.db, "--at", "latest")
	if out, code := a.command("", "backup", "verify", first); code == 0 || !strings.Contains(out, "former endpoint") {
		t.Errorf("a restore test in the former store exits with %d:\n%s", code, out)
	}

	moved = moveTo(a.s3)
	third := a.awaitDump(second)
	a.awaitBase(moved)
	a.runs(0, "", "backup", "verify", first)
	a.runs(0, "replayed the WAL", "backup", "verify", a.db, "--at", before.From.UTC().Format(time.RFC3339))

	// The daemon checks the targets when it starts.
	if err := a.Stop(); err != nil {
		t.Fatal(err)
	}
	for _, name := range append(a.stored(".wal"), a.stored(third+".json")...) {
		if _, err := a.objects.DeleteObject("bucket", name); err != nil {
			t.Fatal(err)
		}
	}
	lost := time.Now()
	if err := a.Start(a.ctx); err != nil {
		t.Fatal(err)
	}
	a.awaitProblem(problems.BackupMissing)
	a.awaitDump(third)
	a.awaitBase(lost)
	a.runs(0, "replayed the WAL", "backup", "verify", a.db, "--at", "latest")
	a.runs(0, third, "backup", "prune", a.db, "--missing", "--yes")
	if problem := a.backups(a.db).Services[0].Problem; strings.Contains(problem, "missing") || strings.Contains(problem, "former") {
		t.Errorf("after the files were given up, the problem is %q", problem)
	}
}

// TestBackupTimesSurviveAWrongClock takes a backup on each of three days, and one with a clock that is a year behind.
func TestBackupTimesSurviveAWrongClock(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	const day = 24 * time.Hour
	a := newArchived(t, "dated").start(t, "verify: never, keep: {daily: 7}")
	ahead := a.adjustableClock()
	var taken []api.Backup
	// A host that starts with a later time takes it. An earlier time is corrected after five minutes.
	for _, offset := range []time.Duration{day, 2 * day, 3 * day, -365 * day, 4 * day} {
		if err := a.Stop(); err != nil {
			t.Fatal(err)
		}
		ahead(offset)
		if err := a.Start(a.ctx); err != nil {
			t.Fatal(err)
		}
		a.eventually("the cluster time follows the clock", func() string {
			if at := a.backups(a.db).At; time.Until(at).Round(day) != offset {
				return "it is " + at.String()
			}
			return ""
		}, wait.Within(5*time.Minute+slowTimer))
		a.runs(0, "", "backup", "now", a.db)
		taken = slices.Insert(taken, 0, a.backups(a.db).Backups[0])
		if began := taken[0].Began; time.Until(began).Round(day) != offset {
			t.Fatalf("with the clock off by %s, the newest backup is from %s", offset, began)
		}
	}
	a.runs(0, "", "backup", "prune", a.db, "--yes")
	same := func(x, y api.Backup) bool { return x.ID == y.ID && x.Began.Equal(y.Began) }
	if got := a.backups(a.db).Backups; !slices.EqualFunc(got, taken, same) {
		t.Errorf("invariant: the backups are %+v, want %+v", got, taken)
	}
	a.runs(0, "", "backup", "verify", taken[len(taken)-1].ID)
}
