package api

import (
	"slices"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// PhaseLost is the phase that the API reports for an active instance on a lost
// host. Such an instance holds data, so it is not replaced automatically.
const PhaseLost state.Phase = "lost"

// Recovery describes how a service can be recovered after the loss of its host.
type Recovery struct {
	// From is the lost host.
	From string `json:"from"`
	// Hosts can take over the service, best first. If there is none, Obstacle has
	// the reason.
	Hosts    []string `json:"hosts"`
	Obstacle string   `json:"obstacle,omitempty"`
	// Restorable reports whether a remaining host has access to a backup. If not,
	// the service can only start empty.
	Restorable bool `json:"restorable"`
	// After lists the services to recover first, because their backups hold storage that
	// this service mounts. Shared is set if other services' backups hold all of its data.
	After  []string `json:"after,omitempty"`
	Shared bool     `json:"shared,omitempty"`
}

func (v view) phaseOf(i state.Instance) state.Phase {
	if i.Active() && v.OnLostHost(i) {
		return PhaseLost
	}
	return i.Phase
}

// recovery returns nil unless the host with the data of a service is lost.
func (v view) recovery(service string) *Recovery {
	home, _ := v.Hosts.Get(v.HomeOf(v.Spec.Services[service]))
	if !home.IsLost() {
		return nil
	}
	unready := map[string]bool{}
	for host, facts := range v.symptoms().Facts {
		unready[host] = slices.ContainsFunc(facts.Checks, func(c problems.Check) bool { return c.Name == "recovery:"+service })
	}
	hosts, why := plan.RecoveryHosts(v.entire.For(service), service, unready)
	return &Recovery{
		From: home.Name, Hosts: append([]string{}, hosts...), Obstacle: v.about(service, why), Restorable: v.Recoverable(service),
		After: v.RecoversAfter(service), Shared: v.RecoverableByOwners(service),
	}
}
