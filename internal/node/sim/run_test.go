package sim

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// The environment variables SIM_SEED and SIM_RUNS are equivalent to the flags.
var (
	simSeed  = flag.Int("sim.seed", fromEnv("SIM_SEED", -1), "simulate this seed only")
	simRuns  = flag.Int("sim.runs", fromEnv("SIM_RUNS", 0), "how many runs; 0 for as many as fit into a test")
	simTrace = flag.Int("sim.trace", 80, "how many lines of the trace to print with a failure")
)

func fromEnv(name string, otherwise int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return otherwise
}

// defaultSimRuns takes a few seconds on two cores with the race detector.
const defaultSimRuns = 40

// TestSim runs single-host clusters with all kinds of faults.
func TestSim(t *testing.T) { simulateSeeds(t, simConfig{hosts: 1, disturb: chaotic}) }

// TestSimPlanned runs clusters with only operator actions and load changes,
// including stopping and killing daemons. No request may be lost.
func TestSimPlanned(t *testing.T) {
	simulateSeeds(t, simConfig{hosts: 1, disturb: planned, planned: true})
}

// TestSimCluster runs clusters of three and five hosts with all kinds of
// faults, including network and host failures.
func TestSimCluster(t *testing.T) {
	testenv.CI(t)
	simulateSeeds(t, simConfig{hosts: 3, disturb: clustered})
}

// TestSimClusterPlanned is TestSimPlanned for three hosts.
func TestSimClusterPlanned(t *testing.T) {
	testenv.CI(t)
	simulateSeeds(t, simConfig{hosts: 3, disturb: clusteredPlan, planned: true})
}

func simulateSeeds(t *testing.T, cfg simConfig) {
	for _, seed := range seedsToRun(5, defaultSimRuns) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			inParallel(t)
			simulateSeed(t, cfg, uint64(seed))
		})
	}
}

// simulateSeed plays one seed on the fixed project.
func simulateSeed(t *testing.T, cfg simConfig, seed uint64) {
	cfg.seed = seed
	inBubble(t, seed, func(t *testing.T) { simulate(t, cfg) })
}

// simConfig configures one run.
type simConfig struct {
	seed    uint64
	hosts   int
	disturb func(*chaos) []disturbance
	// planned is set if no disturbance may lose requests.
	planned bool
	// finale, if set, runs after the cluster has settled from its disturbances.
	finale func(*chaos)
	// world is set if the run plays a generated scenario instead of the fixed project.
	world *world
	// locks is set if the run guards migrations.
	locks *simLocks
}

// settleTimeout is the timeout for an undisturbed cluster to converge. It covers
// the longest backoff, the slowest start, a drain, and a step-by-step scale-in
// under the tests' policies.
const settleTimeout = 8 * time.Minute

func simulate(t *testing.T, cfg simConfig) {
	s := newSim(t, cfg)
	defer s.close()
	for _, h := range s.hosts {
		h.start()
	}
	s.settle("after the first start")
	newChaos(s).injectFaults(cfg.disturb)
	s.settle("after the last disturbance")
	if cfg.finale != nil {
		cfg.finale(newChaos(s))
	}
	s.atRest()
	s.removeHost()
	s.verdict()
}

// settle waits until the cluster has converged and stays that way.
func (s *sim) settle(when string) {
	const stays = 20 * time.Second
	var well time.Time
	err := s.poll(when, settleTimeout, time.Second, func(context.Context) error {
		if s.broken() {
			return nil
		}
		if why := s.unsettled(); why != "" {
			well = time.Time{}
			return errors.New(why)
		}
		if well.IsZero() {
			well = time.Now()
		}
		return wait.Expect(time.Since(well) >= stays, "settled for only %s", time.Since(well))
	})
	if err != nil {
		s.violated("6 liveness: %v", err)
	}
}
