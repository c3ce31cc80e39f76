package state

import (
	"maps"
	"slices"

	"github.com/supervisord/supervisord/supervisor/internal/stateformat"
)

// SwitchLoss describes what a service's standby lacks although it is in sync, or returns "". No drain
// switches such a primary.
func (c Cluster) SwitchLoss(service string) string {
	p, paired := c.Pairs.Get(service)
	if !paired || p.Unreplicated != "" || !c.Supports(stateformat.SafeDefaults) {
		return p.Unreplicated
	}
	// The loader rejects shared storage, but a stored revision may have it.
	spec := c.For(service).Spec
	for _, other := range slices.Sorted(maps.Keys(spec.Services)) {
		if other != service && spec.ShareStorage(spec.Services[service], spec.Services[other]) {
			return "the storage that it shares with " + other
		}
	}
	return ""
}

// AwaitsInspection reports whether a primary's host has been drained since it last reported Pair.Unreplicated.
func (c Cluster) AwaitsInspection(p Pair) bool {
	h, _ := c.Hosts.Get(p.Primary)
	return h.Draining && p.Inspected.Before(h.DrainedAt)
}
