package telemetry

import (
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
)

// routeEvidence is the evidence on which releases are judged by route.
type routeEvidence struct {
	ledger traffic.Ledger
	// failing holds the findings of the latest round.
	failing []traffic.Finding
}

func (k *Collector) failingRoutes(c state.Cluster, impaired map[string]bool) []traffic.Finding {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.routes.failing = k.routes.ledger.Look(c, k.now(), func(host string) bool { return impaired[host] })
	return k.routes.failing
}

func (o *Observer) routeSamples() traffic.RouteReport {
	if o.Routes == nil {
		return nil
	}
	return o.Routes()
}
