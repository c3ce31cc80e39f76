package server

import (
	"slices"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (v view) phaseOf(i state.Instance) state.Phase {
	if i.Active() && v.OnLostHost(i) {
		return api.PhaseLost
	}
	return i.Phase
}

// recovery returns nil unless the host with the data of a service is lost.
func (v view) recovery(service string) *api.Recovery {
	home, _ := v.Hosts.Get(v.HomeOf(v.Spec.Services[service]))
	if !home.IsLost() {
		return nil
	}
	unready := map[string]bool{}
	for host, facts := range v.symptoms().Facts {
		unready[host] = slices.ContainsFunc(facts.Checks, func(c problems.Check) bool { return c.Name == "recovery:"+service })
	}
	hosts, why := plan.RecoveryHosts(v.entire.For(service), service, unready)
	return &api.Recovery{
		From: home.Name, Hosts: append([]string{}, hosts...), Obstacle: v.about(service, why), Restorable: v.Recoverable(service),
		After: v.RecoversAfter(service), Shared: v.RecoverableByOwners(service),
	}
}
