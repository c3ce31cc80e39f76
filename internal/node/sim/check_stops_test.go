package sim

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// This file checks what supervisord may not interrupt on its own. The methods need the guard.
//
//   - stateful-not-interrupted: no health check stops a stateful instance, and no release stops one that is
//     still opening its data.
//   - stateful-has-successor: no release of the main project stops a stateful instance for one that does not fit.
//   - last-instance-kept: no health check takes the last instance away from a service.
//   - move-waits-for-jobs: a move takes no service down while it still has to wait for a job.
//   - task-not-displaced: a task ends only with its own result.
//   - restarts-are-safe: a host without a leader starts neither a job again, nor a primary that may have been replaced.

func (w *world) checkInterruption(before, after state.Cluster, cmd state.Command) {
	switch cmd := cmd.(type) {
	case state.Fail:
		i, _ := before.Instances.Get(cmd.ID)
		if cmd.Unhealthy && w.definitionOf(i).Stateful {
			w.fail("stateful-not-interrupted", "%s is stopped because of its health: %s", i.ID, cmd.Reason)
		}
		if _, ready, _ := w.check.count(after, i.Service); cmd.Unhealthy && i.Role == state.RoleServing && ready == 0 && !before.Rollout.Of(i.Service) {
			w.fail("last-instance-kept", "%s is stopped because of its health: %s", i.ID, cmd.Reason)
		}
	case state.VacateService:
		t, _ := before.Tasks.Get(cmd.Service)
		for _, name := range t.Services() {
			if b := w.runningJob(before, name); b != nil && b.startedAt.Before(t.Began) && !w.skewed.Load() {
				w.fail("move-waits-for-jobs", "the move of %s stops its services while %s runs", cmd.Service, b.instance)
			}
		}
	case state.AssignStandby:
		p, _ := before.Pairs.Get(cmd.Service)
		if i, _ := before.PrimaryOf(cmd.Service); p.Standby.Stage == state.StandbyBuilt && (!i.Active() || before.OnLostHost(i)) {
			w.fail("last-copy-kept", "the standby of %s on %s is discarded while the primary is down", cmd.Service, p.Standby.Host)
		}
	case state.Drain:
		i, _ := before.Instances.Get(cmd.ID)
		if s, kept := before.Spec.Services[i.Service]; kept && i.Revision != s.Hash && w.definitionOf(i).Stateful && isDrainedByChoice(before, s, i) {
			w.checkStatefulDrain(before, s, i)
		}
	}
	for t := range before.Tasks.Values() {
		finished, _ := cmd.(state.FinishTask)
		if canceled, ok := cmd.(state.CancelTask); ok {
			finished.ID = canceled.ID
		}
		// The parts of a set end together, unless they have started to swap.
		hasEnded := func(part state.Task) bool { return part.ID == finished.ID }
		if !t.Committed && slices.ContainsFunc(before.PartsOf(t), hasEnded) {
			continue
		}
		// A restore fails with the primary that a standby replaces.
		was, _ := before.Pairs.Get(t.Service)
		if is, _ := after.Pairs.Get(t.Service); t.Kind == state.TaskRestore && is.Primary != was.Primary {
			primary, _ := before.PrimaryOf(t.Service)
			hasCrashed := !w.boxes[primary.ID].answers() && was.Switch.Phase != state.SwitchStopping
			if w.machines[w.hostNamed(t.Host)].away || hasCrashed {
				continue
			}
		}
		// A restore test gives way to other work, and a recovery to the data of a lost host.
		if now, _ := after.Tasks.Get(t.Service); now.ID != t.ID && finished.ID != t.ID && t.Kind != state.TaskRestoreTest && now.Kind != state.TaskRecover {
			w.fail("task-not-displaced", "%s ends the %s %s", short(cmd), t.Kind, t.ID)
		}
	}
}

// checkStatefulDrain checks a release that replaces a stateful instance.
func (w *world) checkStatefulDrain(c state.Cluster, s state.Service, i state.Instance) {
	b := w.boxes[i.ID]
	if b == nil || !b.running {
		return
	}
	if i.Phase == state.Starting && !w.skewed.Load() && time.Since(b.startedAt) < b.definition.StartTimeout()-time.Minute/2 && s.Stateful {
		w.fail("stateful-not-interrupted", "%s is replaced %s after its start, before it is ready", i.ID, time.Since(b.startedAt).Round(time.Second))
	}
	leaves := func(other state.Instance) bool {
		return other.Service == s.Name || !other.Active() || isDisplaceable(c, other)
	}
	if w.works(i) && s.Stateful && s.Project == "" && !w.hasRoom(c, s, leaves) {
		w.fail("stateful-has-successor", "%s is stopped, and its successor does not fit", i.ID)
	}
}

// checkSecondStart checks a container that starts for the second time.
func (w *world) checkSecondStart(b *box) {
	p, _ := w.latest.Pairs.Get(b.definition.Name)
	i, _ := w.latest.Instances.Get(b.instance)
	replaceable := p.Sync == state.SyncOn && p.Primary == b.host.name && i.Role == state.RoleServing
	if b.definition.Once() || replaceable {
		w.fail("restarts-are-safe", "%s starts again on %s", b.instance, b.host.name)
	}
}

// drained checks that a drain leaves enough ready instances.
func (k *checker) drained(c, next state.Cluster, cmd state.Drain) {
	i, _ := c.Instances.Get(cmd.ID)
	s, wanted := c.Spec.Services[i.Service]
	if i.Owner != "" {
		k.drainedSidecar(c, i)
		return
	}
	if s.Global {
		k.drainedGlobal(next, s, i)
		return
	}
	if i.Phase != state.Ready || !wanted || s.Stateful || i.Role != state.RoleServing || k.facts.exited[s.Name].revision == s.Hash {
		return
	}
	scale, _ := c.Scales.Get(i.Service)
	floor := scale.Desired
	if s.Autoscale != nil {
		floor = max(floor, s.Autoscale.Min)
	}
	if c.Maintenance.Holds(i.Host) && (s.Placement.MaxPerHost > 0 || s.Container.PerHost() > 0) {
		// The round has announced that the other hosts may not run this instance.
		if _, ready, _ := k.count(next, i.Service); ready > 0 {
			return
		}
	}
	if w := k.sim.cfg.world; w != nil {
		h, _ := c.Hosts.Get(i.Host)
		// Even without a delay, an agent's report can be committed between a round and its proposal.
		seen, _ := k.plannedOn.Instances.Get(i.ID)
		readyFor := time.Since(k.phaseAt[i.ID])
		overtaken := readyFor < w.roundDelay() || (readyFor == 0 && seen.Phase == state.Starting)
		if floor = w.floor(c, s, i); overtaken && (isOutdated(s, i) || h.Draining) {
			return // the instance was still starting when the round was planned
		}
	}
	if _, ready, _ := k.count(next, i.Service); ready < floor {
		k.sim.violated("1 bounds: %s is drained, which leaves %d ready of %s; %d are wanted", i.ID, ready, i.Service, floor)
	}
}
