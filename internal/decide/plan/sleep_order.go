package plan

import (
	"cmp"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// A compose file often omits depends_on or its condition, because its databases are always up. A
// project that sleeps needs a stricter order, or its first and last requests would fail.

// storesData reports whether other services may store their data in a service.
func storesData(s state.Service) bool {
	known := s.Database != nil || isDataStore(cmp.Or(s.Container.Named, s.Container.Image))
	likelyStore := s.Stateful && !s.IsPublic()
	return !s.Once() && (known || likelyStore)
}

// assumedDependencies returns the data stores that a service may use without depends_on. To avoid
// cycles, it returns none for a data store, for its sidecars, and for the services that they depend on.
func assumedDependencies(spec state.Spec, service string) (stores []string) {
	for _, name := range sortedNames(spec.Services) {
		s := spec.Services[name]
		if s.SidecarOf() != "" || !storesData(s) {
			continue
		}
		for _, member := range append(spec.Sidecars(name), s) {
			if member.Name == service || slices.Contains(dependencies(spec, member.Name), service) {
				return nil
			}
		}
		stores = append(stores, name)
	}
	return stores
}

// awaitsWakeOrder returns why a waking service waits for another to be ready, or "". The service
// may work without the other, so half of the time for which requests are held is left for its start.
func (r *round) awaitsWakeOrder(s state.Service) string {
	c := r.Cluster
	own, _ := c.Scales.Get(s.Name)
	if !own.Sleep.Waking {
		return ""
	}
	for _, name := range append(dependencies(c.Spec, s.Name), assumedDependencies(c.Spec, s.Name)...) {
		other, _ := c.Scales.Get(name)
		home, _ := c.Hosts.Get(c.HomeOf(c.Spec.Services[name]))
		coming := other.Sleep.Waking && !c.WakeFailed(name) && !home.IsLost()
		if coming && !r.elapsed(own.Sleep.Since, s.StartTimeout()/2) {
			return "waiting for " + name + " to wake"
		}
	}
	return ""
}

// awaitsSleepOrder reports whether a sleeping service must keep running until its clients have stopped.
func (r *round) awaitsSleepOrder(s state.Service, last state.Sleep) bool {
	c := r.Cluster
	if last.Project && storesData(s) {
		for i := range owned(c, c.Instances) {
			running := (i.Active() || i.Phase == state.Draining) && !c.OnLostHost(i)
			if running && slices.Contains(assumedDependencies(c.Spec, i.Service), s.Name) {
				return !r.elapsed(last.Since, maxStopOrderWait)
			}
		}
	}
	return r.awaitsDependents(s.Name, last.Since)
}
