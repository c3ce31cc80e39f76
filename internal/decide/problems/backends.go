package problems

import (
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// backendsHint returns the end of a hint about a site's responses, which names the services that could be their hidden
// cause. It is "" if there are none.
func backendsHint(v View, site string) string {
	const most = 3
	backends := plan.UnbalancedBackends(v.Cluster.For(site).Spec, site)
	if len(backends) == 0 {
		return ""
	}
	var names []string
	for _, s := range backends[:min(len(backends), most)] {
		names = append(names, s.Name)
	}
	if len(backends) > 1 {
		return fmt.Sprintf("; the cause may be in %s, whose responses nginx does not see: set x-ingress.internal for each that serves HTTP or gRPC",
			strings.Join(names, " or "))
	}
	return fmt.Sprintf("; the cause may be in %s, whose responses nginx does not see: if it serves HTTP, set %s", names[0], internalKey(backends[0]))
}

// internalKey returns the setting that makes a service internal.
func internalKey(s state.Service) string {
	if s.Ingress != nil || len(s.Container.Expose) != 1 {
		return "x-ingress.internal"
	}
	return "x-ingress: {internal: true, port: " + strings.TrimSuffix(s.Container.Expose[0], "/tcp") + "}"
}
