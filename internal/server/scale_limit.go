package server

import (
	"fmt"
	"net/http"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// checkCount returns an error if the hosts can never run a number of instances, because
// each instance needs its own host port or address.
func checkCount(c state.Cluster, s state.Service, count *int) error {
	hosts := 0
	for h := range c.Hosts.Values() {
		if _, against := s.Placement.Against(h); !against {
			hosts++
		}
	}
	if pool := c.Main().Spec.HostPool; pool != nil {
		if _, against := s.Placement.Against(state.Host{Labels: pool.Labels}); !against {
			joined := c.Hosts.Len() - len(c.PermanentHosts())
			hosts += max(0, pool.Max-joined)
		}
	}
	if s.OneHost {
		hosts = 1
	}
	most := s.Container.PerHost() * hosts
	if count == nil || s.Stateful || most == 0 || *count <= most {
		return nil
	}
	return &api.Error{
		Status:  http.StatusConflict,
		Message: fmt.Sprintf("%s has a fixed host port or address, so the cluster can run at most %d of its instances, not %d", s.Name, most, *count),
		Hint:    "replace the published port with x-ingress, or add hosts",
	}
}
