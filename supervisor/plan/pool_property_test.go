package plan_test

import (
	"fmt"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/supervisord/supervisord/supervisor/plan"
	"github.com/supervisord/supervisord/supervisor/state"
)

// rapidTB sends the failures of a world to rapid.
type rapidTB struct {
	testing.TB
	rt *rapid.T
}

func (t rapidTB) Fatal(args ...any) { t.rt.Fatal(args...) }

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
		ready := map[string]int{}
		for range 2 {
			for _, s := range services {
				w.load[s.Name] = float64(s.Replicas*draw("percent", 0, 99)) / 100
			}
			election := draw("election", 0, 60)
			for second, quiet := 0, 0; quiet < 45; second, quiet = second+1, quiet+1 {
				if second == election {
					w.last, quiet = plan.Result{}, 0
				}
				if w.run(1); len(w.last.Steps) > 0 {
					quiet = 0
				}
				for _, s := range services {
					n, _ := w.serving(s.Name)
					if n < ready[s.Name] {
						rt.Fatalf("%s fell to %d instances: %+v", s.Name, n, w.last.Steps)
					}
					ready[s.Name] = min(n, s.Replicas)
				}
				if second > 600 {
					rt.Fatalf("no rest after %q and %d placements", w.changes, w.placed)
				}
			}
			full := false
			for _, use := range w.use {
				full = full || use.CPU >= 1
			}
			d := *w.last.Pool
			if d.To != w.Machines.Len() || d.To < pool.Min || d.To < pool.Max && (full || len(w.last.Pending) > 0) {
				rt.Fatalf("at rest with %+v after %q\nhosts: %v\npending: %v", d, w.changes, w.use, w.last.Pending)
			}
		}
	})
}
