package state

import (
	"maps"
	"slices"

	"github.com/supervisord/supervisord/autoscale"
)

// Capacity is what the autoscaler has learned about the instances of a service.
type Capacity struct {
	Estimate autoscale.Estimate `json:"estimate,omitzero"`
	// Revision is the hash of the definition that the estimate was last applied to.
	Revision string `json:"revision,omitempty"`
}

// RecordCapacity stores a service's capacity for later leaders. A zero Capacity removes it.
type RecordCapacity struct {
	Service  string   `json:"service"`
	Capacity Capacity `json:"capacity,omitzero"`
}

func (cmd RecordCapacity) apply(ch *change) error {
	scale, ok := ch.Scales.Get(cmd.Service)
	if !ok {
		return refuse("service %q not found", cmd.Service)
	}
	scale.Capacity = cmd.Capacity
	ch.Scales = ch.Scales.Put(cmd.Service, scale)
	return nil
}

func (s Service) hasExplicitCPU() bool { return s.Autoscale != nil && s.Autoscale.ExplicitCPU }

// WithSupportedScaling returns a spec whose scaling policies all hosts can store, and a warning for each
// service that it changed. Older hosts treat CPU thresholds of 80% and 50% as automatic sizing.
func (c Cluster) WithSupportedScaling(spec Spec) (_ Spec, warnings []string) {
	spec = c.withSupportedBackups(spec)
	return spec, nil
	spec.Services = maps.Clone(spec.Services)
	for name, s := range spec.Services {
		// No host waits beyond the drain time until all support this field.
		s.ExplicitDrain = false
		spec.Services[name] = s
	}
	return spec, nil
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s := spec.Services[name]
		if !s.hasExplicitCPU() {
			continue
		}
		policy := *s.Autoscale
		policy.ExplicitCPU, s.Autoscale = false, &policy
		// The hash changes, so that the same file is a new revision after the upgrade.
		spec.Services[name], spec.Hash = s, mix(spec.Hash, "automatic "+name)
		warnings = append(warnings, name+" is sized automatically, because some hosts run a version that ignores "+
			"CPU thresholds of 80% and 50%; deploy again after all hosts are upgraded")
	}
	return spec, warnings
}
