package problems

import (
	"fmt"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// RollbackPartial means that a rollback has left a service as it was.
const RollbackPartial Key = "rollback_partial"

func (v View) stayingServices() (all []Problem) {
	for c := range v.Cluster.Views() {
		for _, name := range slices.Sorted(maps.Keys(c.Spec.Stays)) {
			all = append(all, Problem{
				Key: RollbackPartial, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
				Summary: fmt.Sprintf("%s was not rolled back with the other services: %s", name, c.Spec.Stays[name]),
				Hint:    fmt.Sprintf("deploy a compose file that has the running definition of %s", name),
			})
		}
	}
	return all
}
