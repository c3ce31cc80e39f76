package telemetry

import (
	"maps"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// workMaxAge is how long a sample describes an instance's work. It covers the restart of a host's daemon.
	workMaxAge = 10 * time.Second
	// firstSamples is how long a new leader waits for samples. A daemon that has just started needs two readings.
	firstSamples = 3 * defaultInterval
)

// work returns plan.View.Work and plan.View.WorkDue.
func (k *Collector) work(c state.Cluster) (map[string]plan.Work, time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.advance()
	inFlight := map[*series]float64{}
	own := map[string]float64{}
	for _, all := range k.demand.heard {
		if newest := &all[len(all)-1]; now.Sub(newest.at) <= clientsStale {
			for _, r := range newest.inFlight {
				inFlight[r.of] += float64(r.requests)
			}
			maps.Copy(own, newest.Own)
		}
	}
	all := make(map[string]plan.Work, len(k.latest))
	for id, s := range k.latest {
		i, known := c.Instances.Get(id)
		if !known || now.Sub(s.At).Abs() > workMaxAge {
			continue
		}
		all[i.ID] = plan.Work{
			Jobs: s.Jobs, Sockets: s.Sockets, InFlight: inFlight[k.demand.instances[id]],
			CPU: max(s.CPUCores, s.Use[autoscale.CPU]), Metric: own[id],
		}
	}
	return all, k.began.Add(firstSamples)
}
