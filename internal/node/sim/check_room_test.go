package sim

import (
	"cmp"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// This file finds the legitimate reasons for waiting, from the containers and the hosts' sizes
// and not from the planner's account of them. All methods need the guard.

// mayRunOn reports whether a host may run a definition, apart from capacity.
func mayRunOn(c state.Cluster, s state.Service, h state.Host) bool {
	_, against := s.Placement.Against(h)
	against = against || (c.InPool(h.Name) && c.NeedsPermanentHost(s))
	home := c.HostFor(s)
	return !against && !h.IsLost() && (home == h.Name || (home == "" && !h.Draining))
}

// memoryOf returns the memory that an instance holds. One whose limit is being changed holds
// the larger of both.
func (w *world) memoryOf(i state.Instance) int64 {
	memory := w.definitionOf(i).Container.Resources.Memory()
	if b := w.boxes[i.ID]; b != nil {
		return max(memory, b.memory)
	}
	return memory
}

// fitsOn reports whether another instance of a definition fits on a host, once the instances
// for which leaves returns true are gone. leaves may be nil. Parked instances and previews give way.
func (w *world) fitsOn(c state.Cluster, s state.Service, h *simHost, leaves func(state.Instance) bool) bool {
	record, joined := c.Hosts.Get(h.name)
	if !joined || w.machines[h].away || !mayRunOn(c, s, record) {
		return false
	}
	free, own := w.machines[h].memory-w.withheldFrom(c, s, h), 0
	for i := range c.Instances.Values() {
		if i.Host != h.name || givesWay(c, i, s) || (leaves != nil && leaves(i)) {
			continue
		}
		if free -= w.memoryOf(i); i.Service == s.Name {
			own++
		}
	}
	return free-setAsideOn(c, h) >= s.Container.Resources.Memory() && (s.Placement.MaxPerHost == 0 || own < s.Placement.MaxPerHost)
}

// setAsideOn returns the memory of a host's standbys that have no instance.
func setAsideOn(c state.Cluster, h *simHost) (memory int64) {
	for p := range c.Pairs.Values() {
		if _, exists := c.StandbyOf(p.Service); !exists && p.Standby.Host == h.name {
			memory += serviceIn(c, p.Service).Container.Resources.Memory()
		}
	}
	return memory
}

// hasRoom reports whether fitsOn holds for any host.
func (w *world) hasRoom(c state.Cluster, s state.Service, leaves func(state.Instance) bool) bool {
	return slices.ContainsFunc(w.allHosts(), func(h *simHost) bool { return w.fitsOn(c, s, h, leaves) })
}

// hasRoomAfterJobs reports whether a definition fits in addition to the migrations that are due and not yet placed.
func (w *world) hasRoomAfterJobs(c state.Cluster, s state.Service) bool {
	memory := s.Container.Resources.Memory()
	for _, job := range c.Spec.Services {
		if isMigration(job) && !c.Completed(job.Name) && !slices.ContainsFunc(slices.Collect(c.Of(job.Name)), state.Instance.Active) {
			memory += job.Container.Resources.Memory()
		}
	}
	s.Container.Resources.MemoryReservation = memory
	return w.hasRoom(c, s, nil)
}

// canMakeRoom reports whether a definition fits after one outdated instance of a service has
// stopped, without taking that service below what a rollout must keep.
func (w *world) canMakeRoom(c state.Cluster, s, at state.Service) bool {
	least := leastReady(c, at)
	if s.Once() && !c.Rollout.Back {
		// Stop-first accepts a gap between two instances, not one that lasts for a migration.
		at.Update.StopFirst, at.Stateful = false, false
		least = leastReady(c, at)
	}
	if w.count(c, at).working <= least {
		return false
	}
	for old := range c.Replicas(at.Name) {
		if old.Active() && old.Revision != at.Hash && w.hasRoom(c, s, func(i state.Instance) bool { return i.ID == old.ID }) {
			return true
		}
	}
	return false
}

// capacityFor returns how many instances of a definition fit in place of all of its service's.
func (w *world) capacityFor(c state.Cluster, s state.Service) (total int) {
	const plenty = 1000
	own := func(i state.Instance) bool { return i.Service == s.Name }
	for _, h := range w.allHosts() {
		if !w.fitsOn(c, s, h, own) {
			continue
		}
		free := w.machines[h].memory - w.withheldFrom(c, s, h) - setAsideOn(c, h)
		for _, i := range c.OnHost(h.name) {
			if !own(i) && !givesWay(c, i, s) {
				free -= w.memoryOf(i)
			}
		}
		total += int(min(free/max(1, s.Container.Resources.Memory()), int64(cmp.Or(s.Placement.MaxPerHost, plenty))))
	}
	return total
}

// everyHostHasRoom reports whether each host that lacks a working instance of a global
// definition can take one. If replaces is set, an outdated instance does not count as one.
func (w *world) everyHostHasRoom(c state.Cluster, s state.Service, replaces bool) bool {
	for _, h := range w.allHosts() {
		record, _ := c.Hosts.Get(h.name)
		served := false
		for i := range c.Replicas(s.Name) {
			served = served || (i.Host == h.name && w.works(i) && (!replaces || i.Revision == s.Hash))
		}
		leaves := func(i state.Instance) bool { return i.Service == s.Name && (s.Update.StopFirst || !w.works(i)) }
		if s.Eligible(record) && !served && !w.fitsOn(c, s, h, leaves) {
			return false
		}
	}
	return true
}

// dependenciesOf returns the direct and indirect dependencies of a definition.
func dependenciesOf(spec state.Spec, s state.Service) (all []state.Service) {
	for _, d := range s.DependsOn {
		other := spec.Services[d.Service]
		all = append(append(all, other), dependenciesOf(spec, other)...)
	}
	return all
}

// downDependency names a long-running dependency without a working instance, or returns "".
func (w *world) downDependency(seen observation, s state.Service) string {
	for _, d := range dependenciesOf(seen.Spec, s) {
		if d.Name != "" && !d.Once() && (w.count(seen.Cluster, d).working == 0 || !staysUp(d)) {
			return d.Name + " is down"
		}
	}
	return ""
}

// isStuckOnData reports whether a stateful instance of a version that never becomes ready is
// left running, as it is after an automatic rollback: it may be upgrading the data.
func (w *world) isStuckOnData(c state.Cluster, service string) bool {
	for i := range c.Replicas(service) {
		if own := w.definitionOf(i); i.Active() && own.Stateful && flawOf(own) == neverReady {
			return c.RolledBackAutomatically()
		}
	}
	return false
}

// storageIsChanging is the obstacle of a service that an open release makes stateful or stateless.
const storageIsChanging = "its storage is changing"

// repairObstacle returns why a missing instance of a service need not be replaced now, or "".
func (w *world) repairObstacle(seen observation, s state.Service) string {
	c, source := seen.Cluster, s
	good, existed := lastGood(c, s.Name)
	// The main project has the first claim on memory.
	yields := func(i state.Instance) bool { return s.Project == "" && s.SidecarOf() == "" && isDisplaceable(c, i) }
	switch {
	case c.Rollout.Of(s.Name) && !existed:
		return "it has no good revision"
	case w.isStuckOnData(c, s.Name):
		return "its instance is still starting"
	case !staysUp(s) && (!existed || s.Stateful || good.Stateful || !c.Rollout.Paused), existed && !staysUp(good):
		return "its version does not stay up"
	case existed && s.Stateful != good.Stateful:
		return storageIsChanging
	case existed && !s.Stateful:
		// Only the container is taken from the good revision.
		source.Container, source.Hash = good.Container, good.Hash
		if !w.hasRoom(c, good, yields) {
			return "there is no room"
		}
	case existed && !w.hasRoom(c, good, yields):
		return "there is no room"
	}
	if (s.Global && !w.everyHostHasRoom(c, source, false)) || !w.hasRoom(c, source, yields) {
		return "there is no room"
	}
	if w.count(c, s).working == 0 {
		return cmp.Or(w.downDependency(seen, s), w.downDependency(seen, good), seen.obstacles[s.Name])
	}
	return seen.obstacles[s.Name]
}

// releaseObstacle returns what legitimately keeps the open release from finishing, or "".
func (w *world) releaseObstacle(seen observation) string {
	for _, r := range seen.Rollout.Restores {
		if seen.Working(r.Service) == 0 || w.silentMigration(seen.Cluster) != "" {
			return r.Service + " cannot be restored now"
		}
	}
	for _, name := range seen.Rollout.Services {
		s, kept := seen.Spec.Services[name]
		if !kept || isStopped(seen.Cluster, name) || s.Scheduled() {
			continue
		}
		if why := cmp.Or(seen.obstacles[name], w.silentMigration(seen.Cluster), w.updateObstacle(seen, s)); why != "" {
			return name + ": " + why
		}
	}
	return ""
}

// updateObstacle returns what legitimately keeps a service from getting its active definition, or "".
func (w *world) updateObstacle(seen observation, s state.Service) string {
	c := seen.Cluster
	n := w.count(c, s)
	enough := wanted(c, s)
	if s.Autoscale != nil {
		enough = min(enough, s.Autoscale.Min)
	}
	switch {
	case s.Once() && (c.Completed(s.Name) || w.runningJob(c, s.Name) != nil):
		return ""
	case !staysUp(s), w.isStuckOnData(c, s.Name):
		return "its version does not stay up"
	}
	for _, d := range dependenciesOf(c.Spec, s) {
		run, _ := c.Jobs.Get(d.Name)
		scale, _ := c.Scales.Get(d.Name)
		if d.Once() && !c.Completed(d.Name) && (run.State == state.JobFailed || scale.Wanted() == 0) {
			return d.Name + " cannot complete"
		}
	}
	if !s.Once() && n.outdated == 0 && n.working >= enough {
		return ""
	}
	if why := w.downDependency(seen, s); why != "" {
		return why
	}
	if !w.hasRoomToUpdate(c, s) {
		return "there is no room"
	}
	return ""
}

// hasRoomToUpdate reports whether the next instance of a service's active definition fits, if
// necessary in the place of an outdated instance.
func (w *world) hasRoomToUpdate(c state.Cluster, s state.Service) bool {
	switch {
	case s.Global:
		return w.everyHostHasRoom(c, s, true)
	case s.Stateful:
		return w.hasRoom(c, s, func(i state.Instance) bool { return i.Service == s.Name })
	case w.hasRoom(c, s, nil):
		return true
	case !s.Once():
		return w.canMakeRoom(c, s, s) && (c.Rollout.Back || w.capacityFor(c, s) >= min(wanted(c, s), w.count(c, s).working))
	}
	for _, other := range c.Spec.Services {
		waits := slices.ContainsFunc(other.DependsOn, func(d state.Dependency) bool { return d.Service == s.Name })
		if waits && !other.Stateful && !other.Global && isMigration(s) && w.canMakeRoom(c, s, other) && w.canMakeRoom(c, other, other) {
			return true
		}
	}
	return false
}
