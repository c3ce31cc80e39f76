package compose

import (
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/internal/state"
)

// global applies deploy.mode: global. Each host has its own copy of the service's
// volumes and directories, so the service is tied to no host.
func (b *builder) global(p place, s *state.Service, config types.ServiceConfig) {
	if config.Deploy == nil || config.Deploy.Mode != "global" {
		return
	}
	const why = "a global service runs one instance on each host"
	for _, key := range []place{{"deploy", "replicas"}, {"scale"}, {"x-autoscale"}, {"x-schedule"}} {
		if at := p.child(key...); b.value(at) != nil {
			b.path(at, why, "no "+key[len(key)-1]+", or mode: replicated")
		}
	}
	switch mode := p.child("deploy", "mode"); {
	case s.Backup.OfFiles():
		b.path(mode, why+", so there is no single copy of its files to back up", "replicated, or no x-backup")
	case s.Database != nil || s.Backup != nil:
		b.path(mode, why+", so each host would have a different database", "replicated")
	case b.awaited[s.Name]:
		b.path(mode, "another service waits for this one to complete, so it runs once", "replicated")
	}
	exclusive := s.Stateful || s.Container.PerHost() == 1 || config.NetworkMode == "host" || s.Placement.MaxPerHost == 1
	if order := b.value(p.child("deploy", "update_config", "order")); exclusive && order != nil && order.text == "start-first" {
		b.warn(p.child("deploy", "update_config", "order"), "two instances cannot share a host's data or ports, so the old instance stops before the new one starts")
	}
	s.Global, s.Update.StopFirst = true, s.Update.StopFirst || exclusive
	s.Stateful = false
	s.OneHost = false
	s.MountedFiles = nil
}
