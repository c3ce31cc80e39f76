package state

import (
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// SwitchLoss describes what a service's standby lacks although it is in sync, or returns "". No drain
// switches such a primary.
func (c Cluster) SwitchLoss(service string) string {
	p, paired := c.Pairs.Get(service)
	if !paired || p.Unreplicated != "" || !c.Supports(stateformat.SafeDefaults) {
		return p.Unreplicated
	}
	if other := c.StandbySharer(service); other != "" {
		return "the storage that it shares with " + other
	}
	return ""
}

// StandbySharer returns a service that would stay behind with the storage of a service that has a standby, or "".
// The loader rejects shared storage, but a stored revision may have it.
func (c Cluster) StandbySharer(service string) string {
	spec := c.For(service).Spec
	for _, other := range slices.Sorted(maps.Keys(spec.Services)) {
		if other != service && spec.ShareStorage(spec.Services[service], spec.Services[other]) {
			return other
		}
	}
	return ""
}

// WouldSplit reports whether a failover is ruled out because another service mounts the primary's storage.
func (p Pair) WouldSplit(c Cluster) bool {
	return c.Supports(stateformat.ExactDeploys) && c.StandbySharer(p.Service) != ""
}

// AwaitsInspection reports whether a primary's host has been drained since it last reported Pair.Unreplicated.
func (c Cluster) AwaitsInspection(p Pair) bool {
	h, _ := c.Hosts.Get(p.Primary)
	return h.Draining && p.Inspected.Before(h.DrainedAt)
}
