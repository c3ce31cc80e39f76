package state

import (
	"cmp"
	"time"
)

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
