package telemetry

import (
	"iter"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
)

// awake iterates over the services of all projects that are not asleep, in no particular order.
// It runs several times per sample, so it skips a sleeping project as a whole.
func awake(c state.Cluster) iter.Seq2[string, state.Service] {
	return func(yield func(string, state.Service) bool) {
		each := func(services map[string]state.Service) bool {
			for name, s := range services {
				if (s.Idle == 0 || !c.Asleep(name)) && !yield(name, s) {
					return false
				}
			}
			return true
		}
		if !each(c.Main().Spec.Services) {
			return
		}
		for name, p := range c.Projects.All() {
			if !c.ProjectAsleep(name) && !each(p.Spec.Services) {
				return
			}
		}
	}
}

// policyOf returns the scaling policy of a service of any project, or nil.
func policyOf(c state.Cluster, service string) *autoscale.Policy {
	s, _ := c.Service(service)
	return s.Autoscale
}
