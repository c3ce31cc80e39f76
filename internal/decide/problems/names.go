package problems

import (
	"fmt"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// NameDown means that the load balancer that has a service's names does not work on a host.
const NameDown Key = "name_down"

func names(v View, host string) (all []Problem) {
	down := v.Facts[host].Names
	for _, service := range slices.Sorted(maps.Keys(down)) {
		all = append(all, Problem{
			Key: NameDown, Severity: state.SeverityError, Subject: AboutService.Subject(service),
			Summary: fmt.Sprintf("instances on %s may not reach %s by name, because its load balancer does not work: %s", host, service, down[service]),
			Hint:    "check the daemon's log: journalctl -u supervisord; while the load balancer cannot start, new instances take the name: supervisord restart " + service,
		})
	}
	return all
}

func readyOn(c state.Cluster, service, host string) bool {
	for i := range c.Replicas(service) {
		if i.Host == host && i.Phase == state.Ready {
			return true
		}
	}
	return false
}
