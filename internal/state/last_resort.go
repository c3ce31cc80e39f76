package state

import (
	"cmp"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// IsLastResort reports whether nginx keeps an instance that failed only because its host was lost. The
// instance may still work, and its site has no other. An instance with data never qualifies, and neither
// does a definition that has been replaced.
func (c Cluster) IsLastResort(i Instance) bool {
	if !c.mayStayRouted(i) {
		return false
	}
	c = c.For(i.Service)
	s := c.Spec.Services[i.Service]
	scale, _ := c.Scales.Get(i.Service)
	if _, vacated := Vacated(c, i.Service); vacated || c.HoldsData(i) {
		return false
	}
	if scale.Wanted() == 0 || c.HoldsRequests(i.Service) {
		return false
	}
	if _, current := c.Startable(i); !current || (s.Update.StopFirst && i.Revision != s.Hash) {
		return false
	}
	replacing := false
	for other := range c.Of(i.Service) {
		if other.isServer() {
			return false
		}
		replacing = replacing || (other.Active() && other.Role == RoleServing)
	}
	// A host that has returned must remove the instance if a replacement could be waiting for that.
	overlaps := replacing && !s.Update.StopFirst && len(c.Spec.Sidecars(s.Name)) == 0
	return c.OnLostHost(i) || overlaps || c.MayReuse(i)
}

func (i Instance) isServer() bool { return i.Phase == Ready && i.Role.Routed() && i.Address != "" }

// mayStayRouted reports whether an instance can be in an nginx although it has failed.
func (c Cluster) mayStayRouted(i Instance) bool {
	if !i.Reusable || i.Phase != Failed || i.Address == "" {
		return false
	}
	s, _ := c.Service(i.Service)
	return s.Ingress != nil && c.Supports(stateformat.Avoidance)
}

// unroutedFrom returns the Raft log index from which the sites omit a draining or failed instance. A
// last resort stays until another instance is ready, or its replacement has ended.
func (c Cluster) unroutedFrom(i Instance) uint64 {
	if !c.mayStayRouted(i) {
		return i.PhaseIndex
	}
	var relieved, ended uint64
	for other := range c.Of(i.Service) {
		if other.isServer() && (relieved == 0 || other.PhaseIndex < relieved) {
			relieved = other.PhaseIndex
		}
		if !other.Active() && other.Role == RoleServing {
			ended = max(ended, other.PhaseIndex)
		}
	}
	return max(i.PhaseIndex, cmp.Or(relieved, ended))
}

// reconfirmRoutes makes the removal of an instance that may have been a last resort wait for another
// confirmation from every nginx.
func (ch *change) reconfirmRoutes(i Instance) Instance {
	if ch.mayStayRouted(i) {
		i.PhaseIndex = ch.index
		ch.Instances = ch.Instances.Put(i.ID, i)
	}
	return i
}
