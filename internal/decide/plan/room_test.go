package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// sized returns the service web with a memory limit in GiB. The host has 8.
func sized(hash string, replicas int, memory int64) state.Service {
	s := web(hash, replicas)
	s.Container.Resources.MemoryLimit = memory << 30
	return s
}

// finishWith runs rounds until the release has ended, and checks that web keeps least ready
// instances.
func (w *world) finishWith(least int) {
	w.t.Helper()
	for n := 0; w.Updating("web"); n++ {
		if n == 100 {
			w.t.Fatalf("the update does not end: %q", w.round())
		}
		w.round()
		if got := w.Working("web"); got < least {
			w.t.Fatalf("%d instances are ready, want at least %d", got, least)
		}
		w.complete("migrate")
		w.ready()
		w.goneFromLiveHosts()
		w.now = w.now.Add(time.Second)
	}
}

func TestUpdatesMakeRoomOnFullHost(t *testing.T) {
	w := healthy(t, sized("v1", 4, 2))
	next := state.Spec{Services: map[string]state.Service{"web": sized("v2", 4, 2)}}
	if short := plan.Short(w.Cluster, next); len(short) > 0 {
		t.Errorf("the deploy is rejected: %v", short)
	}
	w.release(sized("v2", 4, 2))
	w.finishWith(3)
	w.wantRunning("web", "v2:4")
	w.must(state.RestartService{Service: "web", By: "root"})
	w.finishWith(3)
	w.must(state.RollBack{Revision: w.Spec.Revision, To: 2, By: "root"})
	w.finishWith(3)
	w.wantRunning("web", "v1:4")
}

func TestReleaseEndsWhileAutoscalerWantsMoreThanFits(t *testing.T) {
	scaled := func(hash string) state.Service {
		s := sized(hash, 2, 1)
		s.Autoscale = &autoscale.Policy{Min: 2, Max: 12}
		return s
	}
	w := healthy(t, scaled("v1"))
	w.release(scaled("v2"))
	w.hold(12)
	w.finishWith(2)
	w.wantRunning("web", "v2:8")
	w.wantRelease(state.ReleaseHealthy, "")
}

func TestReleaseEndsAfterLosingTheSpareHost(t *testing.T) {
	spread := func(hash string) state.Service { s := web(hash, 2); s.Placement.MaxPerHost = 1; return s }
	w := newWorld(t)
	w.host("b")
	w.host("c")
	w.release(spread("v1"))
	w.converge()
	w.release(spread("v2"))
	w.round()
	w.must(state.LoseHost{Name: "c"})
	w.finishWith(1)
	w.wantRunning("web", "v2:2")
}

func TestMigrationGetsRoom(t *testing.T) {
	services := func(hash string, replicas int) []state.Service {
		job, s := migration(hash, 1), sized(hash, replicas, 2)
		job.Container.Resources.MemoryLimit, s.DependsOn = 1<<30, app(hash).DependsOn
		return []state.Service{job, s}
	}
	w := migrated(t, services("v1", 4)...)
	w.release(services("v2", 4)...)
	w.finishWith(3)
	w.wantRunning("web", "v2:4")
}

func TestOtherServiceDoesNotTakeTheRoom(t *testing.T) {
	other := sized("v1", 1, 2)
	other.Name = "api"
	w := migrated(t, other, sized("v1", 3, 2))
	w.must(state.Hold{Service: "api", Count: new(4)})
	w.release(other, sized("v2", 3, 2))
	w.finishWith(2)
	w.wantRunning("web", "v2:3")
}

func TestNothingIsStoppedInVain(t *testing.T) {
	stopFirst, stateful := sized("v2", 1, 9), sized("v2", 1, 9)
	stopFirst.Update.StopFirst, stateful.Stateful = true, true
	for name, tc := range map[string]struct{ old, next state.Service }{
		"the last instance":        {sized("v1", 1, 5), sized("v2", 1, 5)},
		"too few would fit":        {sized("v1", 4, 2), sized("v2", 4, 3)},
		"stop-first without a fit": {sized("v1", 1, 1), stopFirst},
		"stateful without a fit":   {sized("v1", 1, 1), stateful},
	} {
		t.Run(name, func(t *testing.T) {
			w := healthy(t, tc.old)
			w.release(tc.next)
			w.round()
			w.now = w.now.Add(15 * time.Minute)
			w.round()
			w.wantRelease(state.ReleasePaused, "MiB of free memory")
			if got := w.Working("web"); got != tc.old.Replicas {
				t.Errorf("%d of %d instances are left", got, tc.old.Replicas)
			}
		})
	}
}

func TestGoodRevisionFillsInIfTheNewOneDoesNotFit(t *testing.T) {
	w := healthy(t, sized("v1", 4, 2))
	w.release(sized("v2", 4, 3))
	w.round()
	w.crash("web")
	w.round()
	w.wantRunning("web", "v1:4")
}

func TestRestartWithoutRoomFailsAtItsDeadline(t *testing.T) {
	w := healthy(t, sized("v1", 1, 5))
	w.must(state.RestartService{Service: "web", By: "root"})
	w.round()
	w.now = w.now.Add(15 * time.Minute)
	w.round()
	if scale, _ := w.Scales.Get("web"); scale.Restart.State != state.RestartFailed || w.Working("web") != 1 {
		t.Errorf("the restart is %+v, with %d working instances", scale.Restart, w.Working("web"))
	}
}

func TestFormerlyStatefulInstanceMakesRoom(t *testing.T) {
	stateful := sized("v1", 1, 4)
	stateful.Stateful = true
	w := healthy(t, stateful)
	w.release(sized("v2", 2, 4))
	w.finishWith(1)
	w.wantRunning("web", "v2:2")
}

func TestRepairDoesNotFillTheRoomThatIsBeingMade(t *testing.T) {
	w := healthy(t, web("v1", 2))
	next := web("v2", 2)
	next.Placement.MaxPerHost = 2
	w.release(next)
	w.finishWith(1)
	w.wantRunning("web", "v2:2")
}

func TestStoppedServiceGetsNoSpares(t *testing.T) {
	w := newWorld(t, parks("v1", state.Parking{Spares: 1}))
	w.must(state.StopService{Service: "web", By: "root"})
	w.wants(w.round())
}

func TestGoodRevisionFillsInAfterTheReplacement(t *testing.T) {
	w := healthy(t, sized("v1", 1, 1))
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 16 << 30, Format: state.Format})
	w.release(sized("v2", 1, 12))
	w.spin(3, time.Second)
	w.wantStage("web", state.StageMonitoring)
	w.must(state.LoseHost{Name: "b"})
	w.spin(3, time.Second)
	w.wantRunning("web", "v1:1")

	w.must(state.HostReturned{Name: "b"})
	w.finishWith(1)
	w.wantRunning("web", "v2:1")
}

func TestStandbyKeepsItsMemoryWhileItRestarts(t *testing.T) {
	db := statefulDB("d1")
	db.Database, db.Container.Resources.MemoryLimit = &state.Database{Engine: "postgres", Standby: true}, 6<<30
	w := pairedWorld(t, db)
	standby, _ := w.StandbyOf("db")
	w.must(state.Fail{ID: standby.ID, Reason: "reboot"})
	w.goneFromLiveHosts()
	w.release(db, sized("v2", 3, 4))
	w.spin(10, 10*time.Second)
	if standby, _ = w.StandbyOf("db"); standby.Phase != state.Ready {
		t.Errorf("the standby is %q", standby.Phase)
	}
	if free := plan.RoomsOf(w.Cluster)["b"].Memory; free < 0 {
		t.Errorf("the standby's host is overcommitted by %d MiB", -free>>20)
	}
}

func TestDatabaseGetsItsMemoryBackAfterADown(t *testing.T) {
	app := sized("v1", 1, 1)
	app.Name = "app"
	w := migrated(t, app, withMemory(statefulDB("d1"), 6))
	// The host has room for only two of these beside the database.
	w.must(state.Hold{Service: "app", Count: new(3)})
	w.spin(3, time.Second)
	w.must(state.StopService{Service: "app", Down: true}, state.StopService{Service: "db", Down: true})
	w.spin(3, time.Second)
	w.wantRunning("db", "")

	w.must(state.StartService{Service: "db"}, state.StartService{Service: "app"})
	w.spin(3, time.Second)
	w.wantRunning("db", "d1:1")
	w.wantRunning("app", "v1:2")
}
