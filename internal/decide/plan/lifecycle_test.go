package plan_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

func plainWorker(hash string) state.Service {
	return state.Service{Name: "worker", Hash: hash, Replicas: 1, Job: &state.Job{Endless: true}, Container: state.Container{Image: hash}}
}

func statefulDB(hash string) state.Service {
	return state.Service{Name: "db", Hash: hash, Replicas: 1, Stateful: true, Container: state.Container{Image: hash}}
}

// converge plans, starts and removes instances until the active release is healthy.
func (w *world) converge() {
	w.t.Helper()
	for range 10 {
		w.round()
		w.ready()
		w.gone()
		w.now = w.now.Add(state.DefaultMonitor)
	}
	if w.Rollout.Revision != 0 {
		w.t.Fatalf("revision %d is not healthy", w.Rollout.Revision)
	}
}

// newest returns the active instance of a service that was placed last.
func (w *world) newest(service string) (last state.Instance) {
	w.t.Helper()
	for i := range w.Of(service) {
		if i.Active() && !i.PlacedAt.Before(last.PlacedAt) {
			last = i
		}
	}
	if last.ID == "" {
		w.t.Fatalf("%s has no active instance", service)
	}
	return last
}

// launch starts the container of a service's newest instance.
func (w *world) launch(service string) state.Instance {
	w.t.Helper()
	i := w.newest(service)
	w.must(state.Observe{ID: i.ID, Phase: state.Starting, Container: i.ID})
	return i
}

func (w *world) crash(service string) {
	w.t.Helper()
	w.must(state.Fail{ID: w.newest(service).ID, Reason: "exit code 1"})
	w.gone()
}

func (w *world) wantPhase(id string, want state.Phase) {
	w.t.Helper()
	if i, _ := w.Instances.Get(id); i.Phase != want {
		w.t.Fatalf("%s is %q, want %q", id, i.Phase, want)
	}
}

func TestRollbackKeepsWorkerSupervised(t *testing.T) {
	for _, format := range []int{stateformat.Floor, state.Format} {
		t.Run(fmt.Sprint("format ", format), func(t *testing.T) {
			w := newWorld(t)
			w.must(state.RegisterHost{Name: "a", Address: "10.0.0.1", CPUs: 4, Memory: 8 << 30, Format: format})
			w.release(plainWorker("v1"))
			w.converge()
			w.release(plainWorker("v2"))
			w.converge()
			w.must(state.RollBack{Revision: 3, To: 2, By: "root"})
			w.wants(w.round(), "place worker-1 v1 on a")
			w.converge()
			w.crash("worker")
			w.wants(w.round(), "place worker-1 v1 on a")
		})
	}
}

func TestRollbackOfAnotherServiceKeepsWorkerSupervised(t *testing.T) {
	w := newWorld(t)
	w.release(plainWorker("v1"), web("v1", 1))
	w.converge()
	w.release(plainWorker("v1"), web("v2", 1))
	w.round()
	w.crash("web")
	w.wants(w.round(), "state.RollBack")
	w.converge()
	w.crash("worker")
	w.wants(w.round(), "place worker-1 v1 on a")
}

func TestRollbackDoesNotRerunUnchangedOneShot(t *testing.T) {
	w := newWorld(t)
	w.release(plainWorker("v1"), web("v1", 1))
	w.converge()
	w.release(plainWorker("v1"), web("v2", 1))
	w.round()
	w.complete("worker")
	w.crash("web")
	w.wants(w.round(), "state.RollBack")
}

func TestExitedWorkerStaysDownUntilStarted(t *testing.T) {
	for _, cmd := range []state.Command{
		state.StartService{Service: "worker", By: "root"},
		state.RestartService{Service: "worker", By: "root"},
	} {
		t.Run(state.Kind(cmd), func(t *testing.T) {
			w := newWorld(t)
			w.release(plainWorker("v1"), web("v1", 1))
			w.converge()
			w.release(plainWorker("v1"), web("v2", 1))
			w.converge()
			w.now = w.now.Add(time.Hour)
			w.complete("worker")
			w.wants(w.round())
			if exit, _ := w.ExitOf("worker"); !exit.Unexpected {
				t.Errorf("exit after an hour: %+v", exit)
			}
			w.must(cmd)
			w.wants(w.round(), "drain worker-1 v1", "place worker-2 v1 on a")
		})
	}
}

func TestScaledWorkerIsSupervisedAfterCleanExit(t *testing.T) {
	w := newWorld(t)
	w.release(plainWorker("v1"))
	w.converge()
	w.complete("worker")
	w.must(state.Hold{Service: "worker", Count: new(2)})
	w.converge()
	w.must(state.Hold{Service: "worker"})
	w.converge()
	w.crash("worker")
	w.wants(w.round(), "place worker-1 v1 on a")
}

func TestReleaseFailsIfLongRunningWorkerExitsImmediately(t *testing.T) {
	w := newWorld(t)
	w.release(plainWorker("v1"))
	w.converge()
	w.now = w.now.Add(time.Hour)
	w.release(plainWorker("v2"))
	w.round()
	w.must(state.Complete{ID: w.launch("worker").ID})
	w.converge()
	if r, _ := w.Releases.Get(state.ReleaseKey(3)); r.State != state.ReleaseFailed || w.newest("worker").Revision != "v1" {
		t.Errorf("the release is %s, and revision %s runs", r.State, w.newest("worker").Revision)
	}
}

func TestOneShotReplacesItsPredecessor(t *testing.T) {
	w := newWorld(t)
	w.release(plainWorker("v1"))
	w.converge()
	w.release(plainWorker("v2"))
	w.round()
	w.must(state.Complete{ID: w.launch("worker").ID})
	w.wants(w.round(), "drain worker-1 v1")
	w.wants(w.round(), "state.FinishRollout")
}

func TestAutomaticRollbackWaitsForStartingStatefulInstance(t *testing.T) {
	for name, before := range map[string][]state.Service{
		"changed": {web("v1", 1), statefulDB("d1")},
		"added":   {web("v1", 1)},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.release(before...)
			w.converge()
			w.release(web("v2", 1), statefulDB("d2"))
			w.round()
			w.gone()
			w.round()
			db := w.launch("db")
			w.crash("web")
			for range 3 {
				w.round()
				w.now = w.now.Add(time.Hour)
			}
			if !w.RolledBackAutomatically() {
				t.Fatal("the release was not rolled back")
			}
			w.wantPhase(db.ID, state.Starting)
			w.must(state.Observe{ID: db.ID, Phase: state.Ready, Container: db.ID})
			w.round()
			w.wantPhase(db.ID, state.Draining)
		})
	}
}

func TestDeployReplacesStartingStatefulInstanceAfterStartTimeout(t *testing.T) {
	w := newWorld(t)
	w.release(statefulDB("d1"))
	w.round()
	db := w.launch("db")
	w.release(statefulDB("d2"))
	w.wants(w.round(), "pending db: waiting for db-1 to become ready before replacing it")
	w.now = w.now.Add(state.DefaultReadyWithin)
	w.round()
	w.wantPhase(db.ID, state.Draining)
}

func TestAutomaticRollbackLetsMigrationFinish(t *testing.T) {
	w := newWorld(t)
	w.release(web("v1", 1))
	w.converge()
	w.release(web("v2", 1), migration("v2", 1))
	w.round()
	job := w.launch("migrate")
	w.crash("web")
	w.wants(w.round(), "state.RollBack")
	w.round()
	w.wantPhase(job.ID, state.Starting)
}

func TestReleaseIsNotHealthyWhileStatefulInstanceIsUnhealthy(t *testing.T) {
	w := newWorld(t)
	w.release(statefulDB("d1"))
	w.round()
	w.ready()
	w.makeUnhealthy("db-1")
	w.now = w.now.Add(time.Hour)
	w.wants(w.round())
	w.recover()
	w.wants(w.round(), "state.FinishRollout")
}

func TestReleaseWaitsForAddedReplicas(t *testing.T) {
	w := newWorld(t)
	w.release(web("v1", 1))
	w.converge()
	w.release(web("v1", 2))
	w.wants(w.round(), "place web-2 v1 on a")
	w.now = w.now.Add(time.Hour)
	w.wants(w.round(), "state.StallRollout")
	finish := state.Proposal{At: w.now, Commands: []state.Command{state.FinishRollout{Revision: 3, Verify: true}}}
	if _, errs := state.Apply(w.Cluster, w.Index+1, finish); errs[0] == nil {
		t.Error("the state accepts a healthy release with 1 of 2 instances")
	}
	w.ready()
	w.now = w.now.Add(state.DefaultMonitor)
	w.wants(w.round(), "state.FinishRollout")
}

func TestServicesStopInReverseDependencyOrder(t *testing.T) {
	for name, shutDown := range map[string]func(*world){
		"removed": func(w *world) { w.release() },
		"stopped": func(w *world) {
			w.must(state.StopService{Service: "worker", By: "root"}, state.StopService{Service: "db", By: "root"})
		},
	} {
		for _, hangs := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, worker hangs: %v", name, hangs), func(t *testing.T) {
				worker := plainWorker("v1")
				worker.DependsOn = []state.Dependency{{Service: "db"}}
				w := newWorld(t)
				w.release(statefulDB("d1"), worker)
				w.converge()
				db, dependent := w.newest("db"), w.newest("worker")
				shutDown(w)
				w.round()
				w.round()
				w.wantPhase(dependent.ID, state.Draining)
				w.wantPhase(db.ID, state.Ready)
				if hangs {
					w.now = w.now.Add(10 * time.Minute)
				} else {
					w.gone()
				}
				w.round()
				w.wantPhase(db.ID, state.Draining)
			})
		}
	}
}

func TestReleaseWithDisabledJobFinishes(t *testing.T) {
	job := migration("v1", 1)
	job.Replicas = 0
	w := newWorld(t)
	w.release(job)
	w.wants(w.round(), "state.FinishRollout")
}

func TestScheduledJobTimesOut(t *testing.T) {
	job := migration("v1", 1)
	job.Job.Schedule, job.Job.Timeout = "@every 1h", 10*time.Minute
	w := newWorld(t, job)
	w.must(state.RunJob{Service: "migrate", By: "root"})
	w.round()
	run := w.launch("migrate")
	w.now = w.now.Add(job.Job.Timeout - time.Second)
	w.wants(w.round())
	w.now = w.now.Add(time.Second)
	w.wants(w.round(), "state.Fail")
	w.wantPhase(run.ID, state.Failed)
	if got, _ := w.Jobs.Get("migrate"); got.State != state.JobFailed || got.Why != "timed out after 10m0s (x-schedule.timeout)" {
		t.Errorf("run: %+v", got)
	}
	w.gone()
	w.now = w.now.Add(time.Hour)
	w.wants(w.round(), "state.RunJob", "place migrate-1 v1 on a")
}

func TestMigrationWaitsForBackup(t *testing.T) {
	w := backedUp(t, nil)
	w.must(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a", By: "root"})
	w.release(unguarded(), migration("v1", 1))
	const waiting = "pending migrate: waiting for the backup of db to finish"
	w.wants(w.round(), "state.Note", waiting)
	w.wants(w.round(), waiting)
	if got := w.last(state.EventJobWaiting); got != "migrate is waiting for the backup of db to finish" {
		t.Errorf("event: %q", got)
	}
	w.must(state.FinishTask{ID: w.task().ID, Service: "db", Record: &state.BackupRecord{}})
	w.wants(w.round(), "place migrate-1 v1 on a")
}

func TestMigrationDoesNotWaitForUnrelatedBackup(t *testing.T) {
	own, job := unguarded(), migration("v1", 1)
	own.Name, job.DependsOn = "orders", []state.Dependency{{Service: "orders"}}
	w := newWorld(t, database(nil), own)
	w.converge()
	w.must(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a", By: "root"})
	w.release(database(nil), own, job)
	w.wants(w.round(), "place migrate-1 v1 on a")
}

func TestScheduledBackupWaitsForMigrationUpToAnHour(t *testing.T) {
	w := backedUp(t, nil)
	w.at("2026-01-03 02:59")
	w.release(unguarded(), migration("v1", 1))
	w.round()
	w.at("2026-01-03 03:58")
	w.wants(w.round(), "pending db: a backup is due and is waiting for migrate-1 to finish, because it uses db")
	w.at("2026-01-03 03:59")
	w.wants(w.round(), "state.BeginTask", "state.StallRollout")
}

func TestScheduledBackupWaitsForFormerMigration(t *testing.T) {
	worker := migration("v1", 1)
	worker.Job = &state.Job{Endless: true}
	for name, next := range map[string][]state.Service{"removed": {database(nil)}, "now a worker": {database(nil), worker}} {
		t.Run(name, func(t *testing.T) {
			w := backedUp(t, nil)
			w.at("2026-01-03 02:59")
			w.release(unguarded(), migration("v1", 1))
			w.round()
			w.launch("migrate")
			w.release(next...)
			w.at("2026-01-03 03:01")
			w.round()
			if task, begun := w.Tasks.Get("db"); begun {
				t.Errorf("%+v runs alongside the migration", task)
			}
		})
	}
}
