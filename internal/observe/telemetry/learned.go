package telemetry

import (
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// learned is what the frames have shown about the instances of one service definition.
type learned struct {
	state.Capacity
	// since is when the definition became active. Earlier frames are no evidence about it.
	since     time.Time
	footprint autoscale.Footprint
	retention autoscale.Retention
	own       autoscale.OwnUsage
}

// record stores a service's newest frame and updates its estimates. A new leader starts with the
// replicated capacity, and a new definition with the capacity of the previous definition.
func (k *Collector) record(c state.Cluster, s state.Service, f autoscale.Frame) {
	known, ok := k.learned[s.Name]
	if !ok {
		scale, _ := c.Scales.Get(s.Name)
		known.Capacity = scale.Capacity
	}
	if known.Revision != s.Hash {
		known.Estimate.Inherited = true
		known = learned{Estimate: known.Estimate, Revision: s.Hash, since: f.At, own: known.own}
	}
	if s.Ingress != nil {
		known.own.Mark(*s.Autoscale, &f)
	}
	known.retention.Mark(*s.Autoscale, &f)
	k.frames.RecordFrame(s.Name, f)
	frames := k.frames.Frames(s.Name)
	unlimited := s.Container.Resources.CPULimit == 0
	known.Estimate = known.Estimate.After(*s.Autoscale, frames[firstFrom(frames, known.since):], unlimited)
	known.footprint = known.footprint.After(*s.Autoscale, f)
	k.learned[s.Name] = known
}

// addLearned adds the services' capacities and memory footprints to a view.
func (k *Collector) addLearned(v *plan.View) {
	k.mu.Lock()
	defer k.mu.Unlock()
	v.UsableCores = map[string]float64{}
	v.Capacities = map[string]state.Capacity{}
	v.Memory = footprints(k.learned)
	for name, known := range k.learned {
		if v.Capacities[name] = (state.Capacity{}); known.Estimate.Cores+known.Estimate.Requests > 0 {
			v.UsableCores[name] = known.Estimate.Cores
			v.Capacities[name] = known.Capacity
		}
	}
}

// footprints returns the services whose memory usage did not fall when they
// scaled out.
func footprints(all map[string]learned) map[string]capacity.Memory {
	found := map[string]capacity.Memory{}
	for name, known := range all {
		if known.footprint.Use > 0 {
			found[name] = capacity.Memory{NotShared: true, Use: known.footprint.Use}
		}
	}
	return found
}
