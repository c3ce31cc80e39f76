package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/releases"
)

func (a *archived) check(err error) {
	a.t.Helper()
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *archived) dockerWords(args ...string) []string {
	a.t.Helper()
	out, err := rig.Docker(a.ctx, args...)
	a.check(err)
	return strings.Fields(out)
}

// powerOff kills the daemon, the database and the WAL receiver, and returns the directories
// that a snapshot of the host would have.
func (a *archived) powerOff() (dirs []string) {
	a.t.Helper()
	container := a.container(a.db)
	dirs = a.dockerWords("inspect", "-f", `{{range .Mounts}}{{if eq .Destination "/var/lib/postgresql/data"}}{{.Source}}{{end}}{{end}}`, container)
	a.check(a.Kill())
	a.dockerWords("kill", container)
	if helpers := a.dockerWords("ps", "-aq", "--filter", "label=io.supervisord.sidecar="+filepath.Join(a.Dir, "state", "wal")); len(helpers) > 0 {
		a.dockerWords(append([]string{"rm", "-f", "-v"}, helpers...)...)
	}
	return append(dirs, filepath.Join(a.Dir, "state"))
}

// replaceDir makes the content of a directory a copy of another's.
func (a *archived) replaceDir(to, from string) {
	a.t.Helper()
	const script = `mkdir -p "$0" && find "$0" -mindepth 1 -delete && cp -a "$1/." "$0"`
	if out, err := exec.CommandContext(a.ctx, "sh", "-c", script, to, from).CombinedOutput(); err != nil {
		a.t.Fatalf("%v: %s", err, out)
	}
}

// unreconciled returns the problem about another copy of the state, if there is one.
func (a *archived) unreconciled() (problems.Problem, bool) {
	a.t.Helper()
	s, err := a.Client.Status(a.ctx)
	a.check(err)
	for _, p := range s.Problems {
		if p.Key == problems.BackupsUnreconciled {
			return p, true
		}
	}
	return problems.Problem{}, false
}

// backUpNow takes a dump once the database has no other task, and returns its ID.
func (a *archived) backUpNow() string {
	a.t.Helper()
	a.await("no task", func(api.ContinuousBackup) bool { return true })
	a.runs(0, "", "backup", "now", a.db)
	return a.backups(a.db).Backups[0].ID
}

// awaitArchived waits until a time can be restored.
func (a *archived) awaitArchived(at string) {
	a.t.Helper()
	when, err := time.Parse(time.RFC3339, at)
	a.check(err)
	a.sql("SELECT txid_current(); SELECT pg_switch_wal(); SELECT txid_current()")
	a.await("the WAL up to "+at, func(b api.ContinuousBackup) bool { return b.Latest != nil && b.Latest.Began.After(when) })
}

// TestHostBootedFromSnapshot copies the state directory and the volume, keeps writing, puts the
// copies back, and restores to a time after the copy.
func TestHostBootedFromSnapshot(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	a := newArchived(t, "snapped").start(t, "continuous: true, keep: {last: 2}, verify: never")
	const rows = "SELECT string_agg(day, ' ') FROM t"
	a.sql("CREATE TABLE t (day text); INSERT INTO t VALUES ('sunday')")
	a.awaitBase(time.Time{})
	sunday := a.backUpNow()
	dirs, snapshot := a.powerOff(), t.TempDir()
	for n, dir := range dirs {
		a.replaceDir(filepath.Join(snapshot, fmt.Sprint(n)), dir)
	}

	a.check(a.Start(a.ctx))
	a.awaitSQL(rows, "sunday")
	a.sql("INSERT INTO t VALUES ('thursday')")
	thursday := a.backUpNow()
	a.sql("INSERT INTO t VALUES ('friday')")
	friday := a.nextSecond()
	a.sql("INSERT INTO t VALUES ('too late')")
	a.awaitArchived(a.nextSecond())
	if p, raised := a.unreconciled(); raised {
		t.Fatalf("a power loss has raised %+v", p)
	}
	a.powerOff()
	original, oldChain := a.stored(""), filepath.Dir(a.stored(".wal")[0])

	booted := time.Now()
	for n, dir := range dirs {
		a.replaceDir(dir, filepath.Join(snapshot, fmt.Sprint(n)))
	}
	a.check(a.Start(a.ctx))
	a.awaitProblem(problems.BackupsUnreconciled)
	a.event(state.EventChainClosed, "WAL that this cluster did not write")
	a.awaitProblem(problems.DataRewound)
	a.runs(0, "is accepted", "data", "accept", a.db, "--yes")
	a.awaitSQL(rows, "sunday")
	a.sql("INSERT INTO t VALUES ('saturday')")
	a.awaitBase(booted)
	a.backUpNow()
	a.backUpNow()
	a.runs(0, "supervisord backup reconcile", "status")
	location := "s3://bucket/p/" + a.cluster() + "/" + a.db
	byLocation := []string{"--service", a.db, "--trust", "--yes", "--signed-by", strings.TrimSpace(a.runs(0, "", "backup", "key"))}
	restore := func(code int, says string, args ...string) string {
		return a.runs(code, says, slices.Concat([]string{"backup", "restore"}, args, byLocation)...)
	}

	a.runs(0, "replayed the WAL", "backup", "restore", a.db, "--at", friday, "--yes")
	a.awaitSQL(rows, "sunday thursday friday")
	choice := regexp.MustCompile(`restore from (\S+)`).FindStringSubmatch(restore(1, "two histories", location, "--at", "latest"))
	if choice == nil {
		t.FailNow()
	}
	restore(0, "replayed the WAL", choice[1], "--at", "latest")
	a.awaitSQL(rows, "sunday thursday friday too late")
	restore(0, "", location+"/"+thursday)
	a.awaitSQL(rows, "sunday thursday")

	// compare checks that the original's files are all there, and that none was added to its chain.
	compare := func(except string) {
		t.Helper()
		now := a.stored("")
		for _, name := range original {
			if !slices.Contains(now, name) && (except == "" || (!strings.Contains(name, except) && !strings.HasSuffix(name, ".begun"))) {
				t.Errorf("%s was deleted", name)
			}
		}
		for _, name := range now {
			if filepath.Dir(name) == oldChain && !slices.Contains(original, name) {
				t.Errorf("%s was added to the original's chain", name)
			}
		}
	}
	compare("")
	a.runs(0, "pruning resumes", "backup", "reconcile", "--yes")
	// A failed check of the target is repeated after a minute.
	a.eventually("the oldest known dump is pruned", func() string { return strings.Join(a.stored(sunday+".json"), " ") }, wait.Within(slowTimer))
	a.check(a.Stop())
	a.check(a.Start(a.ctx))
	a.awaitSQL("SELECT 1", "1")
	a.backUpNow()
	compare(sunday)
	if p, raised := a.unreconciled(); raised {
		t.Errorf("after the reconciliation, the problem is %+v", p)
	}
}

// TestStateDirectoryIsPutBack follows the manual's way back from an upgrade on a single host.
func TestStateDirectoryIsPutBack(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	for name, later := range map[string]string{"retained": "SELECT 1", "recycled": "CHECKPOINT"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newArchived(t, "putback-"+name).start(t, "continuous: true, verify: never")
			a.sql("CREATE TABLE t (day text); INSERT INTO t VALUES ('sunday')")
			a.awaitBase(time.Time{})
			stateDir, earlier := filepath.Join(a.Dir, "state"), t.TempDir()
			a.check(a.Stop())
			a.replaceDir(earlier, stateDir)
			a.check(a.Start(a.ctx))
			a.awaitSQL("SELECT 1", "1")
			a.sql("INSERT INTO t VALUES ('monday')")
			a.awaitArchived(a.nextSecond())
			a.sql(later)
			container := a.container(a.db)

			a.check(a.Stop())
			a.check(os.Rename(stateDir, stateDir+".upgraded"))
			a.replaceDir(stateDir, earlier)
			a.check(a.Start(a.ctx))
			a.awaitSQL("SELECT 1", "1")
			a.sql("INSERT INTO t VALUES ('tuesday')")
			written := time.Now()
			a.eventually("the archive has the last write", func() string {
				status, err := a.Client.Status(a.ctx)
				a.check(err)
				for _, p := range status.Problems {
					if p.Key == problems.DataRewound || p.Key == problems.MigrationMissing {
						t.Fatalf("a current primary has the problem %+v", p)
					}
				}
				if b := a.backups(a.db).Services[0].Continuous; b.Latest == nil || !b.Latest.Began.After(written) {
					return fmt.Sprintf("%+v", b)
				}
				return ""
			}, wait.Within(2*slowTimer))
			if now := a.container(a.db); now != container {
				t.Errorf("the primary %s was replaced by %s", container, now)
			}
			a.awaitSQL("SELECT string_agg(day, ' ') FROM t", "sunday monday tuesday")
			a.runs(0, "replayed the WAL", "backup", "verify", a.db, "--at", "latest")
		})
	}
}

// TestUpgradeNeedsNoReconciliation replaces a release without ledgers while it has WAL that it has
// uploaded but not recorded, and a dump that it has forgotten.
func TestUpgradeNeedsNoReconciliation(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	a := newArchived(t, "upgraded")
	a.binary = releases.Binary(t, releases.Format8)
	a.start(t, "continuous: true, keep: {last: 1}, verify: never")
	a.sql("CREATE TABLE t AS SELECT 1 AS n")
	a.awaitBase(time.Time{})
	// The Raft log of now, with the spool of later, is what a kill between an upload and its record leaves.
	stateDir, earlier, spools := filepath.Join(a.Dir, "state"), t.TempDir(), map[string]bool{"wal": true, "tunnels": true}
	a.check(a.Stop())
	entries, err := os.ReadDir(stateDir)
	a.check(err)
	copyState := func(from, to string) {
		for _, e := range entries {
			if !spools[e.Name()] {
				a.check(os.RemoveAll(filepath.Join(to, e.Name())))
				releases.Run(t, from, "cp", "-a", e.Name(), to)
			}
		}
	}
	copyState(stateDir, earlier)
	a.check(a.Start(a.ctx))
	a.awaitSQL("SELECT 1", "1")
	pieces, forgotten := len(a.stored(".wal")), a.backUpNow()
	a.await("an upload", func(api.ContinuousBackup) bool { return len(a.stored(".wal")) > pieces })
	a.check(a.Kill())
	copyState(earlier, stateDir)

	a.Binary, _ = build(t)
	a.check(a.Start(a.ctx))
	a.awaitSQL("SELECT 1", "1")
	first := a.backUpNow()
	a.awaitArchived(a.nextSecond())
	a.backUpNow()
	a.eventually("pruning works", func() string { return strings.Join(a.stored(first+".json"), " ") }, wait.Within(slowTimer))
	b := a.await("the status", func(api.ContinuousBackup) bool { return true })
	if p, raised := a.unreconciled(); raised || b.BaseBackups != 1 || len(a.stored(forgotten+".json")) != 1 {
		t.Errorf("the problem is %+v, the archive is %+v, and the dumps are %v", p, b, a.stored(".json"))
	}
	a.runs(0, "replayed the WAL", "backup", "verify", a.db, "--at", "latest")
}

// TestSingleHostWithoutKeys follows the manual's steps for a host that has lost its keys.
func TestSingleHostWithoutKeys(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	a := newArchived(t, "keyless").start(t, "continuous: true, verify: never")
	a.sql("CREATE TABLE t AS SELECT 'kept' AS word")
	a.awaitBase(time.Time{})
	old, stateDir := "label=io.supervisord.cluster="+a.cluster(), filepath.Join(a.Dir, "state")
	t.Cleanup(func() {
		// The new cluster's containers use the old cluster's volume and network.
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		defer cancel()
		const script = `docker volume ls -q --filter "$0" | xargs -r docker volume rm && docker network ls -q --filter "$0" | xargs -r docker network rm`
		if err := errors.Join(a.Close(ctx), exec.CommandContext(ctx, "sh", "-c", script, old).Run()); err != nil {
			t.Error(err)
		}
	})
	a.check(a.Stop())
	a.check(os.RemoveAll(filepath.Join(stateDir, "keys")))

	a.dockerWords(append([]string{"stop"}, a.dockerWords("ps", "-q", "--filter", old)...)...)
	a.dockerWords(append([]string{"rm"}, a.dockerWords("ps", "-aq", "--filter", old)...)...)
	a.check(os.Rename(stateDir, stateDir+".old"))
	a.check(a.Start(a.ctx))
	a.awaitSQL("SELECT word FROM t", "kept")
	a.awaitBase(time.Time{})
	a.runs(0, "replayed the WAL", "backup", "verify", a.db, "--at", "latest")
}

func TestOnlyAVolumeGoesBack(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	a := newArchived(t, "rewound").start(t, "continuous: true, verify: never")
	const rows = "SELECT string_agg(day, ' ') FROM t"
	a.sql("CREATE TABLE t (day text); INSERT INTO t VALUES ('sunday')")
	a.awaitBase(time.Time{})
	volume, snapshot := a.powerOff()[0], t.TempDir()
	a.replaceDir(snapshot, volume)
	a.check(a.Start(a.ctx))
	a.awaitSQL(rows, "sunday")
	a.sql("INSERT INTO t VALUES ('monday')")
	a.awaitArchived(a.nextSecond())

	a.powerOff()
	a.replaceDir(volume, snapshot)
	a.check(a.Start(a.ctx))
	a.awaitProblem(problems.DataRewound)
	a.runs(0, "of writes, run supervisord backup restore "+a.db+" --at latest", "status")
	control := filepath.Join("global", "pg_control")
	if out, err := exec.CommandContext(a.ctx, "cmp", filepath.Join(volume, control), filepath.Join(snapshot, control)).CombinedOutput(); err != nil {
		t.Errorf("a server has started on the older data: %v: %s", err, out)
	}
	a.runs(0, "replayed the WAL", "backup", "restore", a.db, "--at", "latest", "--yes")
	a.awaitSQL(rows, "sunday monday")
}
