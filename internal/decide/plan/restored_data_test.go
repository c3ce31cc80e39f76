package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// deployAfterBackup releases a version until it is healthy, and returns the backup from before it.
func (w *world) deployAfterBackup(version string) string {
	w.t.Helper()
	w.release(shopAt(version)...)
	id := w.startMigration(version)
	w.finishRelease()
	return id
}

func (w *world) backUpNow() string {
	w.t.Helper()
	w.must(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a"})
	id := w.task().Backup
	w.finish("")
	return id
}

func (w *world) restoreNow(id string) {
	w.t.Helper()
	w.now = w.now.Add(time.Second)
	w.must(state.BeginTask{Kind: state.TaskRestore, Service: "db", Host: "a", Backup: id})
	w.finish("")
}

func (w *world) amendBackup(id string, change func(*state.BackupRecord)) {
	b, _ := w.FindBackup(id)
	change(&b)
	w.Backups = w.Backups.Put(state.BackupKey(b.Service, id), b)
}

func (w *world) runMigration(args ...string) {
	w.now = w.now.Add(time.Second)
	w.must(state.RunJob{Service: "migrate", Again: true, Args: args})
	w.finishRelease()
}

// wantMissing expects "", "unknown", or the jobs and the revision that suits the data.
func (w *world) wantMissing(want string) {
	w.t.Helper()
	got := ""
	if m := w.MissingMigrationsOf("db"); m != nil && m.Unknown {
		got = "unknown"
	} else if m != nil {
		got = fmt.Sprint(strings.Join(m.Jobs, ","), " or ", m.Revision)
	}
	if got != want {
		w.t.Errorf("the data lacks %q, want %q", got, want)
	}
}

func TestRestoreReportsAMissingMigrationUntilItIsResolved(t *testing.T) {
	for name, tc := range map[string]struct {
		then func(*world)
		want string
	}{
		"nothing":                {func(*world) {}, "migrate or 2"},
		"run-job":                {func(w *world) { w.runMigration() }, ""},
		"run-job with arguments": {func(w *world) { w.runMigration("status") }, "migrate or 2"},
		"a deploy":               {func(w *world) { w.deployShop("v4") }, ""},
		"a failed deploy":        {func(w *world) { w.failMigration("v4") }, "migrate or 2"},
		"a backup of that data":  {func(w *world) { w.restoreNow(w.backUpNow()) }, "migrate or 2"},
		"a rollback":             {func(w *world) { w.rollBack(2, false) }, ""},
		"a rollback to a revision that the data lacks too": {func(w *world) {
			w.rollBack(3, false)
			w.startMigration("v2")
		}, ""},
		"a rollback and back again": {func(w *world) {
			w.rollBack(2, false)
			w.converge()
			w.rollBack(4, false)
			w.startMigration("v3")
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := migrated(t, shopAt("v1")...)
			old := w.deployAfterBackup("v2")
			w.deployShop("v3")
			w.restoreNow(old)
			w.wantMissing("migrate or 2")
			tc.then(w)
			w.finishRelease()
			w.wantMissing(tc.want)
		})
	}
}

func TestBackupKnowsTheMigrationThatARollbackLeftInPlace(t *testing.T) {
	w := migrated(t, shopAt("v1")...)
	w.deployShop("v2")
	w.rollBack(0, false)
	w.converge()
	b, _ := w.FindBackup(w.backUpNow())
	if b.Data.Revision != 4 || b.Data.Migrations["migrate"] != (state.AppliedMigration{Hash: "v2", Revision: 3}) {
		t.Errorf("the backup has %+v", b.Data)
	}
	w.restoreNow(b.ID)
	w.wantMissing("")
}

func TestAReleaseThatLeavesTheJobUnchangedNeedsNoLaterMigration(t *testing.T) {
	for format, want := range map[int]string{stateformat.UnchangedJobs: "", stateformat.Sets: "migrate or 4"} {
		w := migrated(t, shopAt("v1")...)
		a, _ := w.Hosts.Get("a")
		a.Format = format
		w.Hosts = w.Hosts.Put("a", a)
		w.deployShop("v2")
		w.rollBack(0, false)
		w.finishRelease()
		id := w.backUpNow()
		w.release(append(shopAt("v1"), state.Service{Name: "cache", Hash: "1", Replicas: 1})...)
		w.finishRelease()
		w.restoreNow(id)
		w.wantMissing(want)
	}
}

func TestTheDateOfAMigrationOutlastsItsRelease(t *testing.T) {
	w := migrated(t, shopAt("v1")...)
	w.deployShop("v2")
	w.rollBack(0, false)
	w.finishRelease()
	id := w.backUpNow()
	for n := range 12 {
		w.release(append(shopAt("v1"), state.Service{Name: "cache", Hash: "1", Replicas: 1 + n%2})...)
		w.finishRelease()
	}
	if _, retained := w.Releases.Get(state.ReleaseKey(4)); retained {
		t.Fatal("the rollback is still retained")
	}
	w.restoreNow(id)
	w.wantMissing("")

	w.deployShop("v3")
	w.finishRelease()
	w.restoreNow(id)
	w.wantMissing("migrate or 16")
}

func TestAJobThatStaysInARollbackKeepsItsDate(t *testing.T) {
	w := migrated(t, shopAt("v1")...)
	b, _ := w.FindBackup(w.backUpNow())
	w.deployShop("v2")
	w.must(state.RollBack{Revision: 3, To: 2, By: "ann", Stays: &map[string]string{"migrate": "its image is gone"}})
	w.finishRelease()
	w.deployShop("v2")
	if got := w.JobsLackedBy(b.Data.DataVersion, w.Spec, "db"); !slices.Equal(got, []string{"migrate"}) {
		t.Errorf("the data of v1 lacks %q, want migrate", got)
	}
}

func TestAnOlderHostLeavesNoDatesThatItCannotStore(t *testing.T) {
	for format, want := range map[int]uint64{stateformat.JobsSince: 2, stateformat.UnchangedJobs: 0} {
		w := migrated(t, shopAt("v1")...)
		w.must(state.RegisterHost{Name: "late", Address: "10.0.0.9", CPUs: 4, Memory: 8 << 30, Format: format})
		if r, _ := w.Releases.Get(state.ReleaseKey(2)); r.JobsSince["migrate"] != want {
			t.Errorf("beside format %d, the release has %v, want revision %d", format, r.JobsSince, want)
		}
	}
}

func TestBackupFromBeforeTheUpgradeHasUnknownMigrations(t *testing.T) {
	w := migrated(t, shopAt("v1")...)
	w.DataHistories = state.Table[state.DataHistory]{}
	w.Hosts = w.Hosts.Put("b", state.Host{Name: "b", Format: stateformat.Migrations})
	older := w.backUpNow()
	w.Hosts = w.Hosts.Delete("b")
	newer := w.backUpNow()
	w.restoreNow(older)
	w.wantMissing("unknown")
	w.restoreNow(newer)
	w.wantMissing("")
	w.restoreNow(older)
	w.runMigration()
	w.wantMissing("")
}

func TestPointInTimeHasTheMigrationsUpToIt(t *testing.T) {
	w := migrated(t, shopAt("v1")...)
	point := func() string {
		w.now = w.now.Add(time.Hour)
		return state.Point{Service: "db", At: w.now.Add(-time.Minute)}.ID()
	}
	base := state.BaseBackup{ID: "base", Ended: w.now, Copies: []string{"s3://b"}}
	before := point()
	w.deployShop("v2")
	after := point()
	chain := state.Chain{ID: "1", Bases: []state.BaseBackup{base}, Copies: []state.ChainCopy{{Target: "s3://b", End: 1, Until: w.now}}}
	w.Archives = w.Archives.Put("db", state.Archive{Service: "db", Chains: []state.Chain{chain}})
	w.restoreNow(before)
	w.wantMissing("migrate or 2")
	afterRestore := point()
	// The restore has closed the chain, and the restored server archives again.
	chain.Copies = []state.ChainCopy{{Target: "s3://b", End: 2, Until: w.now}}
	w.Archives = w.Archives.Put("db", state.Archive{Service: "db", Chains: []state.Chain{chain}})
	w.restoreNow(after)
	w.wantMissing("")
	w.restoreNow(afterRestore)
	w.wantMissing("migrate or 2")
}

func TestRecoveryRunsOnlyWhatTheDataLacks(t *testing.T) {
	for _, source := range []string{"earlier", "current", "unknown", "empty"} {
		t.Run(source, func(t *testing.T) {
			w := migrated(t, shopAt("v1")...)
			begin := state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: "b", Backup: w.deployAfterBackup("v2")}
			switch source {
			case "current":
				begin.Backup = w.backUpNow()
			case "unknown":
				w.amendBackup(begin.Backup, func(b *state.BackupRecord) { b.Data = nil })
			case "empty":
				begin.Backup = ""
				begin.Empty = true
			}
			w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 8, Memory: 8 << 30, Format: state.Format})
			w.must(state.LoseHost{Name: "a"})
			w.must(begin)
			task := w.task()
			w.finish("")
			result, _ := w.TaskResultOf(task.ID)
			runs := slices.Contains(result.Jobs, "migrate")
			if result.Error != "" || result.Missing != nil || runs == (source == "current") {
				t.Fatalf("the result is %+v", result)
			}
			if !runs {
				return
			}
			w.round()
			w.gone()
			w.round()
			w.wantRunning("migrate", "")
			w.ready()
			w.round()
			w.wantRunning("migrate", "v2:1")
			w.crash("migrate")
			if w.MissingMigrationsOf("db") == nil {
				t.Error("a failed run counts as a migration")
			}
		})
	}
}

func TestDoubtfulSwapMakesTheMigrationsUnknown(t *testing.T) {
	w := migrated(t, shopAt("v1")...)
	old := w.deployAfterBackup("v2")
	failSwap := func(id string, unchanged bool) {
		w.must(state.BeginTask{Kind: state.TaskRestore, Service: "db", Host: "a", Backup: id})
		w.must(state.ReportLoaded{Task: w.task().ID, Service: "db"})
		w.must(state.FinishTask{ID: w.task().ID, Service: "db", Error: "the server is down", Unchanged: unchanged})
	}
	failSwap(old, true)
	failSwap(w.backUpNow(), false)
	w.wantMissing("")
	failSwap(old, false)
	w.wantMissing("unknown")
	w.runMigration()
	w.wantMissing("")
}
