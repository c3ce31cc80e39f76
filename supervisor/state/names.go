package state

import (
	"maps"
	"slices"

	"github.com/supervisord/supervisord/autoscale"
)

// EndpointMode selects what a service's DNS names resolve to.
type EndpointMode string

// Endpoint modes, as in Docker Swarm.
const (
	// EndpointVIP is one stable address that balances connections across the instances.
	EndpointVIP EndpointMode = "vip"
	// EndpointDNSRR is the addresses of the instances.
	EndpointDNSRR EndpointMode = "dnsrr"
)

// ScalesOnConnections reports whether the service's in_flight threshold applies to the
// connections from other containers, because nginx sends it no requests.
func (s Service) ScalesOnConnections() bool {
	return s.Ingress == nil && s.Autoscale != nil && s.Autoscale.Bands[autoscale.InFlight] != autoscale.Band{}
}

func (s Spec) needsNamesFormat() bool {
	for _, service := range s.Services {
		restarts := slices.ContainsFunc(service.DependsOn, func(d Dependency) bool { return d.Restart })
		if restarts || service.EndpointMode != "" || service.ScalesOnConnections() {
			return true
		}
	}
	return false
}

// restartDependents restarts the services that depend, with Restart set, on a service whose
// instances have just been replaced. Services that were replaced too are skipped.
func (ch *change) restartDependents(replaced []string) {
	for _, name := range slices.Sorted(maps.Keys(ch.Spec.Services)) {
		dependencies := ch.Spec.Services[name].DependsOn
		k := slices.IndexFunc(dependencies, func(d Dependency) bool { return d.Restart && slices.Contains(replaced, d.Service) })
		if k < 0 || slices.Contains(replaced, name) {
			continue
		}
		// A refusal means that the service is stopped, a job, adopted or already being
		// replaced. Try on a copy, because a refused command may have made changes.
		attempt := *ch
		if (RestartService{Service: name, By: "the dependency on " + dependencies[k].Service}).apply(&attempt) == nil {
			*ch = attempt
		}
	}
}
