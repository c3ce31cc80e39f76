package sim

import (
	"context"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// MachineUse implements node.HostHealth.
func (h *simHost) MachineUse() exchange.Machine {
	if h.faults.lying.Load() {
		return exchange.Machine{CPU: h.absurd()}
	}
	cores := 0.0
	for _, k := range h.engine.Own() {
		if k.Running && !k.Paused {
			cores += h.sim.load.use(time.Now(), k).CPUCores
		}
	}
	return exchange.Machine{CPU: min(1, cores/simCores)}
}

// Reports implements node.HostHealth. Simulated hosts have no health checks.
func (h *simHost) Reports() []exchange.HealthReport { return nil }

// emptyHistory is a history without measurements.
type emptyHistory struct{}

// Recorded implements forecast.Recorder.
func (emptyHistory) Recorded(_ context.Context, q exchange.RecordedQuery) (exchange.Recorded, error) {
	return exchange.Recorded{Subjects: make([]exchange.Recording, len(q.Subjects))}, nil
}

// simImages is an image store that can fetch any image. Its images have no IDs, so
// revisions keep the names that select the behavior of simulated containers.
type simImages struct{}

// Fetch implements deploy.Fetcher.
func (simImages) Fetch(context.Context, string) error { return nil }

// Look implements deploy.Names.
func (simImages) Look(context.Context, string) (state.NamedImage, bool, error) {
	return state.NamedImage{}, false, nil
}
