package health

import (
	"context"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// portFilter returns a failed check if the published ports are not restricted to members.
func (p *Reporter) portFilter() []check {
	if p.Unfiltered == nil {
		return nil
	}
	if err := p.Unfiltered(); err != nil {
		return []check{{"ports_unfiltered", func(context.Context) (string, string) { return exchange.Degraded, err.Error() }}}
	}
	return nil
}
