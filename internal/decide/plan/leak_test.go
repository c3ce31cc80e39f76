package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// Instances that started together leak from 15% to their limit. Their history is analyzed as in
// the daemon: every five minutes, and every minute while a leak is known.
func TestLeakingInstancesAreReplacedBeforeTheyDie(t *testing.T) {
	for _, life := range []time.Duration{25 * time.Minute, 50 * time.Minute, 3 * time.Hour} {
		for _, want := range []int{1, 4} {
			w := newWorld(t, web("v1", want))
			w.round()
			w.ready()
			var found capacity.Memory
			for at := time.Duration(0); at < 2*life; at += 10 * time.Second {
				w.now = w.now.Add(10 * time.Second)
				if at%(5*time.Minute) == 0 || (at%time.Minute == 0 && len(found.Leaks) > 0) {
					found = leaksOf(w.Cluster, w.now, life)
				}
				w.steps(plan.View{Memory: map[string]capacity.Memory{"web": found}})
				for i := range w.Instances.Values() {
					if ready := count(w.Cluster, state.Ready); ready < want || w.now.Sub(i.PlacedAt) >= life {
						t.Fatalf("a life of %s: %d of %d are ready, and %s is %s old", life, ready, want, i.Name, w.now.Sub(i.PlacedAt))
					}
				}
				w.ready()
				w.gone()
			}
		}
	}
}

func leaksOf(c state.Cluster, now time.Time, life time.Duration) (found capacity.Memory) {
	for i := range c.Instances.Values() {
		memory := make([]float64, now.Sub(i.PlacedAt)/time.Minute)
		for n := range memory {
			memory[n] = 0.15 + 0.85*(float64(n)+0.5)/life.Minutes()
		}
		if l, leaks := capacity.LeakOf(time.Minute, make([]float64, len(memory)), memory); leaks {
			l.ID = i.ID
			found.Leaks = append(found.Leaks, l)
		}
	}
	return found
}
