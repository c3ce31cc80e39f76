package plan

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// handovers returns, for each service whose host names the release gives to another
// service, the number of ready instances that must keep serving in its place.
func handovers(c state.Cluster) map[string]int {
	keep := map[string]int{}
	for _, name := range c.Rollout.Services {
		s := c.Spec.Services[name]
		scale, _ := c.Scales.Get(name)
		missing := scale.Wanted()
		for i := range c.Replicas(name) {
			if i.Unhealthy == "" && i.Address != "" && i.RoutedIn(c) {
				missing--
			}
		}
		for _, old := range c.Predecessors(s) {
			if !blocksSuccessor(c, old, s) {
				keep[old.Name] = max(keep[old.Name], missing)
			}
		}
	}
	return keep
}

// blocksSuccessor reports whether a service must stop, or be updated, before its
// successor can start.
func blocksSuccessor(c state.Cluster, old, next state.Service) bool {
	cannotOverlap := next.Update.StopFirst || (old.Alone() && next.Alone())
	if cannotOverlap || slices.Contains(dependencies(c.Spec, next.Name), old.Name) {
		return true
	}
	// A stateful service does not start while a removed service uses its storage.
	if _, remains := c.Spec.Services[old.Name]; !remains {
		for _, name := range append(dependencies(c.Spec, next.Name), next.Name) {
			s := c.Spec.Services[name]
			if s.Stateful && slices.ContainsFunc(old.Container.Mounts, func(m state.Mount) bool { return c.Spec.Needs(s, m) }) {
				return true
			}
		}
	}
	// A removed dependency stops only after old, and its own successor may need its data.
	for i := range owned(c, c.Instances) {
		_, defined := c.Spec.Services[i.Service]
		isService := func(d state.Dependency) bool { return d.Service == i.Service }
		if !defined && c.HoldsData(i) && slices.ContainsFunc(old.DependsOn, isService) {
			return true
		}
	}
	return false
}

// handsOver reports whether a service that remains in the file must keep its old
// instances, because they still serve host names that have moved to another service.
func (r *round) handsOver(s state.Service) bool {
	if r.keep[s.Name] <= 0 {
		return false
	}
	n := r.count(s)
	return n.ready > 0 && n.outdated == n.active
}
