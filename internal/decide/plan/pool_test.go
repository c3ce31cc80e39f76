package plan_test

import (
	"math/rand/v2"
	"strconv"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// busyPool returns a world whose load needs the one machine that it has.
func busyPool(t *testing.T, pool state.HostPool) *poolWorld {
	t.Helper()
	w := newPoolWorld(t, pool, poolService("web", 4, 1))
	w.load["web"] = 3.6
	w.run(90)
	w.expect(plan.PoolNeeded, 1, "request cpu")
	w.expectServing("web", 4, 2)
	return w
}

func revised(s state.Service) state.Service {
	s.Hash, s.Container.Image = "v2", "v2"
	return s
}

func TestPoolAddsOnlyMachinesThatHelp(t *testing.T) {
	in := func(zone string) func(*state.Service) {
		return func(s *state.Service) { s.Placement.Constraints = []state.Constraint{{Label: "zone", Value: zone}} }
	}
	for name, test := range map[string]struct {
		replicas    int
		memory      int64
		load, other float64
		edit        func(*state.Service)
		reason      plan.PoolReason
		changes     []string
	}{
		"74% of the CPU":            {replicas: 4, load: 2.96, reason: plan.PoolAtMin},
		"76% of the CPU":            {replicas: 4, load: 3.04, reason: plan.PoolNeeded, changes: []string{"request cpu"}},
		"alongside a busy database": {replicas: 2, load: 1, other: 2.9, reason: plan.PoolNeeded, changes: []string{"request cpu"}},
		"only the database is busy": {replicas: 2, load: 0.1, other: 3.8, reason: plan.PoolAtMin},
		"memory":                    {replicas: 3, memory: 3, reason: plan.PoolNeeded, changes: []string{"request no_room"}},
		"more than max":             {replicas: 9, memory: 5, reason: plan.PoolAtMax, changes: []string{"request no_room", "request no_room"}},
		"larger than a machine":     {replicas: 2, memory: 9, reason: plan.PoolUnsuitable},
		"the pool's zone":           {replicas: 2, edit: in("east"), reason: plan.PoolNeeded, changes: []string{"request no_room"}},
		"another zone":              {replicas: 2, edit: in("west"), reason: plan.PoolUnsuitable},
		"stateful":                  {replicas: 2, memory: 5, edit: func(s *state.Service) { s.OneHost = true }, reason: plan.PoolUnsuitable},
		"one for each host": {
			replicas: 2, edit: func(s *state.Service) { s.Placement.MaxPerHost = 1 },
			reason: plan.PoolNeeded, changes: []string{"request no_room"},
		},
		"an instance that fills any host": {
			replicas: 1, load: 3.5, edit: func(s *state.Service) { *s = elastic(*s, 1); s.Container.Resources.CPULimit = 4 },
			reason: plan.PoolUnsuitable,
		},
		"another platform": {
			replicas: 2, memory: 5, edit: func(s *state.Service) { s.Container.Settings.Platform = "linux/amd64" },
			reason: plan.PoolUnsuitable,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := poolService("web", test.replicas, test.memory)
			if test.edit != nil {
				test.edit(&s)
			}
			w := newPoolWorld(t, state.HostPool{Max: 2, Labels: map[string]string{"zone": "east"}}, s)
			w.must(state.RegisterHost{Name: "a", CPUs: 4, Memory: 8 << 30, Format: state.Format, Platform: "linux/amd64"})
			w.Pool.CPUs, w.Pool.Memory, w.Pool.Platform = 4, 8<<30, "linux/arm64"
			w.load["web"], w.other = test.load, test.other
			w.run(200)
			w.expect(test.reason, len(test.changes), test.changes...)
		})
	}
}

func TestPoolRequestsOnTheThirdSample(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Max: 3}, poolService("web", 4, 1))
	w.run(40)
	for _, load := range []float64{4, 4, 1, 4, 4} {
		w.load["web"] = load
		w.run(1)
		w.expect(plan.PoolAtMin, 0)
	}
	w.run(1)
	w.expect(plan.PoolCPU, 1, "request cpu")
	w.run(10)
	w.expect(plan.PoolBooting, 1)
	w.run(2)
	w.expectServing("web", 4, 1)
}

func TestPoolSeesDemandBehindFullHosts(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Max: 6}, elastic(poolService("web", 4, 0), 30))
	w.Pool.CPUs, w.Pool.Memory, w.load["web"] = 4, 8<<30, 2
	w.run(60)
	w.load["web"] = 8
	w.run(8)
	if d := w.last.Decisions["web"]; d.Reason != autoscale.ReasonHostFull {
		t.Fatalf("decision = %+v", d)
	}
	w.expect(plan.PoolBooting, 2, "request cpu", "request cpu")
	w.run(20)
	w.overloaded = 0
	w.run(120)
	if w.expect(plan.PoolNeeded, 2); w.overloaded > 0 {
		t.Errorf("overloaded for %d s", w.overloaded)
	}
	w.load["web"] = 1
	w.run(200)
	w.expect(plan.PoolAtMin, 0, "drain surplus", "drain surplus")
}

func TestPoolHostTakesLoadThatSpreadingWouldLeave(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Max: 3}, poolService("web", 6, 0))
	w.machine.CPUs, w.load["web"], w.other = 16, 4.8, 2
	w.run(300)
	w.expect(plan.PoolNeeded, 1, "request cpu")
	w.expectServing("web", 6, 5)
}

func TestPoolIgnoresNoise(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	// The loads are at the thresholds for adding a second host and for removing a third.
	for _, cores := range []float64{3, 4.8} {
		w := newPoolWorld(t, state.HostPool{Max: 4}, elastic(poolService("web", 6, 1), 20))
		for range 600 {
			w.load["web"] = cores * (0.85 + 0.3*random.Float64())
			w.run(1)
		}
		w.expect(plan.PoolNeeded, 1, "request cpu")
	}
}

func TestPoolAddsNothingForABottleneck(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Max: 2}, elastic(poolService("web", 4, 0), 20))
	w.load["web"] = 2
	w.run(120)
	w.edit = func(*plan.View) { w.frames["web"][len(w.frames["web"])-1].Use[autoscale.InFlight] = 400 }
	w.run(30)
	w.other = 1.5
	w.run(90)
	w.expect(plan.PoolBottleneck, 0)
	// A full host may itself be the bottleneck.
	w.other = 1.9
	w.run(3)
	w.expect(plan.PoolBooting, 1, "request cpu")
}

func BenchmarkPoolRound(b *testing.B) {
	var services []state.Service
	for n := range 50 {
		services = append(services, poolService("s"+strconv.Itoa(n), 4, 0))
	}
	w := newPoolWorld(b, state.HostPool{Min: 28, Max: 30}, services...)
	for _, s := range services {
		w.load[s.Name] = 1.6
	}
	w.run(90)
	w.Spec.HostPool.Min = 0
	v := w.measure()
	for b.Loop() {
		plan.Round(v)
	}
}

func TestPoolStartsOneBootAhead(t *testing.T) {
	at := epoch.Truncate(time.Hour).Add(10 * time.Minute)
	for _, reason := range []plan.PoolReason{plan.PoolScheduled, plan.PoolForeseen} {
		s := elastic(poolService("web", 2, 0), 20)
		if reason == plan.PoolScheduled {
			s.Autoscale.Schedule = []autoscale.Scheduled{{At: "0 0 * * *", Min: 2}, {At: "10 3 * * *", Min: 8}}
		}
		w := newPoolWorld(t, state.HostPool{Max: 3}, s)
		w.now, w.boot, w.Pool.Boot = at.Add(-100*time.Second), time.Minute, time.Minute
		w.edit = func(v *plan.View) {
			v.Expected = func(_ string, _, to time.Time) float64 {
				if reason == plan.PoolForeseen && !to.Before(at) {
					return 5
				}
				return 0
			}
		}
		w.run(35)
		w.expect(plan.PoolAtMin, 0)
		w.run(5)
		w.expect(reason, 1, "request "+string(reason))
		w.run(150)
		w.expect(plan.PoolNeeded, 1)
	}
}

func TestPoolRemovesOnlyWhenItIsSafe(t *testing.T) {
	for name, test := range map[string]struct {
		disturb func(*poolWorld)
		reason  plan.PoolReason
	}{
		"61% on the other host": {func(w *poolWorld) { w.load["web"] = 2.44 }, plan.PoolNeeded},
		"a short peak":          {func(w *poolWorld) { w.load["web"] = 3; w.run(3); w.load["web"] = 1 }, plan.PoolNeeded},
		"an election":           {func(w *poolWorld) { w.last = plan.Result{} }, plan.PoolObserving},
		"no samples":            {func(w *poolWorld) { w.edit = func(v *plan.View) { v.Samples = nil } }, plan.PoolMetricsMissing},
		"a silent host":         {func(w *poolWorld) { w.edit = func(v *plan.View) { delete(v.Hosts, "a") } }, plan.PoolMetricsMissing},
		"a rollout":             {func(w *poolWorld) { w.start = time.Minute; w.deploy(revised(w.Spec.Services["web"])) }, plan.PoolDeploying},
		"a raised min":          {func(w *poolWorld) { w.pool.Min = 1; w.deploy() }, plan.PoolAtMin},
	} {
		t.Run(name, func(t *testing.T) {
			w := busyPool(t, state.HostPool{Max: 2})
			w.load["web"] = 2.36
			w.run(50)
			test.disturb(w)
			w.run(50)
			w.expect(test.reason, 1)
			w.load["web"], w.edit, w.start, w.pool.Min, w.overloaded = 2.36, nil, 0, 0, 0
			w.deploy()
			w.run(120)
			if w.expect(plan.PoolAtMin, 0, "drain surplus"); w.overloaded > 0 {
				t.Errorf("overloaded for %d s", w.overloaded)
			}
		})
	}
}

func TestPoolUsesThePaidPeriod(t *testing.T) {
	w := busyPool(t, state.HostPool{Max: 2, Billing: 10 * time.Minute})
	w.load["web"] = 1
	due := w.firstMachine().Ordered.Add(5 * time.Minute)
	w.run(int(due.Sub(w.now).Seconds()) - 1)
	if w.expect(plan.PoolPaid, 1); !w.last.Pool.Until.Equal(due) {
		t.Errorf("until %v, want %v", w.last.Pool.Until, due)
	}
	w.run(1)
	w.expect(plan.PoolSurplus, 1, "drain surplus")
}

func TestPoolCancelsDrains(t *testing.T) {
	draining := func() *poolWorld {
		w := busyPool(t, state.HostPool{Max: 2})
		w.load["web"], w.start = 1, time.Hour
		w.run(70)
		w.expect(plan.PoolDraining, 1, "drain surplus")
		return w
	}
	w := draining()
	w.load["web"] = 3.6
	w.run(3)
	w.expect(plan.PoolCPU, 1, "resume cpu")

	w = draining()
	w.now = w.now.Add(30 * time.Minute)
	w.run(1)
	w.expect(plan.PoolObserving, 1, "resume deadline")
	w.expectServing("web", 4, 2)
}

func TestPoolReplacesMachines(t *testing.T) {
	w := busyPool(t, state.HostPool{Max: 2})
	w.must(state.DrainHost{Name: w.firstMachine().Name})
	w.run(60)
	w.expect(plan.PoolNeeded, 1, "request cpu")
	w.must(state.LoseHost{Name: w.firstMachine().Name})
	w.run(200)
	w.expect(plan.PoolNeeded, 2, "request cpu")
	w.expectServing("web", 4, 2)

	w = busyPool(t, state.HostPool{Max: 1})
	w.must(state.LoseHost{Name: w.firstMachine().Name})
	w.run(110)
	w.expect(plan.PoolAtMax, 1)
	w.run(60)
	w.expect(plan.PoolNeeded, 1, "delete lost", "request cpu")

	broken := w.firstMachine().Name
	w.stop, w.edit = time.Hour, func(v *plan.View) { v.NoEngine = map[string]string{broken: "down"} }
	w.run(590)
	w.expect(plan.PoolNeeded, 1)
	w.run(120)
	w.expect(plan.PoolNeeded, 1, "drain no engine", "request cpu")
}

func TestPoolBacksOffAndTriesOneMachine(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Min: 2, Max: 3})
	w.run(2)
	for name := range w.Machines.All() {
		w.must(state.DeleteMachine{Name: name, Reason: "no stock", Failed: true})
	}
	w.run(25)
	w.expect(plan.PoolBackoff, 0, "request below_min", "request below_min")
	w.run(10)
	w.expect(plan.PoolBooting, 1, "request below_min")
	w.run(30)
	w.expect(plan.PoolAtMin, 2, "request below_min")
}

func TestPoolFollowsALoweredMax(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Max: 2, Billing: time.Hour}, elastic(poolService("web", 2, 4), 9))
	w.must(state.Hold{Service: "web", Count: new(6)})
	w.run(60)
	w.expect(plan.PoolNeeded, 2, "request no_room", "request no_room")
	w.pool.Max = 1
	w.deploy()
	w.run(10)
	w.expect(plan.PoolAtMax, 1, "drain above_max")
	w.expectServing("web", 4, 2)
}

func TestPoolMakesRoomForReleases(t *testing.T) {
	for name, services := range map[string][]state.Service{
		"surge": {elastic(poolService("web", 2, 4), 2)},
		"a service that needs the permanent host": {poolService("admin", 1, 2), poolService("web", 6, 1)},
	} {
		t.Run(name, func(t *testing.T) {
			w := newPoolWorld(t, state.HostPool{Max: 2}, services...)
			w.run(60)
			w.expect(plan.PoolAtMin, 0)
			if short := plan.Short(w.Cluster, w.next(revised(services[0]))); len(short) > 0 {
				t.Fatalf("the release is rejected: %v", short)
			}
			w.deploy(revised(services[0]))
			w.run(240)
			if w.expect(plan.PoolAtMin, 0, "request no_room", "drain surplus"); w.Rollout.Revision != 0 {
				t.Errorf("the rollout is open: %v", w.last.Pending)
			}
		})
	}
}

func TestPoolKeepsJobsAndCanariesRunning(t *testing.T) {
	site, job := poolService("web", 2, 4), poolService("report", 1, 1)
	site.Ingress, job.Job = public("v1", 2).Ingress, &state.Job{Schedule: "6 3 * * *"}
	for _, occupant := range []string{"web", "report"} {
		w := newPoolWorld(t, state.HostPool{Max: 2}, site)
		w.run(60)
		if occupant == "web" {
			w.must(state.StartCanary{Spec: w.next(revised(site)), Base: w.Spec.Revision, Share: 0.1, By: "a test"})
		} else {
			w.deploy(job)
		}
		w.run(200)
		if w.expect(plan.PoolOccupied, 1, "request no_room"); w.last.Pool.Service != occupant {
			t.Errorf("decision = %+v", w.last.Pool)
		}
	}
}

func TestPoolCountsGlobalServicesAndSidecars(t *testing.T) {
	logs, sidecar := poolService("zlogs", 1, 2), proxy("v1")
	logs.Global, sidecar.Container.Resources.MemoryLimit = true, 1<<30
	w := newPoolWorld(t, state.HostPool{Max: 5}, logs, sidecar, poolService("web", 7, 1))
	w.Pool.CPUs, w.Pool.Memory = 4, 8<<30
	w.run(5)
	w.expect(plan.PoolBooting, 2, "request no_room", "request no_room")
	w.run(60)
	w.expectServing("zlogs", 3, 2)
	w.expectServing("proxy", 7, 4)
	w.must(state.Hold{Service: "web", Count: new(2)})
	w.run(120)
	w.expect(plan.PoolAtMin, 0, "drain surplus", "drain surplus")
}

func TestPoolIgnoresParkedInstances(t *testing.T) {
	s := elastic(poolService("web", 2, 2), 8)
	s.Parking = &state.Parking{For: time.Hour}
	w := newPoolWorld(t, state.HostPool{Max: 2}, s)
	w.must(state.Hold{Service: "web", Count: new(8)})
	w.run(60)
	w.must(state.Hold{Service: "web", Count: new(4)})
	if w.run(10); w.phases()[state.Parked] != 4 {
		t.Fatalf("phases = %v", w.phases())
	}
	w.run(90)
	w.expect(plan.PoolAtMin, 0, "request no_room", "drain surplus")
}

func TestPoolHostsGetNoData(t *testing.T) {
	w := busyPool(t, state.HostPool{Max: 1})
	db := poolService("db", 1, 7)
	db.Stateful = true
	w.deploy(db)
	w.run(30)
	w.expectServing("db", 1, 0)
	w.wantsRefusal(plan.TaskOrder{Kind: state.TaskMove, Service: "db", To: w.firstMachine().Name}, "is a pool host")
	// A single replica keeps its anonymous volumes, so it must leave the pool.
	w.deploy(poolService("web", 1, 1))
	w.run(10)
	w.expectServing("web", 1, 0)
	w.must(state.LoseHost{Name: "a"})
	if hosts, _ := plan.RecoveryHosts(w.Cluster, "db", nil); len(hosts) > 0 {
		t.Errorf("recovery hosts = %v", hosts)
	}
}

func TestPoolMovesInstancesOffLoopback(t *testing.T) {
	w := newWorld(t, web("v1", 1))
	w.round()
	w.each(state.Assigned, func(id string) state.Command {
		return state.Observe{ID: id, Phase: state.Ready, Container: id, Address: "127.0.0.1:20000"}
	})
	w.wants(w.round())
	w.Spec.HostPool = &state.HostPool{Max: 1}
	w.wants(w.round(), "place web-2 v1 on a")
}
