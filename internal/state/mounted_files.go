package state

import (
	"maps"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Compatible returns spec in a form that all hosts support, if only its
// SharedMounts, MountedFiles or StreamResponses prevent that. Before stateformat.Names, a mounted file made a
// service stateful. A compose file that worked must stay deployable during an upgrade.
func (c Cluster) Compatible(spec Spec) Spec {
	if !c.Supports(stateformat.Capacity) && spec.disablesBuffering() {
		spec = spec.withoutStreamResponses()
	}
	if c.Supports(stateformat.Stages) {
		return spec
	}
	spec.Services = maps.Clone(spec.Services)
	for name, s := range spec.Services {
		s.SharedMounts = nil
		if len(s.MountedFiles) > 0 && !c.Supports(stateformat.Names) && s.Autoscale == nil && s.Replicas <= 1 {
			s.Stateful = true
			s.MountedFiles = nil
		}
		spec.Services[name] = s
	}
	return spec
}
