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

// IsInternal reports whether nginx balances the calls of the service's names.
func (s Service) IsInternal() bool { return s.Ingress != nil && s.Ingress.Internal != nil }

// IsPublic reports whether nginx serves the service under a hostname.
func (s Service) IsPublic() bool { return s.Ingress != nil && !s.Ingress.IsOnlyInternal() }

// WakesByRequest reports whether requests wake the service and keep it awake. The calls within a project
// do neither for the project, because its workers may never stop calling.
func (s Service) WakesByRequest() bool { return s.IsPublic() || (s.IsInternal() && s.Idle > 0) }

// ScalesOnConnections reports whether the service's in_flight threshold applies to the
// connections from other containers, because nginx sends it no requests.
func (s Service) ScalesOnConnections() bool {
	return s.Ingress == nil && s.Autoscale != nil && s.Autoscale.Bands[autoscale.InFlight] != autoscale.Band{}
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
