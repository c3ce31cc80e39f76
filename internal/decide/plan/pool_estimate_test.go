package plan_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale/autoscaletest"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// scenario returns the estimate's input for web, whose load is given in cores for each minute.
func (w *poolWorld) scenario(minutes []float64) plan.PoolScenario {
	load := capacity.Load{Step: time.Minute, TimeToServe: w.start}
	for _, cores := range minutes {
		load.Moments = append(load.Moments, capacity.Moment{CPU: cores, Requests: 100 * cores})
	}
	return plan.PoolScenario{Spec: w.Spec, Hosts: w.PermanentHosts(), Loads: map[string]capacity.Load{"web": load}}
}

func TestEstimatePool(t *testing.T) {
	level := func(cores float64, minutes int) []float64 { return slices.Repeat([]float64{cores}, minutes) }
	minutes := slices.Concat(level(1, 10), level(math.NaN(), 30), level(5, 20), level(1, 60))
	for billing, want := range map[time.Duration]float64{0: 0.52, time.Hour: 1} {
		pool := state.HostPool{Max: 4, Billing: billing, RemoveAfter: plan.PoolPeakWindow}
		w := newPoolWorld(t, pool, elastic(poolService("web", 6, 0), 8))
		got, err := plan.EstimatePool(t.Context(), w.scenario(minutes))
		rest := plan.PoolEstimate{Hours: 1.5, BilledHours: got.BilledHours, Created: 1, Most: 1, OverloadSeconds: 110, FixedMachines: 1}
		if err != nil || got != rest || math.Abs(got.BilledHours-want) > 0.02 {
			t.Errorf("billing %s: got %+v, %v; want %.2f billed hours", billing, got, err, want)
		}
		if _, err := plan.EstimatePool(t.Context(), w.scenario(level(math.NaN(), 5))); !errors.Is(err, capacity.ErrNothingRecorded) {
			t.Errorf("without data: %v", err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := plan.EstimatePool(ctx, w.scenario(minutes)); !errors.Is(err, context.Canceled) {
			t.Errorf("canceled: %v", err)
		}
	}
}

// TestPoolTraces runs the planner through the day-long traces worldcup* and nasa* in SUPERVISORD_TRACES.
// The load is interpolated between the means of each minute, and its peak needs 24 cores: 8 hosts at 75%,
// or 6 hosts without any headroom.
func TestPoolTraces(t *testing.T) {
	const peak, fixedHours, tightHours = 24, 8 * 24, 6 * 24
	dir := os.Getenv("SUPERVISORD_TRACES")
	testenv.OnRequest(t, dir != "", "make test-traces")
	loads, err := autoscaletest.ReadLoads(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, load := range loads {
		if !strings.HasPrefix(load.Name, "worldcup") && !strings.HasPrefix(load.Name, "nasa") {
			continue
		}
		minutes := make([]float64, 24*60)
		for n, rate := range load.Rate {
			minutes[n*len(minutes)/len(load.Rate)] += rate
		}
		highest := slices.Max(minutes)
		for n := range minutes {
			minutes[n] *= peak / highest
		}
		for _, billing := range []time.Duration{time.Hour, 0} {
			t.Run(fmt.Sprintf("%s/billing=%s", load.Name, billing), func(t *testing.T) {
				pool := state.HostPool{Max: 12, Billing: billing, RemoveAfter: plan.PoolPeakWindow}
				w := newPoolWorld(t, pool, elastic(poolService("web", 2, 1), 60))
				w.boot, w.start, w.stop = 90*time.Second, 5*time.Second, 30*time.Second
				hours := 24 + w.replay(minutes).Hours()
				machines := strings.Count(fmt.Sprint(w.changes), "request")
				t.Logf("%.1f host-hours: %.0f%% of 8 hosts, %.0f%% of 6; %d machines; overloaded for %d s, %d s with a full host",
					hours, 100*hours/fixedHours, 100*hours/tightHours, machines, w.overloaded, w.hostsShort)
				estimate, err := plan.EstimatePool(t.Context(), w.scenario(minutes))
				t.Logf("estimate: %.1f host-hours, %+v", 24+estimate.BilledHours, estimate)
				if err != nil || math.Abs(24+estimate.BilledHours-hours) > 0.1*hours {
					t.Errorf("the estimate is off by more than 10%%, or failed: %v", err)
				}
				if w.overloaded > 60 {
					t.Error("overloaded for more than a minute")
				}
				if hours > 0.55*fixedHours {
					t.Error("billed more than 55% of a fixed cluster")
				}
			})
		}
	}
}

// replay runs web through a load, after five minutes at its first value, and returns the billed time.
func (w *poolWorld) replay(minutes []float64) time.Duration {
	w.load["web"] = minutes[0]
	w.run(300)
	w.overloaded, w.hostsShort = 0, 0
	for n, cores := range minutes {
		for second := range 60 {
			w.load["web"] = cores + (minutes[min(n+1, len(minutes)-1)]-cores)*float64(second)/60
			w.run(1)
		}
	}
	return w.PoolBilled(w.now)
}

// Eight of the twelve instances fit on the permanent host, and they get all of the load.
func TestEstimateCountsTheLoadOfUnplacedInstances(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Max: 4}, poolService("web", 12, 1))
	s := w.scenario([]float64{7.8, 7.8})
	s.Status = state.PoolStatus{CPUs: 2, Memory: 4 << 30}
	if got, err := plan.EstimatePool(t.Context(), s); err != nil || got.FixedMachines != 2 {
		t.Errorf("got %+v, %v; want 2 fixed machines", got, err)
	}
}
