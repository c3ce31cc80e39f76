package plan

import "github.com/supervisord/supervisord/internal/state"

// Displaced returns the services of permanent side projects that would lose an instance to a spec.
//
// Deprecated: Use [Fit].
func Displaced(c state.Cluster, next state.Spec) (services []string) {
	_, services = Fit(c, next)
	return services
}
