package state

import (
	"cmp"
	"slices"
	"time"
)

// The earlier code may not work with the data until a rollback has swapped its backups in. The replaced code
// therefore keeps the requests while the earlier code starts, and stops just before the swap.

// swapDrain is the time for the requests in flight of replaced code, while clients wait for the swap.
const swapDrain = time.Second

// AwaitsSwap reports whether the view's project is in a rollback that has yet to replace its data.
func (c Cluster) AwaitsSwap() bool { return c.hasPendingSwap() && c.Rollout.Active() }

// hasPendingSwap is AwaitsSwap for a rollback that may also be paused.
func (c Cluster) hasPendingSwap() bool {
	return len(c.Rollout.Restores) > 0
}

// AnswersRequests reports whether a service declares a site or a port, or is a dependency of another service.
func (s Spec) AnswersRequests(service string) bool {
	own := s.Services[service]
	if own.Ingress != nil || len(own.Container.Ports)+len(own.Container.Expose) > 0 {
		return true
	}
	for _, other := range s.Services {
		if slices.ContainsFunc(other.DependsOn, func(d Dependency) bool { return d.Service == service && !d.Completed }) {
			return true
		}
	}
	return false
}

// ServesUntilSwap reports whether an instance has replaced code that keeps its clients until a rollback's swap.
func (c Cluster) ServesUntilSwap(i Instance) bool {
	if c = c.For(i.Service); !c.hasPendingSwap() {
		return false
	}
	s, defined := c.Spec.Services[i.Service]
	scale, _ := c.Scales.Get(i.Service)
	isReplaced := defined && i.Revision != s.Hash && !i.IsAdopted() && i.Owner == "" && scale.Wanted() > 0
	works := i.Phase == Ready && i.Role == RoleServing && i.Unhealthy == "" && i.Avoided == "" && !c.OnLostHost(i)
	return isReplaced && works && !s.isDatabase() && c.Spec.AnswersRequests(s.Name)
}

// IdlesUntilSwap reports whether a rollback has started an instance that gets no requests until the swap.
// An instance of the earlier code that the replaced release had left running keeps its clients.
func (c Cluster) IdlesUntilSwap(i Instance) bool {
	if c = c.For(i.Service); !c.hasPendingSwap() || i.Revision != c.Spec.Services[i.Service].Hash {
		return false
	}
	if i.PlacedAt.Before(c.Rollout.Began) {
		return false
	}
	return slices.ContainsFunc(slices.Collect(c.Replicas(i.Service)), c.ServesUntilSwap)
}

// TimeBeforeSwap returns how long an instance that is leaving may hold up the swap of a rollback or a set, which discards its
// writes. It returns false if no swap waits for the instance.
func (c Cluster) TimeBeforeSwap(i Instance) (time.Duration, bool) {
	c = c.For(i.Service)
	s := c.Spec.Services[i.Service]
	t, isVacated := c.swapOf(i.Service)
	isAwaited := (c.AwaitsSwap() && i.Revision != s.Hash) || (isVacated && t.StopsWriters())
	if !isAwaited || i.Role == RoleJob {
		return 0, false
	}
	if owner := s.SidecarOf(); c.Spec.AnswersRequests(i.Service) || (owner != "" && c.Spec.AnswersRequests(owner)) {
		return swapDrain, true
	}
	return DefaultStopGrace, true
}

// rollbackDrain is the drain time of a service without an ingress in a rollback. Its callers keep sending requests over
// their open connections, so the replaced code serves them until it stops.
const rollbackDrain = 5 * time.Second

// DrainTimeOf returns how long a draining instance may keep its connections.
func (c Cluster) DrainTimeOf(i Instance) time.Duration {
	c = c.For(i.Service)
	s, defined := c.Spec.Services[i.Service]
	own, isKnown := c.OwnDefinition(i)
	if !isKnown {
		own = s
	}
	drain := cmp.Or(own.Drain, DefaultDrain)
	active, _ := c.Releases.Get(ReleaseKey(c.Spec.Revision))
	if isRolledBack := active.Back != 0 && defined && i.Revision != s.Hash; isRolledBack && !own.IsPublic() && s.Ingress == nil {
		return min(drain, rollbackDrain)
	}
	return drain
}
