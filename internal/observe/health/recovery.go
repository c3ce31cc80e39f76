package health

import (
	"context"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// recoveryChecks returns the failed checks that concern the loss of a host: this
// host was removed, or it could not take over a service of another host.
func (p *Reporter) recoveryChecks() (all []check) {
	if p.Removed != nil && p.Removed() {
		return []check{{"host_removed", func(context.Context) (string, string) {
			return exchange.Unhealthy, "this host was removed from the cluster"
		}}}
	}
	if p.RecoveryFailures == nil {
		return nil
	}
	failures := p.RecoveryFailures()
	for _, service := range slices.Sorted(maps.Keys(failures)) {
		all = append(all, check{"recovery:" + service, func(context.Context) (string, string) { return exchange.Degraded, failures[service] }})
	}
	return all
}
