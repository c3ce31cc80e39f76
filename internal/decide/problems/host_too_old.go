package problems

import (
	"fmt"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// HostTooOld means that the cluster changes nothing, because a host's version is too old for a rolling upgrade.
const HostTooOld Key = "host_too_old"

func tooOldHosts(v View) (all []Problem) {
	for h := range v.Cluster.Hosts.Values() {
		if h.Supports(stateformat.Floor) {
			continue
		}
		all = append(all, Problem{
			Key: HostTooOld, Severity: state.SeverityError, Subject: AboutHost.Subject(h.Name),
			Summary: fmt.Sprintf("%s runs %s, which is older than %s, so nothing is deployed, scaled or replaced", h.Name, h.Version, stateformat.FloorVersion),
			Hint:    "install this version on " + h.Name + "; if that host is gone, run supervisord hosts remove " + h.Name,
		})
	}
	return all
}
