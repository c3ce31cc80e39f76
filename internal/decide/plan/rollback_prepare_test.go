package plan_test

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// loadingRollback returns a world that runs v3, and whose rollback with data to v2 has started its load.
func loadingRollback(t *testing.T) *world {
	t.Helper()
	w := migrated(t, shopAt("v2")...)
	w.deployShop("v3")
	w.prepareRollback(0)
	w.round()
	if task := w.task(); !task.ForRollback {
		t.Fatalf("the task is %+v", task)
	}
	return w
}

func (w *world) prepareRollback(revision uint64) {
	w.t.Helper()
	p, err := plan.ChooseRollback(w.Cluster, revision, true, w.now)
	if err != nil {
		w.t.Fatal(err)
	}
	w.must(p.Start(w.Cluster))
}

func (w *world) reportLoaded() {
	w.t.Helper()
	w.must(state.ReportLoaded{Task: w.task().ID, Service: "db"})
	w.now = w.now.Add(time.Second)
	w.round()
}

// awaitCommit lets the instances follow the plan until the swap is committed.
func (w *world) awaitCommit() {
	w.t.Helper()
	for range 12 {
		if w.task().Committed {
			return
		}
		w.ready()
		w.gone()
		w.round()
	}
	w.t.Fatalf("the swap is not committed: %+v", w.task())
}

func (w *world) wantCode(version string) {
	w.t.Helper()
	if got := w.Spec.Services["web"].Hash; got != version {
		w.t.Fatalf("web is defined as %s, want %s", got, version)
	}
}

func TestRollbackLoadsThenChangesCodeThenSwaps(t *testing.T) {
	w := loadingRollback(t)
	first := w.task().ID
	w.now = w.now.Add(3 * time.Hour)
	w.prepareRollback(0)
	w.must(state.TakeLock{Name: plan.DeployLock(w.Cluster, "next"), Owner: "ci", For: time.Minute})
	w.round()
	w.wantCode("v3")
	if queue := plan.DeployQueue(w.Cluster); w.task().ID != first || !strings.Contains(queue[0].Awaits, "rollback") {
		t.Errorf("after the command was repeated, the task is %+v and the queue %+v", w.task(), queue)
	}
	w.reportLoaded()
	w.wantCode("v2")
	w.awaitCommit()
	for i := range w.Of("web") {
		if i.Revision != "v2" {
			t.Errorf("the swap is committed while %s runs %s", i.Name, i.Revision)
		}
	}
	w.finishRelease()
	w.wantRelease(state.ReleaseHealthy, "")
}

func TestFailedLoadChangesNothing(t *testing.T) {
	w := loadingRollback(t)
	before := w.Spec.Revision
	w.finish("the disk is full")
	w.round()
	w.wantNoRestore()
	if p := w.RollbackFrom(before); w.Spec.Revision != before || !strings.Contains(p.Error, "the disk is full") {
		t.Errorf("revision %d is active after %+v", w.Spec.Revision, p)
	}
}

func TestRejectedSwapBringsTheCodeBack(t *testing.T) {
	w := loadingRollback(t)
	replaced := w.Spec.Revision
	w.reportLoaded()
	w.awaitCommit()
	w.must(state.FinishTask{ID: w.task().ID, Service: "db", Error: "the database is in use", Unchanged: true})
	w.converge()
	w.wantCode("v3")
	if r, _ := w.Releases.Get(state.ReleaseKey(replaced)); w.NeedsMigration(r) {
		t.Error("the migration counts as undone, although no data was restored")
	}
	for e := range w.Events.Values() {
		if e.Kind == state.EventRestoreFailed && e.Reason != "the database is in use" {
			t.Errorf("the failure is reported again, with the reason %q", e.Reason)
		}
	}
}

func TestDoubtfulSwapPausesTheRollback(t *testing.T) {
	w := loadingRollback(t)
	w.reportLoaded()
	w.awaitCommit()
	w.finish("the standby has taken over")
	w.round()
	w.wantRelease(state.ReleasePaused, "may have happened")
}

func TestEditCancelsALoadingRollback(t *testing.T) {
	w := loadingRollback(t)
	before := w.Spec.Revision
	w.release(shopAt("v4")...)
	w.round()
	w.wantNoRestore()
	if p := w.RollbackFrom(before); !strings.Contains(p.Error, "came in between") {
		t.Errorf("the rollback is %+v", p)
	}
}

func TestLoadingRollbackOutlastsAnAutomaticOne(t *testing.T) {
	w := migrated(t, shopAt("v2")...)
	good := w.Spec.Revision
	w.release(shopAt("v3")...)
	intact := w.startMigration("v3")
	w.prepareRollback(good)
	w.round()
	w.wantNoRestore()
	w.crash("migrate")
	w.converge()
	w.reportLoaded()
	w.awaitCommit()
	if task := w.task(); task.Backup != intact {
		t.Errorf("the task is %+v, want a restore of %s", task, intact)
	}
}

func TestRollbackThatRepairsTheDatabaseChangesCodeFirst(t *testing.T) {
	w := migrated(t, shopAt("v2")...)
	next := shopAt("v3")
	next[0].Hash = "broken"
	w.release(next...)
	w.round()
	w.finish("")
	p, err := plan.ChooseRollback(w.Cluster, w.Spec.Revision-1, true, w.now)
	if err != nil || len(p.Loads(w.Cluster)) != 1 {
		t.Fatalf("with a working database, it loads %v: %v", p.Loads(w.Cluster), err)
	}
	w.crash("db")
	if loads := p.Loads(w.Cluster); len(loads) > 0 {
		t.Errorf("it waits to load %v into a database that is down", loads)
	}
	w.must(state.LoseHost{Name: w.HomeOf(w.Spec.Services["db"]), Why: "no contact"})
	if len(p.Loads(w.Cluster)) != 1 {
		t.Error("it changes the code first, although the data's host is lost")
	}
}

func TestWaitingRollbackStartsNoRestoreTests(t *testing.T) {
	tested := func(version string) []state.Service {
		all := shopAt(version)
		all[0].Backup.Verify = "* * * * *"
		return all
	}
	w := migrated(t, tested("v2")...)
	w.release(tested("v3")...)
	w.finishRelease()
	w.now = w.now.Add(2 * time.Minute)
	w.round()
	if task := w.task(); !task.IsScheduledRestoreTest() {
		t.Fatalf("the task is %+v", task)
	}
	w.rollBack(0, true)
	for range 3 {
		w.round()
		w.now = w.now.Add(time.Second)
		if task, busy := w.Tasks.Get("db"); busy {
			t.Fatalf("while the code is being replaced, the task is %+v", task)
		}
	}
}

func TestFailedReleaseDoesNotReturnToAnUndoneMigration(t *testing.T) {
	w := migrated(t, shopAt("v2")...)
	earlier := w.Spec.Revision
	w.deployShop("v3")
	// A target that was never healthy leaves v3 as the last good revision.
	target, _ := w.Releases.Get(state.ReleaseKey(earlier))
	target.State = state.ReleaseSuperseded
	w.Releases = w.Releases.Put(state.ReleaseKey(target.Revision), target)
	w.prepareRollback(target.Revision)
	w.round()
	w.reportLoaded()
	w.awaitCommit()
	w.finish("")
	w.release(shopAt("v4")...)
	w.startMigration("v4")
	w.crash("migrate")
	w.round()
	w.wantRelease(state.ReleasePaused, "lacks the migration")
}
