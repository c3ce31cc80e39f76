package state

import (
	"maps"
	"slices"
)

// ResourcesOn returns spec with only the networks and volumes that a host must have. A pool host does
// without those that need an operator's setup, unless a service that can run there uses them. One
// missing network or volume would keep all services of the project from starting.
func (c Cluster) ResourcesOn(host string, spec Spec) Spec {
	if !c.InPool(host) {
		return spec
	}
	self, _ := c.Hosts.Get(host)
	// needed reports whether the host meets the constraints of a service for which uses is true.
	needed := func(uses func(part Container, owner Service) bool) bool {
		for _, s := range spec.Services {
			owner := s
			if s.SidecarOf() != "" {
				owner = spec.Services[s.SidecarOf()]
			}
			if _, against := owner.Placement.Against(self); !against && uses(s.Container, owner) {
				return true
			}
		}
		return false
	}
	networks := maps.Clone(spec.Networks)
	volumes := maps.Clone(spec.Volumes)
	maps.DeleteFunc(networks, func(_ string, n Network) bool {
		needsSetup := n.External || (n.Driver != "" && n.Driver != "bridge")
		return needsSetup && !needed(func(part Container, owner Service) bool {
			return slices.ContainsFunc(part.Networks, func(a Attachment) bool { return a.Network == n.Name }) &&
				(owner.Global || spec.HostDependency(owner, c.Main().Spec.HostPool) == "")
		})
	})
	maps.DeleteFunc(volumes, func(_ string, v Volume) bool {
		needsSetup := v.External || (v.Driver != "" && v.Driver != "local")
		return needsSetup && !needed(func(part Container, owner Service) bool {
			at := slices.IndexFunc(part.Mounts, func(m Mount) bool { return m.Source == v.Name })
			return at >= 0 && (owner.Global || spec.isNetworkVolume(part.Mounts[at]))
		})
	})
	spec.Networks = networks
	spec.Volumes = volumes
	return spec
}
