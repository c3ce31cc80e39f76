package state

import "github.com/supervisord/supervisord/internal/state/stateformat"

// countKill records for the autoscaler that an instance, or a process in it, was killed for running
// out of memory. Only an instance that serves can have been killed by load.
func (ch *change) countKill(i Instance) {
	scale, known := ch.Scales.Get(i.Service)
	serves := i.Phase == Ready && i.Role == RoleServing
	// During a release or its rollback, the new definition is the likelier cause.
	releasing := ch.Rollout.Active() && ch.Rollout.Good != 0 && ch.Rollout.Of(i.Service)
	if known && serves && !releasing && ch.Supports(stateformat.Avoidance) {
		scale.Kills = scale.Kills.After(ch.now, scale.LastOut)
		ch.Scales = ch.Scales.Put(i.Service, scale)
	}
}

// countProcessKill calls countKill if e reports a killed process.
func (ch *change) countProcessKill(e Event) {
	if e.Kind != EventProcessKilled {
		return
	}
	for i := range ch.Replicas(e.Service) {
		if i.Name == e.Instance {
			ch.countKill(i)
		}
	}
}
