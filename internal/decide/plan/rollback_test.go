package plan_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// shopAt returns a database that is backed up before each deploy, a migration and an application.
func shopAt(version string) []state.Service {
	db := database(func(b *state.Backup) {
		b.Schedule, b.Unscheduled, b.BeforeDeploy, b.Keep = "", true, true, backup.Retention{Last: 1}
	})
	return []state.Service{db, migration(version, 1), app(version)}
}

// finishRelease lets all tasks, jobs and instances of the active release succeed.
func (w *world) finishRelease() {
	w.t.Helper()
	for range 6 {
		w.round()
		if w.Tasks.Len() > 0 {
			w.finish("")
		}
		w.complete("migrate")
		w.ready()
		w.gone()
	}
	w.converge()
}

// deployShop releases a version until it is healthy, and returns its revision.
func (w *world) deployShop(version string) uint64 {
	w.t.Helper()
	w.release(shopAt(version)...)
	w.finishRelease()
	return w.Spec.Revision
}

// startMigration advances the active release until its migration runs, and returns its backup.
func (w *world) startMigration(version string) (backup string) {
	w.t.Helper()
	w.round()
	backup = w.task().Backup
	w.finish("")
	for range 2 {
		w.gone()
		w.round()
	}
	w.wantRunning("migrate", version+":1")
	return backup
}

// failMigration releases a version whose migration fails, and completes the automatic rollback.
func (w *world) failMigration(version string) (backup string) {
	w.t.Helper()
	w.release(shopAt(version)...)
	backup = w.startMigration(version)
	w.crash("migrate")
	w.converge()
	return backup
}

func (w *world) rollBack(revision uint64, withData bool) plan.Rollback {
	w.t.Helper()
	w.now = w.now.Add(time.Second)
	p, err := plan.ChooseRollback(w.Cluster, revision, withData, w.now)
	if err != nil {
		w.t.Fatal(err)
	}
	p.Command.By = "a test"
	w.must(p.Command)
	return p
}

func (w *world) wantNoRestore() {
	w.t.Helper()
	if task, _ := w.Tasks.Get("db"); task.Kind == state.TaskRestore {
		w.t.Fatalf("the restore has started while web runs %s", w.of("v3"))
	}
}

func TestRollbackWithDataUndoesTheFailedRelease(t *testing.T) {
	w := migrated(t, shopAt("v1")...)
	good := w.deployShop("v2")
	w.now = w.now.Add(14 * oneDay)
	intact := w.failMigration("v3")
	w.now = w.now.Add(2 * time.Hour)

	p := w.rollBack(0, true)
	if p.Target.Revision != good || len(p.Backups) != 1 || p.Backups[0].ID != intact || p.Discards.Round(time.Hour) != 2*time.Hour {
		t.Fatalf("it restores revision %d from %+v and discards %s, want %d, %s and 2h", p.Target.Revision, p.Backups, p.Discards, good, intact)
	}
	for range 3 {
		w.round()
		w.now = w.now.Add(time.Minute)
	}
	if task := w.task(); task.Kind != state.TaskRestore || task.Backup != intact {
		t.Fatalf("the task is %+v", task)
	}
	w.wantRelease(state.ReleaseRolling, "")

	w.finish("the disk is full")
	w.round()
	w.wantRelease(state.ReleasePaused, "the disk is full")
	w.wantNoRestore()
	if again, err := plan.ChooseRollback(w.Cluster, 0, true, w.now); err != nil || again.Target.Revision != good {
		t.Errorf("another attempt restores revision %d (%v), want %d", again.Target.Revision, err, good)
	}
	w.must(state.ResumeRollout{Revision: w.Spec.Revision, By: "a test"})
	w.round()
	w.finish("")
	w.converge()
	if again, err := plan.ChooseRollback(w.Cluster, 0, true, w.now); err != nil || again.Target.Revision != good {
		t.Errorf("a repeated command restores revision %d (%v), want %d", again.Target.Revision, err, good)
	}
}

func TestRestoreWaitsUntilTheReplacedCodeIsGone(t *testing.T) {
	for name, replace := range map[string]func(*world){
		"the earlier code starts": (*world).ready,
		"the earlier code fails":  func(w *world) { w.failNew("v2", "no such column") },
		"the earlier code hangs":  func(w *world) { w.now = w.now.Add(3 * time.Minute) },
	} {
		t.Run(name, func(t *testing.T) {
			w := migrated(t, shopAt("v2")...)
			w.deployShop("v3")
			w.rollBack(0, true)
			replaced := func(i state.Instance) bool { return i.Service == "web" && i.Revision == "v3" }
			for n := 0; slices.ContainsFunc(slices.Collect(w.Instances.Values()), replaced); n++ {
				if n == 6 {
					t.Fatalf("the replaced code still runs: %v", w.round())
				}
				w.round()
				w.wantNoRestore()
				replace(w)
				w.round()
				w.wantNoRestore()
				w.gone()
			}
			w.round()
			if task := w.task(); task.Kind != state.TaskRestore {
				t.Fatalf("the task is %+v", task)
			}
			w.wantRelease(state.ReleaseRolling, "")
			w.finish("")
			w.converge()
			if w.Working("web") != 2 {
				t.Errorf("web has %d working instances", w.Working("web"))
			}
		})
	}
}

func TestRollbackStopsNothingForARestoreThatCannotStart(t *testing.T) {
	w := migrated(t, shopAt("v2")...)
	w.deployShop("v3")
	w.must(state.StopService{Service: "db", By: "a test"})
	w.converge()
	w.rollBack(0, true)
	for range 10 {
		w.round()
		w.failNew("v2", "no database")
		w.gone()
		w.now = w.now.Add(5 * time.Minute)
	}
	w.wantRunning("web", "v3:2")
	w.wantRelease(state.ReleasePaused, "no instance of db is ready")
}

func TestRollbackRunsAMigrationThatTheDataLacks(t *testing.T) {
	for name, lose := range map[string]func(*world){
		"it has failed": func(w *world) { w.failMigration("v3") },
		"a restore has undone it": func(w *world) {
			w.deployShop("v3")
			w.rollBack(0, true)
			w.finishRelease()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := migrated(t, shopAt("v2")...)
			newer := w.Spec.Revision + 1
			lose(w)
			replaced := w.Spec.Revision
			if p := w.rollBack(newer, false); !p.Migrates {
				t.Error("the plan has no migration")
			}
			taken := w.startMigration("v3")
			w.wantRunning("web", "v2:2")
			w.finishRelease()
			if p, err := plan.ChooseRollback(w.Cluster, replaced, true, w.now); err != nil || p.Backups[0].ID != taken {
				t.Errorf("a rollback with data restores %+v (%v), want %s", p.Backups, err, taken)
			}

			w.deployShop("v4")
			if p := w.rollBack(newer, false); p.Migrates || !w.Completed("migrate") {
				t.Error("a migration that has succeeded since runs on a newer schema")
			}
		})
	}
}

func TestPlainRollbackNeverReturnsToARolledBackRelease(t *testing.T) {
	w := migrated(t, shopAt("v1")...)
	w.deployShop("v2")
	w.deployShop("v3")
	back := func(want string) {
		t.Helper()
		w.rollBack(0, false)
		w.converge()
		w.wantRunning("web", want+":2")
	}
	back("v2")
	w.deployShop("v4")
	back("v2")
	back("v1")
}

func TestPlainRollbackSkipsADefinitionThatNeverRan(t *testing.T) {
	for want, starts := range map[string]bool{"v1": false, "v2": true} {
		w := healthy(t, web("v1", 1))
		w.must(state.StopService{Service: "web", By: "a test"})
		w.converge()
		w.release(web("v2", 1))
		w.converge()
		w.must(state.StartService{Service: "web", By: "a test"})
		if starts {
			w.converge()
		}
		w.release(web("v3", 1))
		w.converge()
		if got := w.rollBack(0, false).Target.Spec.Services["web"].Hash; got != want {
			t.Errorf("the rollback returns to %s, want %s", got, want)
		}
	}
}

func TestReleaseRecordsItsOwnBackup(t *testing.T) {
	for name, own := range map[string]bool{"with a backup": true, "without a backup": false} {
		t.Run(name, func(t *testing.T) {
			w := migrated(t, shopAt("v1")...)
			good := w.Spec.Revision
			var ids []string
			for range 3 {
				w.now = w.now.Add(time.Minute)
				w.must(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a", By: "ci", Before: good + 1})
				ids = append(ids, w.task().Backup)
				w.finish("")
			}
			spec := w.Spec
			spec.Hash = "another"
			commit := state.SetSpec{Spec: spec, Base: good, By: "ci", BackedUp: true, Backups: map[string]string{}}
			if own {
				commit.Backups["db"] = ids[0]
			}
			w.must(commit)
			if p, err := plan.ChooseRollback(w.Cluster, good, true, w.now); own != (err == nil) || (own && p.Backups[0].ID != ids[0]) {
				t.Errorf("a rollback restores %+v (%v)", p.Backups, err)
			}
			for _, e := range w.ExpiredBackups("db", w.now) {
				if held := e.Hold == state.HeldByRevision; held != (own && e.ID == ids[0]) {
					t.Errorf("%s has the hold %q", e.ID, e.Hold)
				}
			}
		})
	}
}

func TestRollbackWarnsOfLostProtection(t *testing.T) {
	bare := shopAt("v1")
	bare[0].Backup = nil
	w := migrated(t, bare...)
	good := w.Spec.Revision
	w.release(shopAt("v2")...)
	w.round()
	w.finish("")
	w.gone()
	w.round()
	w.launch("migrate")
	p, err := plan.ChooseRollback(w.Cluster, good, false, w.now)
	if err != nil || !strings.Contains(strings.Join(p.Warnings, ""), "db: x-backup") {
		t.Errorf("the warnings are %q (%v)", p.Warnings, err)
	}
	w.crash("migrate")
	w.round()
	if got := w.last(state.EventProtectionRemoved); !strings.Contains(got, "no longer backed up") {
		t.Errorf("the automatic rollback reports %q", got)
	}
}

func TestRollbackToFailedRevisionDoesNotMakeItGood(t *testing.T) {
	w := newWorld(t, web("v1", 1))
	w.converge()
	good := w.Spec.Revision
	w.release(web("v2", 1))
	failed := w.Spec.Revision
	w.must(state.RollBack{Revision: failed, To: good, Failed: true})
	w.converge()
	w.rollBack(failed, false)
	w.release(web("v3", 1))
	if r, _ := w.Releases.Get(state.ReleaseKey(w.Rollout.Good)); r.Spec.Services["web"].Hash != "v1" {
		t.Errorf("an automatic rollback would return to revision %d, which is %s", r.Revision, r.State)
	}
}

func TestRollbackWithDataNeedsReadableBackup(t *testing.T) {
	w := empty(t)
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 1, Memory: 1 << 30, Format: state.Format})
	w.deployShop("v1")
	w.deployShop("v2")
	for key, b := range w.Backups.All() {
		b.Host, b.Copies = "b", []string{"/var/backups"}
		w.Backups = w.Backups.Put(key, b)
	}
	w.Homes = w.Homes.Put("db", state.Home{Service: "db", Host: "a"})
	if _, err := plan.ChooseRollback(w.Cluster, 0, true, w.now); err != nil {
		t.Errorf("with a dump on a live host: %v", err)
	}
	for key, b := range w.Backups.All() {
		b.Engine = state.EngineRestic
		w.Backups = w.Backups.Put(key, b)
	}
	if _, err := plan.ChooseRollback(w.Cluster, 0, true, w.now); err == nil || !strings.Contains(err.Error(), "stored only on host b") {
		t.Errorf("the rollback has the error %v", err)
	}
}

// The rollback also reverts the endpoint, so only a copy in a directory is readable both before and after it.
func TestRollbackWithDataAcrossEndpoints(t *testing.T) {
	for name, c := range map[string]struct {
		copies  []string
		absent  map[string]string
		refused bool
	}{
		"only in the active store": {[]string{"s3://b"}, nil, true},
		"only in the former store": {nil, map[string]string{"s3://b": "AWS"}, true},
		"also in a directory":      {[]string{"/backups", "s3://b"}, nil, false},
	} {
		w := empty(t)
		good := w.deployShop("v1")
		w.release(shopAt("v2")...)
		b, _ := w.FindBackup(w.startMigration("v2"))
		w.finishRelease()
		b.Copies, b.Absent, w.Spec.Backup.S3Endpoint = c.copies, c.absent, "https://new.test"
		w.Backups = w.Backups.Put(state.BackupKey("db", b.ID), b)
		_, err := plan.ChooseRollback(w.Cluster, good, true, w.now)
		if (err != nil) != c.refused || (c.refused && !strings.Contains(err.Error(), "reverts the S3 endpoint")) {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
}

func TestRollbackWarnsOfDataThatAnUndoneReleaseChanged(t *testing.T) {
	w := migrated(t, shopAt("v1")...)
	for _, want := range []bool{false, true} {
		w.deployShop("v2")
		target := w.rollBack(0, false).Target
		w.converge()
		p, err := plan.ChooseRollback(w.Cluster, target.Revision, true, w.now)
		if err != nil || strings.Contains(strings.Join(p.Warnings, ";"), "was a rollback without data") != want {
			t.Errorf("revision %d has the warnings %q (%v)", p.Target.Revision, p.Warnings, err)
		}
	}
}

func TestRollbackWarnsOfLostDomains(t *testing.T) {
	w := healthy(t, web("v1", 1))
	site := web("v2", 1)
	site.Ingress = &lbconfig.Ingress{Hosts: []string{"app.test"}, Domains: &lbconfig.Domains{Path: "/list"}}
	w.release(site)
	w.Domains = w.Domains.Put("a.test", state.Domain{Name: "a.test", Certificate: state.Certificate{Fingerprint: "1"}})
	if got := w.rollBack(0, false).Warnings; !strings.Contains(strings.Join(got, ";"), "takes 1 of the customers' domains offline") {
		t.Errorf("the warnings are %q", got)
	}
}

func TestRollbackWithDataStopsAfterRepeatedFailures(t *testing.T) {
	for name, tc := range map[string]struct {
		failures int
		apart    time.Duration
		hint     string
	}{
		"the intact revision is retained": {3, time.Hour, "supervisord rollback 2 --with-data"},
		"only its backup is retained":     {6, time.Hour, "from before revision 3:"},
		"the failures are weeks apart":    {2, 14 * oneDay, ""},
	} {
		t.Run(name, func(t *testing.T) {
			w := migrated(t, shopAt("v1")...)
			for range tc.failures {
				w.now = w.now.Add(tc.apart)
				w.failMigration("v2")
				w.finishRelease()
			}
			_, err := plan.ChooseRollback(w.Cluster, 0, true, w.now)
			refusal, refused := errors.AsType[*plan.Refusal](err)
			if refused != (tc.hint != "") || (refused && !strings.Contains(refusal.Hint, tc.hint)) {
				t.Fatalf("got %#v, want the hint %q", refusal, tc.hint)
			}
			// An operator can choose the newer data, and then repeat the command without a revision.
			chosen := w.Spec.Revision - 2
			w.rollBack(chosen, true)
			if p, err := plan.ChooseRollback(w.Cluster, 0, true, w.now); err != nil || p.Target.Revision != chosen {
				t.Errorf("a repeated command restores revision %d (%v), want %d", p.Target.Revision, err, chosen)
			}
		})
	}
}
