package plan_test

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// rapidTB sends the failures of a world to rapid.
type rapidTB struct {
	testing.TB
	rt *rapid.T
}

func (t rapidTB) Fatal(args ...any) { t.rt.Fatal(args...) }

func (t rapidTB) Fatalf(format string, args ...any) { t.rt.Fatalf(format, args...) }

// Under any steady load, the pool and the instances come to rest. No service loses an instance on the way,
// every drain ends, and a pool below its maximum leaves no instance without room and no host full.
func TestPoolSettles(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		draw := func(label string, least, most int) int { return rapid.IntRange(least, most).Draw(rt, label) }
		var services []state.Service
		for n := range draw("services", 1, 3) {
			s := poolService(fmt.Sprint("s", n), draw("replicas", 2, 6), int64(draw("memory", 0, 3)))
			s.Placement.MaxPerHost = 3 * draw("limited", 0, 1)
			s.Placement.Spread = []string{"zone"}[:draw("spread", 0, 1)]
			services = append(services, s)
		}
		pool := state.HostPool{Min: draw("min", 0, 1), Max: draw("max", 1, 8), RemoveAfter: 30 * time.Second}
		pool.Labels = map[string]string{"zone": "east"}
		w := newPoolWorld(rapidTB{t, rt}, pool, services...)
		w.machine.CPUs, w.machine.Memory, w.boot = float64(draw("cores", 2, 8)), int64(draw("GiB", 4, 16))<<30, 3*time.Second
		for range 2 {
			for _, s := range services {
				w.load[s.Name] = float64(s.Replicas*draw("percent", 0, 99)) / 100
			}
			w.settle(services, draw("election", 0, 60))
		}
	})
}

// The instances need 31 GiB, and the hosts that remain after a drain have 32.
func TestPoolSettlesIfTheInstancesBarelyFit(t *testing.T) {
	services := []state.Service{poolService("s0", 5, 2), poolService("s1", 5, 3), poolService("s2", 3, 2)}
	for n := range services {
		services[n].Placement.MaxPerHost, services[n].Placement.Spread = 3, []string{"zone"}
	}
	pool := state.HostPool{Min: 1, Max: 5, RemoveAfter: 30 * time.Second, Labels: map[string]string{"zone": "east"}}
	w := newPoolWorld(t, pool, services...)
	w.machine.CPUs, w.machine.Memory, w.boot = 3, 12<<30, 3*time.Second
	w.load = map[string]float64{"s0": 4, "s1": 1.75, "s2": 2.34}
	w.settle(services, 50)
	w.load = map[string]float64{"s0": 3.1, "s1": 0.3, "s2": 0.12}
	w.settle(services, 30)
}

// settle runs until nothing changes, with an election in the given second.
func (w *poolWorld) settle(services []state.Service, election int) {
	ready := map[string]int{}
	for second, quiet := 0, 0; quiet < 45; second, quiet = second+1, quiet+1 {
		for _, s := range services {
			n, _ := w.serving(s.Name)
			ready[s.Name] = min(n, s.Replicas)
		}
		if second == election {
			w.last, quiet = plan.Result{}, 0
		}
		if w.run(1); len(w.last.Steps) > 0 {
			quiet = 0
		}
		for _, s := range services {
			if n, _ := w.serving(s.Name); n < ready[s.Name] {
				w.t.Fatalf("%s fell to %d instances: %+v", s.Name, n, w.last.Steps)
			}
		}
		if second > 600 {
			w.t.Fatalf("no rest after %q and %d placements", w.changes, w.placed)
		}
	}
	full := false
	for _, use := range w.use {
		full = full || use.CPU >= 1
	}
	d := *w.last.Pool
	if d.To != w.Machines.Len() || d.To < w.pool.Min || (d.To < w.pool.Max && (full || len(w.last.Pending) > 0)) {
		w.t.Fatalf("at rest with %+v after %q\nhosts: %v\npending: %v", d, w.changes, w.use, w.last.Pending)
	}
}
