package telemetry

import (
	"maps"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
)

// addConnections adds the open connections of the instances that scale on them to the
// requests in flight.
func (o *Observer) addConnections(inFlight map[string]int) error {
	if o.Connections == nil {
		return nil
	}
	open, err := o.Connections()
	maps.Copy(inFlight, open)
	return err
}

// completeConnections adds the open connections of a service without an ingress to its frame.
// Each instance's own host counts them. If host is not empty, only that host's part is added.
func (k *clients) completeConnections(f *autoscale.Frame, by map[string]requestStats, c state.Cluster, s state.Service, host string) {
	var hosts []string
	f.Use[autoscale.InFlight] = 0
	for i := range c.Replicas(s.Name) {
		if i.Phase == state.Ready && (host == "" || i.Host == host) {
			f.Use[autoscale.InFlight] += by[i.ID].inFlight
			hosts = append(hosts, i.Host)
		}
	}
	f.Blind = k.metricsMissing(f.At, *s.Autoscale, hosts)
}
