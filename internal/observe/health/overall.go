package health

import (
	"cmp"
	"strings"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// overall returns the worst status of a host's components. It skips the components of side
// projects, because a load balancer may withdraw a host that is not healthy.
func overall(c state.Cluster, components []exchange.Component) string {
	worst := exchange.Healthy
	for _, k := range components {
		worse := k.Status == exchange.Unhealthy || (k.Status == exchange.Degraded && worst == exchange.Healthy)
		if worse && !ofSideProject(c, k.Name) {
			worst = k.Status
		}
	}
	return worst
}

// ofSideProject reports whether a component concerns only side projects.
func ofSideProject(c state.Cluster, component string) bool {
	switch kind, subject, _ := strings.Cut(component, ":"); kind {
	case "database", "recovery", "early_hints":
		return c.ProjectOf(subject) != ""
	case "image":
		// The main project's services come first.
		for _, s := range c.Services() {
			if cmp.Or(s.Container.Named, s.Container.Image) == subject {
				return s.Project != ""
			}
		}
	}
	return false
}
