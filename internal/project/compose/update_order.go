package compose

import (
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/internal/state"
)

// stopLoneInstancesFirst selects stop-first updates for each single instance that has no clients, as docker compose
// does. No one waits for such an instance, and two of them may do their work twice, as two schedulers would.
func (b *builder) stopLoneInstancesFirst(spec state.Spec) {
	callers := b.callers(spec)
	for name, s := range spec.Services {
		config := b.project.Services[name]
		chosen := b.root.get("services").get(name).get("deploy").get("update_config").get("order") != nil
		single := s.Replicas == 1 && s.Autoscale == nil && !s.Global && !s.Stateful && !s.Once()
		paired := s.SidecarOf() != "" || len(spec.Sidecars(name)) > 0
		called := slices.ContainsFunc([]string{name, config.ContainerName, config.Hostname}, func(host string) bool {
			return slices.ContainsFunc(callers[host], func(caller string) bool { return caller != name })
		})
		if single && !chosen && !paired && !called && !expectsClients(s, config) {
			s.Update.StopFirst = true
			spec.Services[name] = s
		}
	}
}

// expectsClients reports whether a service's own keys show that it accepts connections.
func expectsClients(s state.Service, config types.ServiceConfig) bool {
	for _, network := range config.Networks {
		if network != nil && len(network.Aliases) > 0 {
			return true
		}
	}
	if check := config.HealthCheck; check != nil {
		if command := strings.Join(check.Test, " "); strings.Contains(command, "localhost") || strings.Contains(command, "127.0.0.1") {
			return true
		}
	}
	return s.Ingress != nil || s.Database != nil || s.EndpointMode != "" || len(config.Ports)+len(config.Expose) > 0
}
