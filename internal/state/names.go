package state

import (
	"maps"
	"reflect"
	"slices"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/lbconfig"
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

// Predecessors returns the earlier definitions of the other services whose host names
// the rollout in progress gives to s, as in a rename. Their instances serve those names
// until the instances of s do.
func (c Cluster) Predecessors(s Service) (found []Service) {
	c = c.For(s.Name)
	if s.Ingress == nil || !c.Rollout.Of(s.Name) {
		return nil
	}
	for _, revision := range []uint64{c.Rollout.Revision - 1, c.Rollout.Good} {
		r, _ := c.Releases.Get(ReleaseKey(revision))
		var owners []Service
		for _, old := range r.Spec.Services {
			if sameRoute(old.Ingress, s.Ingress) {
				owners = append(owners, old)
			}
		}
		// All host names of a site share its instances. If they came from several
		// services, clients would get another site's content.
		inherits := len(owners) == 1 && r.Spec.Services[s.Name].Ingress == nil
		if inherits && (len(found) == 0 || found[0].Name != owners[0].Name) {
			found = append(found, owners[0])
		}
	}
	return slices.DeleteFunc(found, func(old Service) bool { return old.Ingress.Protocol != s.Ingress.Protocol })
}

// sameRoute reports whether two sites have a host name and a path prefix in common.
func sameRoute(a, b *lbconfig.Ingress) bool {
	overlap := func(a, b []string) bool {
		return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
	}
	return a != nil && overlap(a.Hosts, b.Hosts) && (len(a.Paths)+len(b.Paths) == 0 || overlap(a.Paths, b.Paths))
}

// awaitSites makes the rollout wait for every host's nginx if the release changes a site.
// A new service's site is awaited through its instances.
func (ch *change) awaitSites(old Spec, pending bool) {
	changed := pending || (old.Revision > 0 && !reflect.DeepEqual(old.Nginx, ch.Spec.Nginx))
	for name, s := range old.Services {
		changed = changed || !reflect.DeepEqual(s.Ingress, ch.Spec.Services[name].Ingress)
	}
	if changed && ch.Supports(stateformat.Names) {
		ch.Rollout.Routes = ch.index
	}
}
