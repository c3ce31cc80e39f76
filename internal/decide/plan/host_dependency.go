package plan

import "github.com/supervisord/supervisord/internal/state"

// hostDependency returns what keeps a service off the pool, or "". A definition that an earlier version
// placed on the pool may use it until its last instance there is gone. Otherwise an upgrade during a
// peak would drain the machines that carry the load.
func hostDependency(c state.Cluster, s state.Service) string {
	what := c.For(s.Name).Spec.HostDependency(s, c.Main().Spec.HostPool)
	if what == "" {
		return ""
	}
	for i := range c.Replicas(s.Name) {
		if i.Active() && i.Revision == s.Hash && c.InPool(i.Host) {
			return ""
		}
	}
	return what
}
