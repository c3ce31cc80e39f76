package plan_test

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func migration(hash string, attempts int) state.Service {
	return state.Service{Name: "migrate", Hash: hash, Replicas: 1, Job: &state.Job{Attempts: attempts}, Container: state.Container{Image: "web:" + hash}}
}

// app returns a service that depends on a migration.
func app(hash string) state.Service {
	s := web(hash, 2)
	s.DependsOn = []state.Dependency{{Service: "migrate", Completed: true}}
	return s
}

// empty returns a world with no revision to roll back to.
func empty(t *testing.T) *world {
	w := &world{t: t, Cluster: state.New(), now: epoch}
	w.must(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "10.0.0.1", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	return w
}

// complete makes all running instances of a service exit with code 0.
func (w *world) complete(service string) {
	w.t.Helper()
	for i := range w.Of(service) {
		if i.Active() {
			w.must(state.Complete{ID: i.ID})
		}
	}
}

func TestAJobRunsOnceForEachReleaseBeforeWhatWaitsForIt(t *testing.T) {
	w := newWorld(t)
	w.release(migration("v1", 1), app("v1"))
	waiting := "pending web: waiting for migrate, which has not completed"
	w.wants(w.round(), "place migrate-1 v1 on a", waiting)
	w.ready()
	w.wants(w.round(), waiting)
	w.complete("migrate")
	w.wants(w.round(), "place web-1 v1 on a", "place web-2 v1 on a")
	w.ready()
	w.now = w.now.Add(state.DefaultMonitor)
	w.wants(w.round(), "state.FinishRollout")
	w.wants(w.round())

	// The old instances serve until the job of the next release has completed.
	w.release(migration("v1", 1), app("v2"))
	w.wants(w.round(), "drain migrate-1 v1", "pending migrate: waiting for migrate-1 to be removed", waiting)
	w.gone()
	w.wants(w.round(), "place migrate-1 v1 on a", waiting)
	if n := count(w.Cluster, state.Ready); n != 2 {
		t.Fatalf("%d instances serve", n)
	}
	w.complete("migrate")
	w.wants(w.round(), "place web-3 v2 on a")
}

func TestFailedJobTriggersRollback(t *testing.T) {
	w := newWorld(t)
	w.release(migration("v1", 1), app("v1"))
	w.round()
	w.complete("migrate")
	w.round()
	w.ready()
	w.now = w.now.Add(state.DefaultMonitor)
	w.round()

	w.release(migration("v2", 1), app("v2"))
	w.round()
	w.gone()
	w.round()
	w.failNew("v2", "exit code 1")
	if said := w.round(); len(said) == 0 || said[0] != "state.RollBack" {
		t.Fatalf("the round said %q", said)
	}
	if s, why := w.stands(3); s != state.ReleaseFailed || !strings.Contains(why, "migrate-1 on a failed: exit code 1") {
		t.Errorf("the release is %s: %s", s, why)
	}
	// A rollback does not rerun the migration of the earlier release.
	w.gone()
	for range 3 {
		w.now = w.now.Add(state.DefaultMonitor)
		for _, step := range w.round() {
			if strings.HasPrefix(step, "place") {
				t.Errorf("%s", step)
			}
		}
	}
	if n := count(w.Cluster, state.Ready); n != 2 || w.Rollout.Revision != 0 {
		t.Errorf("%d serve, rollout %+v", n, w.Rollout)
	}
}

// A scheduled job runs at its times, never overlaps an earlier run, and catches
// up missed times with one run.
func TestAScheduledJobRunsAtItsTimesAndNotWithReleases(t *testing.T) {
	w := empty(t)
	report := migration("v1", 1)
	report.Job.Schedule = "@hourly"
	w.release(report, web("v1", 1))
	w.wants(w.round(), "state.ScheduleJob", "place web-1 v1 on a")
	w.ready()
	w.now = w.now.Add(state.DefaultMonitor)
	w.wants(w.round(), "state.FinishRollout")
	w.now = w.now.Add(time.Hour)
	w.wants(w.round(), "state.RunJob", "place migrate-1 v1 on a")
	w.wants(w.round())

	// A release lets the current run finish, and the next scheduled run waits
	// for it.
	w.release(report, web("v2", 1))
	for _, step := range w.round() {
		if strings.Contains(step, "migrate") {
			t.Errorf("the release did %s", step)
		}
	}
	w.now = w.now.Add(3 * time.Hour)
	if said := strings.Join(w.round(), "\n"); !strings.Contains(said, "pending migrate: the next run is due and is waiting for the previous run to finish") {
		t.Errorf("the round said %s", said)
	}
	w.complete("migrate")
	runs := 0
	for range 5 {
		for _, step := range w.round() {
			if step == "state.RunJob" {
				runs++
			}
		}
		w.gone()
		w.complete("migrate")
	}
	if runs != 1 {
		t.Errorf("%d runs caught up on three times that were missed", runs)
	}
}

func TestAJobIsTriedAsOftenAsItMay(t *testing.T) {
	w := empty(t)
	w.release(migration("v1", 2))
	w.round()
	w.failNew("v1", "no database yet")
	w.gone()
	w.now = w.now.Add(time.Minute)
	w.wants(w.round(), "place migrate-1 v1 on a")
	w.failNew("v1", "no database at all")
	w.gone()
	w.now = w.now.Add(time.Minute)
	w.wants(w.round(), "state.PauseRollout")
	w.now = w.now.Add(time.Hour)
	w.wants(w.round())

	w.must(state.RunJob{Service: "migrate", By: "a test"})
	w.wants(w.round(), "place migrate-1 v1 on a")
	w.complete("migrate")
	w.resume()
	w.wants(w.round(), "state.FinishRollout")
}

// Without a restart policy, docker compose does not restart an exited
// container.
func TestExitedJobIsNotReplaced(t *testing.T) {
	w := newWorld(t)
	seed := web("v1", 1)
	seed.Job = &state.Job{Endless: true}
	w.release(seed)
	w.wants(w.round(), "place web-1 v1 on a")
	w.ready()
	w.must(state.Fail{ID: "web-1.4", Reason: "exit code 1"})
	w.gone()
	w.now = w.now.Add(time.Minute)
	w.round()
	w.complete("web")
	w.now = w.now.Add(time.Hour)
	for range 3 {
		for _, step := range w.round() {
			if strings.HasPrefix(step, "place") {
				t.Error(step)
			}
		}
	}
}

// Instances that share data on a host all stay on that host, even while it is
// lost.
func TestInstancesThatShareDataOfAHostStayThere(t *testing.T) {
	w := empty(t)
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	s := web("v1", 3)
	s.OneHost = true
	w.release(s)
	w.wants(w.round(), "place web-1 v1 on a", "place web-2 v1 on a", "place web-3 v1 on a")
	w.ready()
	w.must(state.LoseHost{Name: "a", Why: "a test"})
	for _, step := range w.round() {
		if strings.HasSuffix(step, " on b") {
			t.Errorf("%s, where the data is not", step)
		}
	}
}

func TestScheduledRunWaitsForARestartDuringAnotherServicesStall(t *testing.T) {
	db := state.Service{Name: "db", Hash: "d1", Replicas: 1, Stateful: true}
	report := state.Service{
		Name: "report", Hash: "r1", Replicas: 1, Job: &state.Job{Attempts: 1, Schedule: "@yearly"},
		DependsOn: []state.Dependency{{Service: "db", Healthy: true}},
	}
	w := empty(t)
	w.release(db, report, web("v1", 1))
	for range 4 {
		w.round()
		w.ready()
		w.now = w.now.Add(state.DefaultMonitor)
	}
	w.release(db, report, web("v2", 1))
	w.round()
	w.must(state.StallRollout{Revision: w.Rollout.Revision, Why: "web does not fit"})
	w.must(state.RestartService{Service: "db", By: "root"}, state.RunJob{Service: "report", By: "schedule"})
	if steps := strings.Join(w.round(), "\n"); !strings.Contains(steps, "drain db-1") || strings.Contains(steps, "place report-1") {
		t.Errorf("want the restart without the run, got:\n%s", steps)
	}
}
