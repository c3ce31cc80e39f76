package lead

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// loaded is a fake cluster and telemetry in which every instance uses one core.
type loaded struct{ corrected }

func (c *loaded) View(now state.Cluster) (plan.View, time.Time) {
	return plan.View{Now: c.Time, Cluster: now}, time.Time{}
}

func (c *loaded) Measured() exchange.Round {
	samples := map[string]autoscale.Sample{}
	for id := range c.Instances.All() {
		samples[id] = autoscale.Sample{At: c.Time, CPUCores: 1}
	}
	return exchange.Round{Samples: samples}
}

// A demand counts from its third sample, so it shows only if rounds get the samples and the history.
func TestRoundsCarryThePoolsObservations(t *testing.T) {
	c := &loaded{corrected{Cluster: state.New()}}
	c.Spec.HostPool, c.Spec.Services = &state.HostPool{Max: 1}, map[string]state.Service{"web": {Name: "web", Replicas: 2}}
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", CPUs: 4, Format: state.Format})
	for slot := range 2 {
		i := state.Instance{ID: state.InstanceID("web", slot+1, 1), Service: "web", Host: "a", Phase: state.Ready}
		c.Instances = c.Instances.Put(i.ID, i)
	}
	l := New(Options{Cluster: c, Telemetry: c})
	for second, want := range []float64{0, 0, 2} {
		c.Time = time.Unix(int64(second), 0)
		l.plan(t.Context(), c.Cluster)
		if d := l.Round().Pool; d == nil || d.Demand != want {
			t.Errorf("after %d s: decision %+v, want a demand of %v", second, d, want)
		}
	}
}
