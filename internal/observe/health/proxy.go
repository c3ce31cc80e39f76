package health

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// untrustedProxy returns a failed check, with the proxy's address as its detail, if most
// requests come from a proxy that nginx does not trust.
func (p *Reporter) untrustedProxy() []check {
	if p.UntrustedProxy == nil {
		return nil
	}
	switch address, err := p.UntrustedProxy(time.Now()); {
	case err != nil:
		return []check{{"nginx_access_log", func(context.Context) (string, string) { return exchange.Healthy, err.Error() }}}
	case address != "":
		return []check{{"untrusted_proxy", func(context.Context) (string, string) { return exchange.Degraded, address }}}
	}
	return nil
}

// earlyHints returns a failed check for each service whose pages do not load because they send the status 103.
func (p *Reporter) earlyHints() (all []check) {
	if p.EarlyHints == nil {
		return nil
	}
	services, err := p.EarlyHints(time.Now())
	if err != nil {
		return []check{{"early_hints", func(context.Context) (string, string) { return exchange.Healthy, err.Error() }}}
	}
	for _, service := range services {
		all = append(all, check{"early_hints:" + service, func(context.Context) (string, string) {
			return exchange.Degraded, "nginx takes 103 Early Hints for the final response"
		}})
	}
	return all
}

// limitsExceeded returns a check for each service whose requests have exceeded a limit. The checks pass, because
// any client can send such a request.
func (p *Reporter) limitsExceeded() (all []check) {
	if p.LimitsExceeded == nil {
		return nil
	}
	keys, err := p.LimitsExceeded(time.Now())
	if err != nil {
		return []check{{"limit_exceeded", func(context.Context) (string, string) { return exchange.Healthy, err.Error() }}}
	}
	for _, service := range slices.Sorted(maps.Keys(keys)) {
		all = append(all, check{"limit_exceeded:" + service, func(context.Context) (string, string) { return exchange.Healthy, keys[service] }})
	}
	return all
}

// fitness returns a failed check while nginx fails the health checks of load balancers.
func (p *Reporter) fitness() []check {
	if p.WhyUnfit == nil {
		return nil
	}
	if why := p.WhyUnfit(); why != "" {
		return []check{{"cannot_serve", func(context.Context) (string, string) { return exchange.Unhealthy, why }}}
	}
	return nil
}
