package agent

import (
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// reserveOf returns the servers that a release holds in reserve for a service.
func reserveOf(c state.Cluster, s state.Service) (servers []lbconfig.Server) {
	for i := range c.Replicas(s.Name) {
		if i.Reserve && !c.OnLostHost(i) {
			servers = append(servers, lbconfig.Server{Instance: i.Name, Address: i.Address, Definition: i.Revision})
		}
	}
	return servers
}

// onTrial reports whether an instance belongs to a canary, or to a release that may still be rolled back.
// c is the view of the service's project.
func onTrial(c state.Cluster, s state.Service, i state.Instance) bool {
	if s.Ingress.Health.IgnoreErrors {
		return false
	}
	if i.Role == state.RoleCanary {
		return true
	}
	if ro := c.Rollout; !ro.Active() || ro.Back || c.AcceptsErrors() {
		return false
	}
	good, retained := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	resized := i.Resizing || !i.ResizedAt.IsZero()
	return retained && !resized && i.Revision == s.Hash && s.Hash != good.Spec.Services[s.Name].Hash
}
