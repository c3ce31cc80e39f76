package plan

import (
	"cmp"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// A release holds the old instances of a site in reserve until its verdict, so that a rollback is only
// a change of routes. Such an instance is in the draining phase, and the rest of the planner expects it
// to leave. This file therefore ends the reserve whenever anything would wait for that.

// scarceMemory is the measured memory usage at which a host holds no reserve. It protects the hosts
// whose services declare no memory.
const scarceMemory = 0.85

// mayReserve reports whether a ready instance that a release replaces should be held in reserve.
func (r *round) mayReserve(s state.Service, i state.Instance) bool {
	ro := r.Cluster.Rollout
	good, _ := r.Cluster.Releases.Get(state.ReleaseKey(ro.Good))
	replaced := ro.Active() && !ro.Back && r.mayReplace(s) && isJudged(r.Cluster, s, good.Spec)
	works := i.Phase == state.Ready && i.Address != "" && i.Unhealthy == "" && i.Avoided == ""
	// An adopted container must be gone before its adoption can finish.
	unchanged := !superseded(good.Spec.Services[s.Name], i) && !i.Resizing && !i.IsAdopted()
	return replaced && works && unchanged && r.reserveObstacle(i) == ""
}

// reserveObstacle returns the reason an old instance cannot be in reserve, or "".
func (r *round) reserveObstacle(i state.Instance) string {
	c := r.Cluster
	s := c.Spec.Services[i.Service]
	own := definitionOf(c, i)
	h, _ := c.Hosts.Get(i.Host)
	scale, _ := c.Scales.Get(i.Service)
	_, vacated := state.Vacated(c, i.Service)
	stopsFirst := s.Stateful || own.Stateful || s.Update.StopFirst || own.Update.StopFirst || r.hasStatefulSidecar(s)
	switch {
	case c.Rollout.Revision == 0:
		return "the release is healthy"
	case c.Rollout.Stalled:
		return "the release has stalled"
	case s.Ingress == nil || s.Ingress.Health.IgnoreErrors || stopsFirst || s.Global != own.Global || i.Owner != "":
		return definitionChanged
	case scale.Wanted() == 0:
		return cmp.Or(notWanted(c, s.Name), s.Name+" is scaled to zero")
	case scale.Restarting():
		return s.Name + " is restarting"
	case vacated || restoresData(c):
		return "data is being restored or moved"
	case !s.Eligible(h) || !r.free.hasEngine(h.Name) || onlyLocal(c, h, i), onFormerAddress(h, i):
		return "its host " + i.Host + " is no longer eligible"
	}
	for _, d := range own.DependsOn {
		if _, defined := c.Spec.Services[d.Service]; !defined && !d.Completed {
			return d.Service + " is no longer in the compose file"
		}
	}
	for _, name := range dependencies(c.Spec, s.Name) {
		// A service stops after its dependents.
		if why := notWanted(c, name); why != "" {
			return why
		}
	}
	for _, sidecar := range r.sidecarsOf(s.Name) {
		// The update of a sidecar is complete only when its old instances have left with their owners.
		if attached, _ := c.SidecarIn(i, sidecar.Name); attached.Phase != state.Ready || c.Updating(sidecar.Name) || stopped(c, sidecar.Name) != "" {
			return "its sidecar " + sidecar.Name + " is stopping or being replaced"
		}
	}
	return ""
}

func restoresData(c state.Cluster) bool {
	for t := range owned(c, c.Tasks) {
		if t.Kind == state.TaskRestore {
			return true
		}
	}
	return len(c.Rollout.Restores) > 0
}

// reinstate returns a service's reserves to service if s is their definition, as after a rollback or
// during a pause. The instances of the failed release are then surplus.
func (r *round) reinstate(s state.Service, want int) {
	reserves := slices.DeleteFunc(reservesOf(r.Cluster, s.Name), func(i state.Instance) bool {
		return i.Revision != s.Hash || r.reserveObstacle(i) != ""
	})
	if len(reserves) == 0 {
		return
	}
	why := "its definition is active again"
	if r.Cluster.Rollout.Paused {
		why = releasePaused
	}
	// If the reserves may be unable to use a dependency, they replace only the instances that fail.
	keepsNew := r.Cluster.Rollout.Paused && changesLoginFor(r.Cluster, s)
	for i := range r.Cluster.Replicas(s.Name) {
		stays := i.Revision == s.Hash || (keepsNew && i.Unhealthy == "" && i.Avoided == "")
		if i.Phase == state.Ready && stays {
			want--
		}
	}
	for _, i := range reserves {
		if want > 0 && r.do(state.Reinstate{ID: i.ID, Why: why}, "it is in reserve and can serve immediately") {
			want--
		}
	}
}

// changesLoginFor reports whether the release changes the credentials or the port of a service's stateful
// dependency, which the service's old instances then lack.
func changesLoginFor(c state.Cluster, s state.Service) bool {
	good, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	return slices.ContainsFunc(dependencies(c.Spec, s.Name), func(name string) bool {
		_, existed := good.Spec.Services[name]
		return existed && c.Spec.Services[name].Stateful && state.ChangesLogin(good.Spec, c.Spec, name)
	})
}

func reservesOf(c state.Cluster, service string) (all []state.Instance) {
	for i := range c.Replicas(service) {
		if i.Reserve {
			all = append(all, i)
		}
	}
	return all
}

// tidyReserves drains the reserves that have no purpose left or are in the way.
func (r *round) tidyReserves() {
	for i := range r.Cluster.Instances.Values() {
		if !i.Reserve {
			continue
		}
		leave := r.enter(r.Cluster.ProjectOf(i.Service))
		// The reserves of a side project are reinstated in the round after its rollback.
		if why := r.reserveEndReason(i); why != "" && !r.rollsBack() {
			r.do(state.Drain{ID: i.ID, Why: why}, "reserve")
		}
		leave()
	}
}

// reserveEndReason returns the reason to drain an instance that is in reserve, or "".
func (r *round) reserveEndReason(i state.Instance) string {
	if why := r.reserveObstacle(i); why != "" {
		return why
	}
	ro := r.Cluster.Rollout
	s := r.Cluster.Spec.Services[i.Service]
	startedSince := func(job state.Instance) bool { return !job.PlacedAt.Before(i.PhaseAt) }
	switch {
	case ro.Paused:
		return releasePaused
	case i.PhaseIndex < ro.Index:
		return "its release has ended"
	case slices.ContainsFunc(runningJobs(r.Cluster), startedSince):
		return "a job of the release has started"
	case r.elapsed(i.PhaseAt, progressDeadline+s.Update.Monitor):
		return "its time in reserve has expired"
	case r.Hosts[i.Host].Memory >= scarceMemory:
		return "its host " + i.Host + " is low on memory"
	case r.lacksConnections(i.Service):
		return "its database connections are needed"
	case r.keepsWaiting(i.Host):
		return roomNeeded
	}
	return ""
}

// roomNeeded names no service, because that may belong to another project.
const roomNeeded = "another instance needs its capacity"

// lacksConnections reports whether a database of a service has too few connections for all reserves.
func (r *round) lacksConnections(service string) bool {
	return slices.ContainsFunc(r.Connections, func(db ConnectionUsage) bool {
		free := db.Limit - db.Other - spareConnections
		for name, each := range db.PerInstance {
			free -= each * (r.connected(name, false) + len(reservesOf(r.Cluster, name)))
		}
		return db.PerInstance[service] > 0 && free < 0
	})
}

// keepsWaiting reports whether a pending service lacks memory on a host only because of reserves. It covers
// what freeMemory does not place: canaries, sidecars, standbys and the successors of stop-first instances.
func (r *round) keepsWaiting(host string) bool {
	leaving, reserves := leavingAndReserves(r.Cluster, host)
	for name := range r.Pending {
		s, defined := r.Cluster.Service(name)
		if !defined || r.makingRoom[name] {
			continue
		}
		if s = r.withSidecars(s); r.blocked[name].Name != "" {
			s = r.blocked[name]
		}
		gone := slices.Clone(leaving)
		for i := range r.Cluster.Replicas(name) {
			stopsFirst := s.Stateful || s.Update.StopFirst
			activeHere := i.Host == host && i.Active()
			if stopsFirst && activeHere && superseded(s, i) {
				gone = append(gone, i)
				break
			}
		}
		need := s.Container.Resources.Memory()
		if r.roomWithout(host, gone).freeFor(&s) < need && need <= r.roomWithout(host, slices.Concat(gone, reserves)).freeFor(&s) {
			return true
		}
	}
	return false
}

// leavingAndReserves returns the instances of a host that are stopping, and those in reserve.
func leavingAndReserves(c state.Cluster, host string) (leaving, reserves []state.Instance) {
	for _, i := range c.OnHost(host) {
		if i.Reserve {
			reserves = append(reserves, i)
		} else if isLeaving(i) {
			leaving = append(leaving, i)
		}
	}
	return leaving, reserves
}

// drainReservesFor drains the fewest reserves that make room for an instance of a service, and returns
// their host. It returns "" if none would help, or if stopping instances free enough.
func (r *round) drainReservesFor(s state.Service) (host string) {
	var fewest []state.Instance
	for _, name := range r.candidateHosts(s) {
		leaving, reserves := leavingAndReserves(r.Cluster, name)
		if len(leaving) > 0 && r.fitsWithout(s, name, leaving) {
			return ""
		}
		for n := 1; n <= len(reserves) && (host == "" || n < len(fewest)); n++ {
			if r.fitsWithout(s, name, slices.Concat(leaving, reserves[:n])) {
				host = name
				fewest = reserves[:n]
			}
		}
	}
	r.drainReserves(fewest)
	return host
}

func (r *round) drainReserves(reserves []state.Instance) {
	for _, i := range reserves {
		r.do(state.Drain{ID: i.ID, Why: roomNeeded}, "reserves go first")
	}
}

// evictReserves is the remedy that drains reserves.
func (r *round) evictReserves(s state.Service) bool {
	host := r.drainReservesFor(s)
	if host == "" {
		return false
	}
	r.free[host].take(s.Name, s)
	r.makingRoom[s.Name] = true
	r.Pending[s.Name] = "waiting for instances on " + host + " to stop, to make room"
	return true
}

// makeRoomAhead drains a reserve while a replacement starts, if the following one would have to wait for that.
func (r *round) makeRoomAhead(s state.Service) {
	if s.Global || r.makingRoom[s.Name] || r.doubts[s.Name] != "" || len(reservesOf(r.Cluster, s.Name)) == 0 {
		return
	}
	n := r.count(s)
	if host, _ := r.choose(s); host == "" && n.outdated > n.active-n.ready {
		r.drainReservesFor(r.withSidecars(s))
	}
}
