package plan_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

const awaitsMigration = "pending web: waiting for migrate, which has not completed"

// migrated returns a world in which v1 of services is healthy and its migration has run.
func migrated(t *testing.T, services ...state.Service) *world {
	t.Helper()
	w := newWorld(t)
	w.release(services...)
	for range 3 {
		w.round()
		w.complete("migrate")
		w.ready()
	}
	w.converge()
	return w
}

// migrate releases services and starts their migration.
func (w *world) migrate(services ...state.Service) state.Instance {
	w.t.Helper()
	w.release(services...)
	w.round()
	w.gone()
	w.round()
	job := w.launch("migrate")
	w.now = w.now.Add(time.Second)
	return job
}

// wantRunning checks the active instances of a service by definition, as in "v1:2 v2:1".
func (w *world) wantRunning(service, want string) {
	w.t.Helper()
	counts := map[string]int{}
	for i := range w.Of(service) {
		if i.Active() {
			counts[i.Revision]++
		}
	}
	var got []string
	for _, hash := range slices.Sorted(maps.Keys(counts)) {
		got = append(got, fmt.Sprint(hash, ":", counts[hash]))
	}
	if strings.Join(got, " ") != want {
		w.t.Fatalf("%s runs %q, want %q", service, got, want)
	}
}

func (w *world) wantStage(service string, want state.Stage) {
	w.t.Helper()
	if p, _ := w.Progress.Get(service); p.Stage != want {
		w.t.Fatalf("%s is in the stage %q, want %q", service, p.Stage, want)
	}
}

func (w *world) wantRelease(want state.ReleaseState, reason string) {
	w.t.Helper()
	if s, why := w.stands(w.Spec.Revision); s != want || !strings.Contains(why, reason) {
		w.t.Fatalf("revision %d is %s (%s), want %s (%s)", w.Spec.Revision, s, why, want, reason)
	}
}

func TestReleasePassesItsStagesInOrder(t *testing.T) {
	db := func(hash string) state.Service {
		s := database(func(b *state.Backup) { b.BeforeDeploy = true })
		s.Hash = hash
		return s
	}
	api := func(hash string) state.Service { s := web(hash, 1); s.Name = "api"; return s }
	front := func(hash string) state.Service {
		s := app(hash)
		s.DependsOn = append(s.DependsOn, state.Dependency{Service: "api"})
		return s
	}
	w := migrated(t, db("d1"), migration("v1", 1), api("v1"), front("v1"))
	w.release(db("d1"), migration("v2", 1), api("v2"), front("v2"))
	w.round()
	w.wantStage("web", state.StageBackups)
	if task := w.task(); task.Before != w.Spec.Revision {
		t.Fatalf("the task is %+v", task)
	}
	w.gone()
	w.round()
	w.wantRunning("migrate", "")
	w.finish("")
	w.round()
	w.wantStage("web", state.StageJobs)
	w.complete("migrate")
	w.round()
	w.wantStage("web", state.StageDependencies)
	w.ready()
	w.round()
	w.round()
	w.wantStage("web", state.StageReplacement)
	for range 3 {
		w.ready()
		w.round()
	}
	w.wantStage("web", state.StageMonitoring)
	w.converge()
	w.wantStage("web", "")
}

func TestServiceIsRepairedAndScaledDuringMigration(t *testing.T) {
	w := migrated(t, migration("v1", 1), app("v1"))
	w.migrate(migration("v2", 1), app("v2"))
	w.failNew("v1", "exit 1")
	w.gone()
	w.now = w.now.Add(time.Minute)
	w.wants(w.round(), "place web-1 v1 on a", "place web-2 v1 on a", awaitsMigration)
	w.hold(3)
	w.round()
	w.ready()
	w.wantRunning("web", "v1:3")
	w.complete("migrate")
	w.converge()
	w.wantRunning("web", "v2:3")
}

func TestUnchangedServiceIsRepairedDuringMigration(t *testing.T) {
	w := migrated(t, migration("v1", 1), app("v1"))
	w.migrate(migration("v2", 1), app("v1"))
	w.failNew("v1", "exit 1")
	w.gone()
	w.now = w.now.Add(time.Minute)
	w.wants(w.round(), "place web-1 v1 on a", "place web-2 v1 on a")
}

func TestPromotionWaitsForMigration(t *testing.T) {
	site := func(hash string) state.Service { s := app(hash); s.Ingress = public(hash, 2).Ingress; return s }
	w := migrated(t, migration("v1", 1), site("v1"))
	w.startCanary(.1, migration("v2", 1), site("v2"))
	w.round()
	w.ready()
	w.must(state.Promote{Canary: w.Canary.ID, By: "a test"})
	for range 4 {
		w.round()
		w.ready()
		w.gone()
		w.wantRunning("web", "v1:2")
	}
	w.complete("migrate")
	w.converge()
	w.wantRunning("web", "v2:2")
}

func TestNoRevisionInterruptsMigration(t *testing.T) {
	for name, next := range map[string]func(*world){
		"another migration": func(w *world) { w.release(migration("v3", 1), app("v3")) },
		"without the job":   func(w *world) { w.release(web("v3", 2)) },
		"job has become a worker": func(w *world) {
			job := migration("v2", 1)
			job.Job.Endless = true
			w.release(job, web("v3", 2))
		},
		"renamed job": func(w *world) {
			job := migration("v3", 1)
			job.Name = "schema"
			w.release(job, web("v2", 2))
		},
		"rollback": func(w *world) { w.must(state.RollBack{Revision: w.Spec.Revision, To: w.Rollout.Good, By: "root"}) },
	} {
		t.Run(name, func(t *testing.T) {
			w := migrated(t, migration("v1", 1), app("v1"))
			job := w.migrate(migration("v2", 1), app("v2"))
			next(w)
			for range 4 {
				w.round()
				w.gone()
				w.now = w.now.Add(time.Minute)
			}
			w.wantPhase(job.ID, state.Starting)
			w.wantRunning("migrate", "v2:1")
			w.wantRunning("schema", "")
			w.must(state.Complete{ID: job.ID})
			for range 3 {
				w.round()
				w.gone()
				w.complete("migrate")
				w.complete("schema")
			}
			w.converge()
		})
	}
}

func TestUnchangedMigrationRunsOnceForTwoReleases(t *testing.T) {
	w := migrated(t, migration("v1", 1), app("v1"))
	job := w.migrate(migration("v2", 1), app("v2"))
	w.release(migration("v2", 1), app("v3"))
	w.wants(w.round(), "pending migrate: waiting for migrate-1 to finish, which started before this release", awaitsMigration)
	w.must(state.Complete{ID: job.ID})
	w.converge()
	w.wantPhase(job.ID, state.Done)
}

func TestMigrationWaitsForDatabaseThatStartsFirst(t *testing.T) {
	stateless := func(hash string) state.Service {
		s := postgres(hash)
		s.Stateful = false
		return s
	}
	w := migrated(t, stateless("d1"), needing(migration("v1", 1), "db"), app("v1"))
	w.release(stateless("d2"), needing(migration("v2", 1), "db"), app("v2"))
	w.round()
	w.gone()
	if said := w.round(); !slices.Contains(said, "pending migrate: waiting for db to be updated first") {
		t.Errorf("the round is %q", said)
	}
}

func TestDatabaseIsNotReplacedUnderMigration(t *testing.T) {
	for name, next := range map[string]func(*world){
		"release": func(w *world) { w.release(postgres("d2"), migration("v2", 1), app("v2")) },
		"restart": func(w *world) { w.must(state.RestartService{Service: "db", By: "root"}) },
	} {
		t.Run(name, func(t *testing.T) {
			w := migrated(t, postgres("d1"), migration("v1", 1), app("v1"))
			job := w.migrate(postgres("d1"), migration("v2", 1), app("v2"))
			db := w.newest("db")
			next(w)
			if said := w.round(); !slices.Contains(said, "pending db: waiting for migrate-1 to finish, because it uses db") {
				t.Errorf("the round is %q", said)
			}
			w.wantPhase(db.ID, state.Ready)
			w.must(state.Complete{ID: job.ID})
			w.round()
			w.wantPhase(db.ID, state.Draining)
		})
	}
}

func pausing(s state.Service) state.Service {
	s.Update.OnFailure = state.OnFailurePause
	return s
}

func TestPausedReleaseIsServedByTheGoodRevision(t *testing.T) {
	w := healthy(t, web("v1", 4))
	w.release(pausing(web("v2", 4)))
	w.round()
	w.ready()
	w.round()
	w.gone()
	w.each(state.Assigned, func(id string) state.Command { return state.Fail{ID: id, Reason: "exit 1"} })
	w.gone()
	w.round()
	w.wantRelease(state.ReleasePaused, "exit 1")
	w.wantRunning("web", "v1:3 v2:1")
	w.hold(2)
	w.round()
	w.wantRunning("web", "v1:2")
	w.gone()
	w.hold(5)
	w.round()
	w.ready()
	w.now = w.now.Add(24 * time.Hour)
	w.wantRunning("web", "v1:5")
	w.resume()
	w.converge()
	w.wantRunning("web", "v2:5")
}

func TestStatefulServiceIsNeverDowngradedByRepair(t *testing.T) {
	wiki := func(hash string) state.Service { s := app(hash); s.Stateful, s.Replicas = true, 1; return pausing(s) }
	w := migrated(t, migration("v1", 1), wiki("v1"))
	w.migrate(migration("v2", 1), wiki("v2"))
	w.crash("web")
	w.wants(w.round(), "place web-1 v1 on a", awaitsMigration)
	w.ready()
	w.complete("migrate")
	w.round()
	w.gone()
	w.round()
	w.launch("web")
	w.crash("web")
	w.now = w.now.Add(time.Minute)
	w.wants(w.round(), "state.PauseRollout", "place web-1 v2 on a")
	// Nor does a later release that waits bring back the good definition.
	w.migrate(migration("v3", 1), wiki("v3"))
	w.crash("web")
	w.now = w.now.Add(time.Minute)
	w.round()
	w.wantRunning("web", "v2:1")
}

func TestPausedReleaseUsesNewDefinitionIfTheGoodOneCannotStart(t *testing.T) {
	w := healthy(t, web("v1", 1))
	w.release(pausing(web("v2", 1)))
	w.round()
	w.failNew("v2", "exit 1")
	for range 4 {
		w.round()
		w.failNew("v1", "no such image")
		w.gone()
		w.now = w.now.Add(time.Minute)
	}
	w.round()
	w.wantRunning("web", "v2:1")
}

func TestFullDiskDoesNotBringBackAFailedRevision(t *testing.T) {
	w := healthy(t, web("v1", 1))
	w.release(pausing(web("v2", 1)))
	w.round()
	w.failNew("v2", "exit 1")
	for range 4 {
		w.round()
		w.failNew("v1", "mkdir /var/lib/docker/overlay2/a: no space left on device")
		w.gone()
		w.now = w.now.Add(time.Minute)
	}
	w.round()
	w.wantRunning("web", "v1:1")
}

func TestGoodRevisionFillsInWhileToleratedInstancesFail(t *testing.T) {
	w := healthy(t, web("v1", 2))
	next := web("v2", 2)
	next.Update.OnFailure = state.OnFailureContinue
	w.release(next)
	w.round()
	w.failNew("v2", "exit 1")
	w.failNew("v1", "exit 1")
	for range 13 {
		w.gone()
		w.now = w.now.Add(time.Minute)
		w.round()
		w.failNew("v2", "exit 1")
		w.ready()
	}
	w.wantRunning("web", "v1:2")
	w.wantRelease(state.ReleasePaused, "no progress for 11m10s: web: ")
}

func TestStopFirstWaitsUntilTheOldInstanceIsGone(t *testing.T) {
	const waits = "pending web: waiting for the previous instance to stop"
	beat := func(hash string) state.Service { s := web(hash, 1); s.Update.StopFirst = true; return s }
	w := healthy(t, beat("v1"))
	w.release(beat("v2"))
	w.wants(w.round(), "drain web-1 v1", waits)
	w.release(beat("v3"))
	w.wants(w.round(), waits)
	w.gone()
	w.wants(w.round(), "place web-1 v3 on a")
	w.ready()
	w.converge()
	w.must(state.Fail{ID: w.of("v3"), Reason: "unhealthy"})
	w.wants(w.round(), waits)
}

func TestFailedReleaseBackupPausesTheRelease(t *testing.T) {
	db := database(func(b *state.Backup) { b.BeforeDeploy = true })
	w := migrated(t, db, web("v1", 1))
	w.release(db, web("v2", 1))
	w.round()
	w.finish("disk full")
	w.wantRelease(state.ReleasePaused, "the backup of db before the release failed: disk full")
	w.round()
	w.wantRunning("web", "v1:1")
	w.must(state.ResumeRollout{Revision: w.Spec.Revision}, state.SkipReleaseBackup{Revision: w.Spec.Revision, Service: "db"})
	w.converge()
}

func TestEditRepairsDatabaseThatCannotBeBackedUp(t *testing.T) {
	db := database(func(b *state.Backup) { b.BeforeDeploy = true })
	w := migrated(t, db)
	w.crash("db")
	db.Hash = "d2"
	w.release(db)
	w.round()
	w.wantRunning("db", "d1:1")
	w.crash("db")
	w.now = w.now.Add(time.Minute)
	w.wants(w.round(), "state.SkipReleaseBackup", "place db-1 d2 on a", "pending db: a backup is due and is waiting for a ready instance")
}

func TestStalledReleaseContinuesWithoutOperator(t *testing.T) {
	w := healthy(t, statefulDB("d1"))
	w.release(statefulDB("d2"))
	w.round()
	w.gone()
	w.round()
	w.launch("db")
	w.now = w.now.Add(15 * time.Minute)
	w.wants(w.round(), "state.StallRollout")
	w.wantRelease(state.ReleasePaused, "db: db-1 on a is still starting")
	w.must(state.Observe{ID: w.newest("db").ID, Phase: state.Ready})
	w.converge()
	w.wantRelease(state.ReleaseHealthy, "")
}

func TestFailedScheduledRunDoesNotHoldRelease(t *testing.T) {
	report := func(hash string) state.Service { s := migration(hash, 1); s.Job.Schedule = "0 4 * * *"; return s }
	w := newWorld(t)
	w.release(report("v1"))
	w.converge()
	w.at("2026-01-02 04:00")
	w.round()
	w.crash("migrate")
	w.release(report("v2"))
	w.wants(w.round(), "state.FinishRollout")
}

func TestReleaseFromBeforeStagesFinishes(t *testing.T) {
	register := func(w *world, format int) {
		w.must(state.RegisterHost{Name: "a", Address: "10.0.0.1", CPUs: 4, Memory: 8 << 30, Format: format})
	}
	w := migrated(t, migration("v1", 1), app("v1"))
	register(w, stateformat.Stages-1)
	w.release(migration("v2", 1), app("v2"))
	w.wantStage("web", "")
	w.wants(w.round(), "pending migrate: waiting for migrate-1 to be removed", "pending web: waiting for migrate, which has not completed")
	register(w, state.Format)
	w.round()
	w.gone()
	w.round()
	job := w.launch("migrate")
	w.wants(w.round(), awaitsMigration)
	w.must(state.Complete{ID: job.ID})
	w.converge()
	w.wantRunning("web", "v2:2")
}

func TestServiceThatWasOnceStatefulFailsOver(t *testing.T) {
	was := web("v1", 1)
	was.Stateful = true
	w := healthy(t, was)
	w.host("b")
	w.release(web("v2", 1))
	w.converge()
	w.must(state.LoseHost{Name: w.newest("web").Host})
	w.round()
	if i := w.newest("web"); w.OnLostHost(i) {
		t.Errorf("%s is still %s on its lost host", i.Name, i.Phase)
	}
}

func TestCanaryInstancesGetNoMoreLoadThanStableOnes(t *testing.T) {
	for _, tc := range []struct {
		share        float64
		stable, want int
	}{{.1, 14, 2}, {.2, 7, 2}, {.25, 5, 2}, {.5, 4, 4}, {.1, 9, 1}, {.2, 4, 1}, {.01, 1, 1}} {
		w := healthy(t, public("v1", tc.stable))
		w.startCanary(tc.share, public("v2", tc.stable))
		w.round()
		w.wantRunning("web", fmt.Sprintf("v1:%d v2:%d", tc.stable, tc.want))
	}
}

func TestImagesOfAbortedCanaryAreRetired(t *testing.T) {
	w := healthy(t, public("v1", 1))
	w.startCanary(.1, public("v2", 1))
	w.must(state.EndCanary{Canary: w.Canary.ID})
	if !slices.Equal(w.Retired, []string{"web:v2"}) || w.Keeps("web:v2") {
		t.Errorf("retired %q", w.Retired)
	}
	w.startCanary(.1, public("v2", 1))
	if !w.Keeps("web:v2") {
		t.Error("the image of a running canary may be removed")
	}
}
