package plan

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// unstartableAfter is the number of consecutive failures after which a fallback whose
// container cannot be started is given up, as when its image is gone.
const unstartableAfter = 3

const (
	releasePaused     = "the release is paused"
	definitionChanged = "its definition changed"
)

// maintain keeps a service running while its update is held. No instance is replaced for its
// definition. Missing instances come from the last good revision, and a scale-in removes
// the instances of other revisions first.
func (r *round) maintain(s state.Service, scale state.Scale) {
	if why := r.waits[s.Name]; why != "" {
		defer r.pend(s.Name, why)
	}
	def, ok := r.whileHeld(s)
	if !ok {
		r.pend(s.Name, cmp.Or(r.waits[s.Name], releasePaused))
		return
	}
	want := scale.Desired
	fixed := s.Autoscale == nil && scale.Hold == nil && !s.Global
	if fixed && want > 0 && r.Cluster.Rollout.Of(s.Name) && r.stages[s.Name].Before(state.StageReplacement) {
		// A lower deploy.replicas is part of the release too.
		good, _ := r.Cluster.Releases.Get(state.ReleaseKey(r.Cluster.Rollout.Good))
		if old := good.Spec.Services[s.Name]; old.Autoscale == nil && !old.Global && !def.Stateful {
			want = max(want, old.Replicas)
		}
	}
	r.converge(def, want)
}

// whileHeld returns the definition to run while a release holds a service. Without a usable
// earlier definition, the new one is better than none, once its jobs and dependencies are done.
func (r *round) whileHeld(s state.Service) (state.Service, bool) {
	if def, ok := fallbackFor(r.Cluster, r.Now, s); ok {
		return def, true
	}
	// A release that an older version has paused has no recorded stage.
	stage := r.stages[s.Name]
	unrecorded := stage == "" && isSuspended(r.Cluster, s) && cmp.Or(awaitsBackups(r.Cluster, s), openJobOf(r.Cluster, s)) == ""
	return s, unrecorded || !stage.Before(state.StageReplacement)
}

// fallbackFor returns the definition that stands in for a service's active one, which may be
// the same.
func fallbackFor(c state.Cluster, now time.Time, s state.Service) (state.Service, bool) {
	if !c.Rollout.Of(s.Name) {
		return s, true
	}
	def, ok := c.Fallback(s.Name)
	if !ok || mayBeOneShot(c, s) || (isSuspended(c, s) && isUnstartable(c, now, def)) {
		return state.Service{}, false
	}
	return def, true
}

// isUnstartable reports whether the containers of an earlier definition cannot be started. A full disk
// says nothing about a definition.
func isUnstartable(c state.Cluster, now time.Time, def state.Service) bool {
	f, failing := state.Failing(c, def.Name, now)
	ready, _ := readyTimes(c, def)
	diskFull := f.LastFault() == state.FaultDiskFull
	return failing && f.Unstartable == def.Hash && f.Count >= unstartableAfter && ready.IsZero() && !diskFull
}

// mayBeOneShot reports whether a worker was not running when the release made it due. Its
// next run then belongs to the release, like a job's run.
func mayBeOneShot(c state.Cluster, s state.Service) bool {
	run, _ := c.Jobs.Get(s.Name)
	return s.Worker() && c.MayExit(s.Name) && run.PriorUptime == 0 && run.Revision == c.Rollout.Revision
}

// isRepair reports whether a definition ran before the open release, so that it needs none of
// the release's jobs.
func isRepair(c state.Cluster, def state.Service) bool {
	old, ok := c.Fallback(def.Name)
	waits := def.Once() && !def.Scheduled()
	return ok && old.Hash == def.Hash && !waits && !mayBeOneShot(c, c.Spec.Services[def.Name])
}

// repair places instances of the last good revision for the capacity that the new definition
// does not provide during the replacement: it fits nowhere, keeps failing, or is in doubt.
// A service that stops first would stop these instances again, unless there is no room for their successors.
func (r *round) repair(s state.Service, want int) {
	stopsFirst := s.Stateful || s.Update.StopFirst
	if !r.mayReplace(s) || (stopsFirst && !r.lacksRoomToUpdate(s)) || s.Global || r.backoff(s) != "" {
		return
	}
	def, ok := fallbackFor(r.Cluster, r.Now, s)
	if !ok || def.Hash == s.Hash || r.makingRoom[s.Name] {
		return
	}
	if s.Autoscale != nil && r.stages[s.Name] != state.StageReplacement {
		// An old instance above the minimum would only keep the release from ending.
		want = min(want, r.floor(s))
	}
	failing := newKeepsFailing(r.Cluster, s)
	have := 0
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Active() && (!failing || i.Revision != s.Hash) {
			have++
		}
	}
	if host, _ := r.choose(s); host != "" && !failing && r.doubts[s.Name] == "" {
		return
	}
	for ; have < want && r.count(s).active < want+r.parallelism(s); have++ {
		host, _ := r.choose(def)
		// The rollout would only make this room again for its next attempt.
		if host == "" || (failing && have >= r.floor(s) && r.takesLastRoom(def, host, s)) || !r.place(def) {
			return
		}
	}
}

// lacksRoomToUpdate reports whether the new definition of a service that stops first fits nowhere, now or soon,
// so that an old instance would keep running. A rollback may stop one regardless, and a standby may have
// opened the data with the new definition.
func (r *round) lacksRoomToUpdate(s state.Service) bool {
	c := r.Cluster
	if s.Once() || s.HasStandby() || c.Rollout.Back || newKeepsFailing(c, s) || inFlux(c, s) || leftForUpdate(c, s.Name) {
		return false
	}
	s = r.withSidecars(s)
	fits := func(host string) bool { return r.fitsWithout(s, host, nil) }
	return !slices.ContainsFunc(r.candidateHosts(s), fits) && r.roomComing(s) == "" && r.chooseDisplacement(s, nil).host == ""
}

// leftForUpdate reports whether the last instance to leave a service has made way for its successor. There was
// room for the successor then, and the surge of another service takes it only for a moment.
func leftForUpdate(c state.Cluster, service string) (left bool) {
	for e := range c.Events.Values() {
		if e.Service == service && (e.Kind == state.EventInstanceDraining || e.Kind == state.EventInstanceFailed) {
			left = e.Reason == definitionChanged
		}
	}
	return left
}

// takesLastRoom reports whether an instance of old on a host would leave no room for the next
// attempt to start s.
func (r *round) takesLastRoom(old state.Service, host string, s state.Service) bool {
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Active() && i.Revision == s.Hash {
			return false
		}
	}
	rooms := maps.Clone(r.free)
	rooms[host] = r.roomWithout(host, nil)
	rooms[host].take(old.Name, old)
	before, _ := r.choose(s)
	after, _ := rooms.Choose(s, r.Cluster.HostFor(s), "")
	return before != "" && after == ""
}

// newKeepsFailing reports whether instances of the release have failed, and none is ready.
func newKeepsFailing(c state.Cluster, s state.Service) bool {
	first, _ := readyTimes(c, s)
	return c.Rollout.Failed[s.Name] > 0 && first.IsZero()
}

// standsIn reports whether an instance was placed by repair or maintain during this release.
func standsIn(c state.Cluster, s state.Service, i state.Instance) bool {
	if s.Stateful || s.Update.StopFirst || i.Revision == s.Hash || i.PlacedAt.Before(c.Rollout.Began) {
		return false
	}
	return isStartable(c, i)
}

// isRepairedInPlace reports whether an instance of a service that stops first has the definition that repair would place.
func isRepairedInPlace(c state.Cluster, s state.Service, i state.Instance) bool {
	return (s.Stateful || s.Update.StopFirst) && i.Revision != s.Hash && isRepair(c, definitionOf(c, i))
}

func isStartable(c state.Cluster, i state.Instance) bool {
	_, ok := c.Startable(i)
	return ok
}
