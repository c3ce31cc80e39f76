package compose

import (
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
)

// endpointMode checks deploy.endpoint_mode. Docker compose accepts any value, so an unknown
// one is only a warning.
func endpointMode(r *report, p place, v *value) {
	if !isScalar(r, p, v, "vip or dnsrr") {
		return
	}
	if mode := state.EndpointMode(v.text); mode != state.EndpointVIP && mode != state.EndpointDNSRR {
		noEffect("the modes are vip and dnsrr")(r, p, v)
	}
}

func readEndpointMode(config types.ServiceConfig) state.EndpointMode {
	if config.Deploy == nil {
		return ""
	}
	if mode := state.EndpointMode(config.Deploy.EndpointMode); mode == state.EndpointVIP || mode == state.EndpointDNSRR {
		return mode
	}
	return ""
}

// needsIngress reports whether a policy uses a metric that only nginx can measure. Without
// an ingress, in_flight counts connections.
func needsIngress(p autoscale.Policy) bool {
	p.Bands[autoscale.InFlight] = autoscale.Band{}
	return p.OfClients()
}
