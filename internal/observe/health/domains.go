package health

import (
	"context"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// domains returns a failing check while the customers' domains are offline on this host.
func (p *Reporter) domains() []check {
	if p.DomainsOffline == nil {
		return nil
	}
	why := p.DomainsOffline()
	if why == "" {
		return nil
	}
	return []check{{"domains_offline", func(context.Context) (string, string) { return exchange.Degraded, why }}}
}
