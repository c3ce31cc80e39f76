package plan_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// addPermanent adds a permanent host of the size of the first.
func (w *poolWorld) addPermanent(name string) {
	w.must(state.RegisterHost{Name: name, Address: "10.0.0.3", Peer: "10.0.0.3:7946", CPUs: 4, Memory: 8 << 30, Format: state.Format})
}

// removePool deploys a revision without the pool, and drains the first machine as the pool's manager would.
func (w *poolWorld) removePool() {
	next := w.next()
	next.HostPool = nil
	w.must(state.SetSpec{Spec: next, Base: w.Spec.Revision, By: "a test"}, state.DrainMachine{Name: w.firstMachine().Name})
}

func TestPoolKeepsReplicasApart(t *testing.T) {
	for name, spread := range map[string][]string{"hosts": nil, "zones": {"zone"}} {
		t.Run(name, func(t *testing.T) {
			machines := 1 + len(spread)
			w := newPoolWorld(t, state.HostPool{Min: machines, Max: machines, Labels: map[string]string{"zone": "east"}})
			w.other, w.load["api"] = 2.6, 0.2
			w.run(240)
			s := poolService("api", 2, 0)
			s.Placement.Spread = spread
			w.deploy(s)
			w.run(60)
			w.expectServing("api", 2, 1)
			w.deploy(revised(s))
			w.run(90)
			if w.expectServing("api", 2, 1); w.placed > 5 {
				t.Errorf("%d placements", w.placed)
			}
		})
	}
}

func TestPoolDoesNotSpreadBackToAHostThatItRelieved(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Min: 1, Max: 1}, poolService("api", 2, 0))
	w.other, w.load["api"] = 2.4, 0.8
	w.run(240)
	w.placed = 0
	for _, w.load["api"] = range slices.Repeat([]float64{1.6, 0.8}, 3) {
		w.run(45)
	}
	if w.placed != 1 {
		t.Errorf("%d instances moved, want 1", w.placed)
	}
}

func TestPoolLeavesPublishedPortsOnPermanentHosts(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Min: 1, Max: 1})
	w.addPermanent("b")
	s := poolService("mqtt", 2, 0)
	s.Container.Ports, s.Update.StopFirst = []state.Port{{Target: 1883, Published: "1883"}}, true
	w.deploy(s)
	w.other, w.load["mqtt"] = 3, 1.6
	w.run(180)
	w.expectServing("mqtt", 2, 0)
	w.deploy(revised(s))
	w.run(60)
	w.expectServing("mqtt", 2, 0)
	for _, count := range []int{3, 2} {
		w.must(state.Hold{Service: "mqtt", Count: &count})
		w.run(40)
		w.expectServing("mqtt", count, count-2)
	}
}

func TestPoolDoesNotSpreadAServiceThatWouldReturn(t *testing.T) {
	s := poolService("web", 2, 4)
	s.Update.StopFirst, s.Update.Parallelism = true, 2
	w := newPoolWorld(t, state.HostPool{Min: 1, Max: 1}, s)
	if w.run(60); w.placed != 2 {
		t.Errorf("%d placements, want 2", w.placed)
	}
}

func TestPoolStopsNoInstanceThatFitsNowhereElse(t *testing.T) {
	s := poolService("web", 2, 5)
	s.Update.StopFirst = true
	w := newPoolWorld(t, state.HostPool{Max: 1}, s)
	w.run(60)
	w.removePool()
	w.run(10)
	w.expectServing("web", 2, 1)
	w.addPermanent("b")
	w.run(10)
	w.expectServing("web", 2, 0)
}

func TestRemovedPoolDrainsAHostWithoutDocker(t *testing.T) {
	w := busyPool(t, state.HostPool{Max: 1})
	broken := w.firstMachine().Name
	w.stop, w.edit = time.Hour, func(v *plan.View) { v.NoEngine = map[string]string{broken: "down"} }
	w.removePool()
	if w.run(620); w.Machines.Len() > 0 {
		t.Errorf("the machine remains with %d instances", len(w.OnHost(broken)))
	}
	for e := range w.Events.Values() {
		if strings.Contains(e.Reason, "operator") {
			t.Errorf("event = %+v", e)
		}
	}
}

func TestPoolIsSteadyWithABusyGlobalService(t *testing.T) {
	edge := poolService("edge", 1, 0)
	edge.Global, edge.Container.Resources.CPULimit = true, 4
	w := newPoolWorld(t, state.HostPool{Max: 2}, edge, poolService("web", 2, 0))
	w.load["edge"], w.load["web"] = 2.6, 0.8
	w.run(700)
	w.expect(plan.PoolNeeded, 1, "request cpu")
}

func TestPoolKeepsTheMachineOfAFrequentJob(t *testing.T) {
	job := poolService("report", 1, 1)
	job.Job = &state.Job{Schedule: "* * * * *"}
	w := newPoolWorld(t, state.HostPool{Max: 2, RemoveAfter: 2 * time.Minute}, poolService("web", 2, 4), job)
	for range 80 {
		w.run(5)
		for i := range w.Of("report") {
			if i.Phase == state.Ready {
				w.must(state.Complete{ID: i.ID})
			}
		}
	}
	if !slices.Equal(w.changes, []string{"request no_room"}) {
		t.Errorf("changes = %q", w.changes)
	}
}

func TestPoolMovesInstancesIntoTheMemoryOfSpares(t *testing.T) {
	idle := elastic(poolService("worker", 1, 4), 9)
	idle.Parking, idle.Placement.Constraints = &state.Parking{Spares: 1}, []state.Constraint{{Label: "zone", Value: "east"}}
	w := newPoolWorld(t, state.HostPool{Max: 1, Labels: map[string]string{"zone": "east"}}, idle)
	w.run(60)
	w.deploy(poolService("web", 4, 1))
	w.run(60)
	w.expectServing("web", 4, 0)
	w.load["web"] = 3.9
	if w.run(60); w.use["a"].CPU > plan.PoolAddAbove {
		t.Errorf("hosts = %v", w.use)
	}
}

func TestPoolMakesRoomForALargerReplacement(t *testing.T) {
	for name, stateful := range map[string]bool{"stateful": true, "stop-first": false} {
		t.Run(name, func(t *testing.T) {
			db := poolService("db", 1, 5)
			db.Stateful, db.Update.StopFirst = stateful, !stateful
			w := newPoolWorld(t, state.HostPool{Max: 1}, db, poolService("web", 3, 1))
			w.run(60)
			w.stop, db.Container.Resources.MemoryLimit = 20*time.Second, 8<<30
			w.deploy(revised(db))
			down := 0
			for range 180 {
				if w.run(1); w.Working("db") == 0 {
					down++
				}
			}
			if w.Rollout.Revision != 0 || down > 22 {
				t.Errorf("down for %d s, pending: %v", down, w.last.Pending)
			}
		})
	}
}

func TestPoolMakesRoomForAStandby(t *testing.T) {
	db := poolService("db", 1, 6)
	db.Stateful = true
	w := newPoolWorld(t, state.HostPool{Max: 1}, db, poolService("web", 4, 2))
	w.machine.Peer = "10.0.0.2:7946"
	w.addPermanent("b")
	w.run(60)
	db.Database = &state.Database{Engine: "postgres", Standby: true}
	w.deploy(revised(db))
	w.run(120)
	if p, _ := w.Pairs.Get("db"); p.Standby.Host != "b" {
		t.Errorf("standby = %+v after %q", p.Standby, w.changes)
	}
}

func TestPoolReturnsAServiceThatBecomesStateful(t *testing.T) {
	w := busyPool(t, state.HostPool{Max: 1})
	s := revised(poolService("web", 1, 1))
	s.Stateful = true
	w.deploy(s)
	w.run(20)
	if w.expectServing("web", 1, 0); w.HomeOf(s) != "a" {
		t.Errorf("home = %q", w.HomeOf(s))
	}
}

// The permanent host's name sorts after the machine's, and web has just been given backups.
func TestPoolHostsGetNoTasks(t *testing.T) {
	w := busyPool(t, state.HostPool{Max: 1})
	w.addPermanent("z")
	w.must(state.LoseHost{Name: "a"})
	w.run(10)
	s := w.Spec.Services["web"]
	s.Backup = database(nil).Backup
	w.deploy(s)
	w.Backups = w.Backups.Put(state.BackupKey("web", "b1"), state.BackupRecord{ID: "b1", Service: "web", Host: "a", Copies: []string{"s3://b"}})
	for _, kind := range []state.TaskKind{state.TaskBackup, state.TaskRestoreTest, state.TaskRestore} {
		if _, host, err := plan.TaskHost(w.Cluster, plan.TaskOrder{Kind: kind, Service: "web", Backup: "b1"}); host != "z" {
			t.Errorf("%s on %q: %v", kind, host, err)
		}
	}
}

func TestPoolThatCannotOrderPromisesNoRoom(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Max: 2}, poolService("web", 3, 4))
	w.Authority = state.Authority{}
	w.run(10)
	w.expect(plan.PoolUnavailable, 0)
	if short := plan.Short(w.Cluster, w.next(poolService("api", 2, 1))); short["api"] == "" {
		t.Error("a release that needs a machine is accepted")
	}
}
