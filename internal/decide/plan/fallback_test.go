package plan_test

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// spin runs n rounds in which all new instances become ready, and returns the last round.
func (w *world) spin(n int, step time.Duration) (last []string) {
	for range n {
		last = w.round()
		w.ready()
		w.goneFromLiveHosts()
		w.now = w.now.Add(step)
	}
	return last
}

// dump logs the release and its instances.
func (w *world) dump(last []string) {
	w.t.Helper()
	s, why := w.stands(w.Spec.Revision)
	w.t.Logf("release %s (%s); round %q", s, why, last)
	for i := range w.Instances.Values() {
		w.t.Logf("  %s %s %s %s on %s", i.Name, i.Revision, i.Role, i.Phase, i.Host)
	}
}

func TestToleratedFailureOnFullHostDoesNotBlockRollout(t *testing.T) {
	w := healthy(t, sized("v1", 4, 2))
	next := sized("v2", 4, 2)
	next.Update.OnFailure = state.OnFailureContinue
	w.release(next)
	w.round()
	w.gone()
	w.round()
	w.failNew("v2", "transient")
	w.gone()
	last := w.spin(120, time.Minute)
	if w.Rollout.Revision != 0 {
		w.dump(last)
		t.Error("the release has not ended")
	}
}

func TestRepairBacksOff(t *testing.T) {
	w := healthy(t, web("v1", 2))
	next := web("v2", 2)
	next.Update.OnFailure = state.OnFailureContinue
	w.release(next)
	w.round()
	placed := 0
	for range 60 {
		w.failNew("v2", "db down")
		w.failNew("v1", "db down")
		w.gone()
		w.now = w.now.Add(time.Second)
		w.round()
		placed += count(w.Cluster, state.Assigned)
	}
	f, _ := w.Failures.Get("web")
	if placed > 20 {
		t.Errorf("%d placements in 60s, streak %d, retry in %s", placed, f.Count, f.Retry.Sub(w.now))
	}
}

func TestNewDefinitionDoesNotInheritBackoffOfFallback(t *testing.T) {
	w := migrated(t, migration("v1", 1), app("v1"))
	w.migrate(migration("v2", 1), app("v2"))
	for range 90 {
		w.failNew("v1", "the bug that v2 fixes")
		w.gone()
		w.now = w.now.Add(time.Second)
		w.round()
	}
	w.failNew("v1", "bug")
	w.gone()
	w.complete("migrate")
	start := w.now
	for n := 0; n < 1000 && w.Working("web") == 0; n++ {
		w.spin(1, time.Second)
	}
	if d := w.now.Sub(start); d > 5*time.Second {
		t.Errorf("v2 started %s after the migration", d)
	}
}

func TestEditRepairsDependencyOfDatabaseThatCannotBeBackedUp(t *testing.T) {
	db := needing(database(func(b *state.Backup) { b.BeforeDeploy = true }), "web")
	db.DependsOn[0].Healthy = true
	w := migrated(t, db, web("v1", 1))
	w.crash("db")
	w.crash("web")
	w.release(db, web("v2", 1))
	var last []string
	for range 120 {
		last = w.round()
		w.failNew("v1", "broken")
		w.ready()
		w.gone()
		w.now = w.now.Add(time.Minute)
	}
	if w.Rollout.Revision != 0 {
		w.dump(last)
		t.Error("the release has not ended")
	}
}

func TestGlobalServiceWithDataIsNotDowngraded(t *testing.T) {
	g := func(hash string) state.Service {
		s := pausing(global(hash))
		s.Update.StopFirst = true
		s.Container.Mounts = []state.Mount{{Type: "volume", Source: "data", Target: "/data"}}
		return s
	}
	w := migrated(t, g("v1"))
	name := g("v1").Name
	w.release(g("v2"))
	w.spin(2, time.Second)
	w.wantRunning(name, "v2:1")
	w.crash(name)
	last := w.spin(2, time.Second)
	if w.newest(name).Revision == "v1" {
		w.dump(last)
		t.Error("v1 runs on the data of v2")
	}
}

func TestRequestedJobWaitsForItsMigration(t *testing.T) {
	seed := migration("s1", 1)
	seed.Name, seed.DependsOn = "seed", []state.Dependency{{Service: "migrate", Completed: true}}
	w := newWorld(t)
	w.release(migration("v1", 1), seed, app("v1"))
	for range 4 {
		w.round()
		w.complete("migrate")
		w.complete("seed")
	}
	w.converge()
	w.migrate(migration("v2", 1), seed, app("v2"))
	w.must(state.RunJob{Service: "seed", By: "root"})
	last := w.spin(2, time.Second)
	for i := range w.Of("seed") {
		if i.Active() {
			w.dump(last)
			t.Error("seed runs beside the migration that it depends on")
		}
	}
}

func TestWorkerIsRepairedAfterItsSuccessorExited(t *testing.T) {
	w := healthy(t, plainWorker("v1"))
	name := plainWorker("v1").Name
	w.now = w.now.Add(time.Hour)
	w.release(pausing(plainWorker("v2")))
	w.round()
	w.must(state.Complete{ID: w.launch(name).ID})
	w.spin(2, time.Second)
	w.failNew("v1", "oom")
	last := w.spin(5, time.Minute)
	if w.Working(name) == 0 {
		w.dump(last)
		t.Error("the service is down")
	}
}

func TestPendingAdoptionHasNoDeadline(t *testing.T) {
	w := &world{t: t, Cluster: state.New(), now: epoch}
	w.must(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "10.0.0.1", CPUs: 4, Memory: 8 << 30, Surveys: true, Format: state.Format})
	w.must(state.SetSpec{By: "an edit", Spec: state.Spec{Project: "shop", Hash: "x", Services: map[string]state.Service{"web": webOf2}}})
	w.sees("web")
	last := w.spin(15, time.Minute)
	if w.Rollout.Stalled {
		w.dump(last)
		t.Error("the release is paused")
	}
}

func TestLowerCountWaitsForMigration(t *testing.T) {
	w := migrated(t, migration("v1", 1), func() state.Service { s := app("v1"); s.Replicas = 4; return s }())
	one := app("v2")
	one.Replicas = 1
	w.migrate(pausing(migration("v2", 1)), one)
	w.failNew("v1", "lost")
	w.spin(3, time.Minute)
	w.wantRunning("web", "v1:4")
}

func TestRecoveryDuringPauseDoesNotDowngrade(t *testing.T) {
	w := healthy(t, statefulDB("d1"))
	w.host("b")
	w.release(pausing(statefulDB("d2")))
	w.spin(3, time.Second)
	w.wantRunning("db", "d2:1")
	w.must(state.PauseRollout{Revision: w.Spec.Revision, Why: "another service failed"})
	w.spin(2, 24*time.Hour)
	w.must(state.LoseHost{Name: "a"})
	w.must(state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: "b", Empty: true})
	task, _ := w.Tasks.Get("db")
	w.must(state.FinishTask{Service: "db", ID: task.ID})
	last := w.spin(2, time.Second)
	if w.newest("db").Revision != "d2" {
		w.dump(last)
		t.Errorf("downgrade; Ran=%v", w.Rollout.Ran)
	}
}

func pairedWorld(t *testing.T, db state.Service) *world {
	w := migrated(t, db, web("v1", 1))
	for _, h := range []string{"a", "b", "c"} {
		w.must(state.RegisterHost{Name: h, Address: "10.0.0.1", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	}
	w.must(state.AssignStandby{Service: "db", Host: "b"})
	step := func(s state.PairStep) {
		p, _ := w.Pairs.Get("db")
		i, _ := w.PrimaryOf("db")
		w.must(state.AdvancePair{Service: "db", Version: p.Version, Step: s, Instance: i.ID, Streaming: true})
	}
	step(state.StepOffer)
	step(state.StepBuilt)
	w.spin(2, time.Second)
	step(state.StepReport)
	step(state.StepJoin)
	step(state.StepSynced)
	return w
}

func TestStandbyRestartsWithDefinitionOfHeldPrimary(t *testing.T) {
	db := func(hash string) state.Service {
		s := database(func(b *state.Backup) { b.BeforeDeploy = true })
		s.Hash, s.Database = hash, &state.Database{Engine: "postgres", Standby: true}
		return s
	}
	w := pairedWorld(t, db("d1"))
	w.release(db("d2"), web("v1", 1))
	w.round()
	w.finish("disk full")
	sb, _ := w.StandbyOf("db")
	w.must(state.Fail{ID: sb.ID, Reason: "reboot"})
	last := w.spin(5, time.Minute)
	if sb, _ = w.StandbyOf("db"); sb.Revision != "d1" {
		w.dump(last)
		t.Error("the standby runs the held definition")
	}
}

func TestWaitForRemovedJobSaysHowToAbortIt(t *testing.T) {
	w := migrated(t, postgres("d1"), web("v1", 2))
	job := w.migrate(postgres("d1"), migration("v2", 1), app("v2"))
	w.release(postgres("d2"), web("v1", 2))
	if said := strings.Join(w.round(), "; "); !strings.Contains(said, "docker stop migrate-1 on a") {
		t.Errorf("the round is %q", said)
	}
	w.must(state.Fail{ID: job.ID, Reason: "stopped by hand", Stopped: true})
	w.converge()
}

func TestStopFirstServiceLeavesHostWithoutEngine(t *testing.T) {
	s := web("v1", 1)
	s.Update.StopFirst = true
	w := healthy(t, s)
	w.host("b")
	w.must(state.Fail{ID: w.newest("web").ID, Reason: "nothing is listening", Stopped: true})
	w.wants(w.withoutEngine("a"))
	w.now = w.now.Add(state.DefaultStopGrace)
	w.wants(w.withoutEngine("a"), "place web-2 v1 on b")
}

func TestServiceBecomesStatefulWhileAnOldInstanceIsOnALostHost(t *testing.T) {
	w := healthy(t, web("v1", 1))
	w.host("b")
	w.must(state.LoseHost{Name: "a"})
	w.spin(2, time.Second)
	next := web("v2", 1)
	next.Stateful = true
	w.release(next)
	w.spin(5, state.DefaultMonitor)
	w.wantRelease(state.ReleaseHealthy, "")
}

func TestAddedReplicaWithoutFallbackDoesNotOvertakeDependency(t *testing.T) {
	api := func(hash string) state.Service { s := web(hash, 1); s.Name = "api"; return s }
	old := needing(web("v1", 1), "api")
	old.Stateful = true
	w := migrated(t, api("v1"), old)
	w.release(api("v2"), needing(web("v2", 2), "api"))
	w.round()
	w.wantStage("web", state.StageDependencies)
}

func TestTakenNameDoesNotDisqualifyTheGoodRevision(t *testing.T) {
	w := healthy(t, web("v1", 3))
	w.release(pausing(web("v2", 3)))
	w.round()
	w.failNew("v2", "exit 1")
	w.failNew("v1", "exit 1")
	w.gone()
	w.now = w.now.Add(time.Minute)
	w.round()
	w.must(state.Fail{ID: w.newest("web").ID, Reason: "name taken", NameTaken: true})
	w.spin(3, time.Minute)
	w.wantRunning("web", "v1:3")
}

func TestServiceIsRepairedAfterReleaseWithoutItsStoppedJob(t *testing.T) {
	w := migrated(t, migration("v1", 1), app("v1"))
	w.must(state.StopService{Service: "migrate", By: "root"})
	w.release(migration("v2", 1), app("v1"))
	w.converge()
	w.failNew("v1", "exit 1")
	w.spin(3, time.Minute)
	w.wantRunning("web", "v1:2")
}

func TestReleaseDoesNotBackUpStorageThatItAdds(t *testing.T) {
	files := func(hash, source string) state.Service {
		s := database(func(b *state.Backup) { b.Engine, b.BeforeDeploy = state.EngineFiles, true })
		s.Hash, s.Container.Mounts = hash, []state.Mount{{Type: "bind", Source: source, Target: "/data"}}
		return s
	}
	w := migrated(t, files("d1", "/srv/old"))
	w.release(files("d2", "/srv/new"))
	if said := w.round(); said[0] != "state.SkipReleaseBackup" {
		t.Errorf("the round is %q", said)
	}
}

func TestRollbackDoesNotRepairWithTheFailedDefinition(t *testing.T) {
	w := healthy(t, statefulDB("d1"))
	w.release(statefulDB("d2"))
	w.spin(3, time.Second)
	w.must(state.RollBack{Revision: w.Spec.Revision, To: w.Rollout.Good, By: "supervisord", Failed: true})
	if def, _ := w.Fallback("db"); def.Hash != "d1" {
		t.Errorf("the fallback is %q, want d1", def.Hash)
	}
}

func TestStorageThatCameAndWentLeavesTheFallback(t *testing.T) {
	w := healthy(t, web("v1", 1))
	stateful := web("v2", 1)
	stateful.Stateful, stateful.Container.Mounts = true, statefulDB("").Container.Mounts
	w.release(stateful)
	w.spin(3, time.Second)
	w.wantRunning("web", "v2:1")
	w.must(state.SetSpec{Spec: state.Spec{Project: w.Spec.Project, Hash: "third", Services: map[string]state.Service{"web": web("v3", 1)}}, Base: w.Spec.Revision})
	if def, _ := w.Fallback("web"); def.Hash != "v1" {
		t.Errorf("the fallback is %q, want v1", def.Hash)
	}
}

func TestInstanceWhoseSuccessorDoesNotFitIsRepaired(t *testing.T) {
	stopsFirst := func(hash string) state.Service {
		s := web(hash, 1)
		s.Update.StopFirst = true
		return s
	}
	for _, define := range []func(hash string) state.Service{statefulDB, stopsFirst} {
		name := define("v1").Name
		w := migrated(t, withMemory(define("v1"), 1))
		w.release(withMemory(define("v2"), 1000))
		w.spin(3, time.Second)
		w.wantRunning(name, "v1:1")
		w.crash(name)
		w.now = w.now.Add(time.Minute)
		w.round()
		repaired := w.newest(name).ID
		// This round sees an instance that is still starting.
		w.round()
		w.spin(3, time.Minute)
		w.wantRunning(name, "v1:1")
		if w.spin(30, time.Minute); w.newest(name).ID != repaired {
			t.Errorf("%s has replaced %s", w.newest(name).ID, repaired)
		}
		w.release(withMemory(define("v3"), 2))
		w.spin(5, time.Minute)
		w.wantRunning(name, "v3:1")
	}
}

func TestSurgeOfAnotherServiceBringsNoOldDatabaseBack(t *testing.T) {
	w := migrated(t, withMemory(statefulDB("d1"), 1), sized("v1", 6, 1))
	w.release(withMemory(statefulDB("d2"), 2), sized("v2", 6, 1))
	original := w.newest("db").ID
	for range 40 {
		w.round()
		w.gone()
		w.round()
		w.ready()
		w.now = w.now.Add(5 * time.Second)
		for i := range w.Replicas("db") {
			if i.Revision == "d1" && i.ID != original {
				t.Fatalf("%s starts with the old definition", i.ID)
			}
		}
	}
	w.wantRunning("db", "d2:1")
}
