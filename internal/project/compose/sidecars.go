package compose

import (
	"cmp"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// sidecars checks the services with network_mode: service:NAME, and ties each to its owner.
func (b *builder) sidecars(spec state.Spec) {
	var valid []string
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s := spec.Services[name]
		if s.SidecarOf() == "" {
			continue
		}
		// Each instance waits for its own owner to start, and is replaced with it.
		s.DependsOn = slices.DeleteFunc(s.DependsOn, func(d state.Dependency) bool {
			return d.Service == s.SidecarOf() && !d.Healthy
		})
		for n, d := range s.DependsOn {
			s.DependsOn[n].Restart = d.Restart && d.Service != s.SidecarOf()
		}
		spec.Services[name] = s
		b.checkSidecarKeys(s)
		if problem, want := sidecarProblem(spec, s); problem != "" {
			b.path(place{"services", name, "network_mode"}, problem, want)
		} else {
			valid = append(valid, name)
		}
	}
	for _, name := range valid {
		tieToOwner(spec, spec.Services[name])
	}
}

func tieToOwner(spec state.Spec, s state.Service) {
	owner := spec.Services[s.SidecarOf()]
	// Each needs the other, so an instance that exits is replaced.
	s.Job, owner.Job = nil, nil
	// The count follows the owner's. Replicas only decides whether anonymous volumes hold data.
	s.Replicas = mostInstances(owner)
	owner.Update.StopFirst = owner.Update.StopFirst || s.Stateful
	if spec.OwnerAwaits(s) {
		// The owner's start timeout must not run while the sidecar waits for a dependency.
		for _, d := range s.DependsOn {
			if !slices.ContainsFunc(owner.DependsOn, func(own state.Dependency) bool { return own.Service == d.Service }) {
				d.Restart = false
				owner.DependsOn = append(owner.DependsOn, d)
			}
		}
		slices.SortFunc(owner.DependsOn, func(a, b state.Dependency) int { return cmp.Compare(a.Service, b.Service) })
	}
	spec.Services[s.Name], spec.Services[owner.Name] = s, owner
}

// mostInstances returns the highest count of a service. For a global service it is only known to exceed 1.
func mostInstances(s state.Service) int {
	switch {
	case s.Global:
		return 2
	case s.Autoscale != nil:
		return s.Autoscale.Max
	}
	return s.Replicas
}

// sidecarProblem returns why a sidecar cannot join its owner and what is expected instead, or "".
func sidecarProblem(spec state.Spec, s state.Service) (problem, want string) {
	const byName = "a shared network, where the services reach each other by name"
	owner, defined := spec.Services[s.SidecarOf()]
	switch {
	case !defined:
		return "no such service, or none of its profiles is active: " + quote(s.SidecarOf()), ""
	case owner.SidecarOf() != "":
		return owner.Name + " has no network of its own", "a service without network_mode: service:NAME"
	case s.Once() || owner.Once():
		return "a job cannot share a network namespace", "two long-running services, or " + byName
	case owner.HasStandby():
		return owner.Name + " has a standby, which would run without this service", byName
	case owner.Parks().For > 0 || owner.Parks().Spares > 0:
		return owner.Name + " parks its instances, which a sidecar cannot follow", "no park or spares in its x-autoscale"
	case s.Stateful && mostInstances(owner) > 1, s.HasHome() && owner.Global:
		return "each instance of " + owner.Name + " gets an instance of this service, and they would write to the same data",
			"read-only mounts, x-shared, or one instance of " + owner.Name
	}
	needed := []string{owner.Name}
	for n := 0; n < len(needed); n++ {
		service := spec.Services[needed[n]]
		for _, d := range append(slices.Clone(service.DependsOn), state.Dependency{Service: service.SidecarOf()}) {
			if !slices.Contains(needed, d.Service) {
				needed = append(needed, d.Service)
			}
		}
	}
	if slices.Contains(needed, s.Name) {
		return owner.Name + " depends on this service, which cannot start before " + owner.Name, "no such depends_on"
	}
	return "", ""
}

// checkSidecarKeys rejects the keys that only the owner of a network namespace can set.
func (b *builder) checkSidecarKeys(s state.Service) {
	reject := func(why string, keys ...place) {
		for _, key := range keys {
			if at := (place{"services", s.Name}).child(key...); b.value(at) != nil {
				b.path(at, why+" "+s.SidecarOf(), "this key on "+s.SidecarOf()+" instead")
			}
		}
	}
	reject("the service shares the network of",
		place{"ports"}, place{"expose"}, place{"x-ingress"}, place{"hostname"}, place{"dns"}, place{"dns_search"},
		place{"dns_opt"}, place{"extra_hosts"})
	const follows = "the service runs once beside each instance of"
	reject(follows, place{"x-autoscale"}, place{"deploy", "placement"})
	if s.Global || s.Replicas != 1 {
		reject(follows, place{"scale"}, place{"deploy", "replicas"}, place{"deploy", "mode"})
	}
}
