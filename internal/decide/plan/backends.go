package plan

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// UnbalancedBackends returns the stateless services that a site probably calls by name, directly or through other
// services, and whose responses nginx does not see because they lack x-ingress.internal.
func UnbalancedBackends(spec state.Spec, site string) (all []state.Service) {
	callers := append(behind(spec, site), site)
	for _, name := range sortedNames(spec.Services) {
		s := spec.Services[name]
		speaksCGI := s.Ingress != nil && s.Ingress.IsGateway()
		if name == site || s.IsInternal() || speaksCGI || s.Stateful || storesData(s) || !Balanced(spec, name) {
			continue
		}
		if slices.ContainsFunc(callers, func(caller string) bool { return caller != name && probablyCalls(spec.Services[caller], s) }) {
			all = append(all, s)
		}
	}
	return all
}

func probablyCalls(caller, backend state.Service) bool {
	if backend.Ingress != nil {
		return slices.ContainsFunc(named(backend), func(a state.Attachment) bool { return hasAddress(caller.Container.Environment, a.Aliases) })
	}
	dependsOn := slices.ContainsFunc(caller.DependsOn, func(d state.Dependency) bool { return d.Service == backend.Name })
	return dependsOn || mayCall(caller, backend)
}
