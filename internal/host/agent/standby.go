package agent

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// networksOf returns the networks that a new container of a service joins.
//
// Docker cannot change the aliases of a running container, and a standby becomes the
// primary without a restart. Local proxies therefore have the names of a service with a
// standby. A host that no other host can join has no proxies, so its primary takes both names.
func (a *Agent) networksOf(c state.Cluster, s state.Service) []state.Attachment {
	if !s.HasStandby() {
		return s.Container.Networks
	}
	self, _ := c.Hosts.Get(a.Host)
	networks := slices.Clone(s.Container.Networks)
	for k, n := range networks {
		networks[k].Aliases = nil
		if self.Peer == "" && len(n.Aliases) > 0 {
			networks[k].Aliases = append(slices.Clone(n.Aliases), state.ReadOnlyName(n.NameOf(s.Project, s.Name)))
		}
	}
	return networks
}

// mayBeReplaced reports whether a standby may take over from an instance while its host is
// partitioned. A restart would then open the database without its lease.
func mayBeReplaced(c state.Cluster, i state.Instance) bool {
	p, _ := c.Pairs.Get(i.Service)
	return i.Role == state.RoleServing && p.Sync != state.SyncOff
}
