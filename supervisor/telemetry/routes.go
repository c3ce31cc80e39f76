package telemetry

import (
	"github.com/supervisord/supervisord/supervisor/internal/ingress/routestats"
	"github.com/supervisord/supervisord/supervisor/state"
)

// routeEvidence is the evidence on which releases are judged by route.
type routeEvidence struct {
	ledger routestats.Ledger
	// failing holds the findings of the latest round.
	failing []routestats.Finding
}

func (k *Collector) failingRoutes(c state.Cluster, impaired map[string]bool) []routestats.Finding {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.routes.failing = k.routes.ledger.Look(c, k.now(), func(host string) bool { return impaired[host] })
	return k.routes.failing
}

func (o *Observer) routeSamples() routestats.Report {
	if o.Routes == nil {
		return nil
	}
	return o.Routes()
}
