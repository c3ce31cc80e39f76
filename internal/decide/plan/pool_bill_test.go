package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// skip passes time with a round every 20 seconds.
func (w *poolWorld) skip(d time.Duration) {
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(19 * time.Second)
		w.run(1)
	}
}

func TestPoolTriesAgainAfterASmallFallbackMachine(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Max: 2, Billing: time.Hour}, poolService("web", 3, 6))
	w.machine.Memory = 4 << 30
	w.skip(58 * time.Minute)
	w.expect(plan.PoolUnsuitable, 0, "request no_room", "drain surplus")
	w.machine.Memory = 16 << 30
	w.skip(10 * time.Minute)
	w.expect(plan.PoolNeeded, 1, "request no_room")
	w.expectServing("web", 3, 2)
}

func TestPoolRarelyTriesAgainIfEveryMachineIsTooSmall(t *testing.T) {
	for types, want := range map[int]time.Duration{1: time.Hour, 2: 4 * time.Hour} {
		w := newPoolWorld(t, state.HostPool{Max: 2, Billing: time.Hour}, poolService("web", 3, 6))
		w.pool.Exec, w.pool.Hetzner = nil, &state.Hetzner{ServerTypes: []string{"cx23", "cx33"}[:types]}
		w.deploy()
		w.machine.Memory = 4 << 30
		if w.skip(12 * time.Hour); w.PoolBilled(w.now) != want {
			t.Errorf("with %d types, %s is billed after %q, want %s", types, w.PoolBilled(w.now), w.changes, want)
		}
	}
}

func TestSlowDrainsEndWithinThePaidHour(t *testing.T) {
	for _, start := range []time.Duration{10 * time.Second, time.Minute} {
		w := newPoolWorld(t, state.HostPool{Max: 5, Billing: time.Hour, RemoveAfter: plan.PoolPeakWindow}, poolService("web", 24, 0))
		w.Pool.CPUs, w.Pool.Memory, w.start, w.stop = 4, 8<<30, start, start/2
		for _, phase := range []struct {
			cores   float64
			minutes int
		}{{1, 3}, {17, 20}, {1, 110}} {
			w.load["web"] = phase.cores
			for range phase.minutes * 12 {
				w.now = w.now.Add(4 * time.Second)
				w.run(1)
			}
		}
		if billed := w.PoolBilled(w.now); w.Machines.Len() > 0 || billed != 5*time.Hour {
			t.Errorf("starts of %s: %d machines are left, and %s is billed after %q", start, w.Machines.Len(), billed, w.changes)
		}
	}
}

func TestLostMachineGetsItsTimeIfTheBudgetAllowsNoReplacement(t *testing.T) {
	w := busyPool(t, state.HostPool{Max: 1, Billing: time.Hour})
	w.Pool.Spares = []time.Time{w.now.Add(time.Hour), w.now.Add(time.Hour)}
	w.must(state.LoseHost{Name: w.firstMachine().Name})
	w.run(300)
	w.expect(plan.PoolAtMax, 1)
	w.Pool.Spares = nil
	w.run(5)
	w.expect(plan.PoolBooting, 1, "delete lost", "request cpu")
}

func TestDrainThatWouldMissThePaidHourWaitsForTheNext(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Max: 1, Billing: time.Hour}, poolService("web", 8, 0))
	w.start, w.load["web"] = time.Minute, 4.5
	w.skip(57 * time.Minute)
	w.expect(plan.PoolNeeded, 1, "request cpu")
	w.load["web"] = 1
	w.skip(30 * time.Minute)
	w.expect(plan.PoolPaid, 1)
	w.skip(35 * time.Minute)
	if w.expect(plan.PoolAtMin, 0, "drain surplus"); w.PoolBilled(w.now) != 2*time.Hour {
		t.Errorf("%s is billed", w.PoolBilled(w.now))
	}
}

func TestPoolKeepsAMachineThatAScaleInWouldNeedAgain(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Min: 2, Max: 2}, poolService("web", 6, 0))
	small := []string{"a", "b", "c"}
	for _, name := range small {
		w.must(state.RegisterHost{Name: name, CPUs: 1, Memory: 8 << 30, Format: state.Format})
	}
	w.machine.CPUs, w.load["web"] = 3, 4.1
	for _, off := range []bool{false, true} {
		w.run(40)
		for _, name := range small {
			w.must(state.DrainHost{Name: name, Off: off})
		}
	}
	w.expectServing("web", 6, 6)
	w.pool.Min, w.changes = 0, nil
	w.deploy()
	w.run(200)
	w.expect(plan.PoolNeeded, 2)
}
