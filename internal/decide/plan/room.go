package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// stopOutdated frees capacity for an update's next instance by stopping instances that the update replaces anyway.
func (r *round) stopOutdated(s state.Service) bool {
	writesData := s.Stateful && !s.Once()
	if s.Hash != r.Cluster.Spec.Services[s.Name].Hash || !r.mayReplace(s) || writesData {
		return r.makingRoom[s.Name]
	}
	host := r.roomComing(s)
	// A stop-first service reports the wait for its own predecessor.
	silent := host != "" && s.Update.StopFirst
	if host == "" {
		host = r.drainForRoom(s)
	}
	if host != "" {
		// Reserve the room, so that no other placement of this round takes it.
		r.free[host].take(s.Name, s)
		if r.makingRoom[s.Name] = true; !silent {
			r.Pending[s.Name] = "waiting for instances on " + host + " to stop, to make room"
		}
	}
	return r.makingRoom[s.Name]
}

// drainForRoom drains the instances in the way of a service's next one. It returns their
// host, or "" if there are none.
func (r *round) drainForRoom(s state.Service) (host string) {
	if n := r.count(s); n.active+r.reclaiming[s.Name] > n.ready || r.inUpdateDelay(s) {
		return ""
	}
	why := fmt.Sprintf("there is no room for the next instance of %s alongside it", s.Name)
	for _, i := range r.roomVictims(s) {
		keep := r.floor(r.Cluster.Spec.Services[i.Service])
		if !r.do(state.Drain{ID: i.ID, Why: why, KeepReady: keep}, "to make room") {
			return ""
		}
		host = i.Host
	}
	return host
}

// roomComing returns a host that has room for an instance of a service once its leaving
// instances are gone, or "" if there is none.
func (r *round) roomComing(s state.Service) string {
	for _, host := range r.candidateHosts(s) {
		leaving := slices.DeleteFunc(r.Cluster.OnHost(host), func(i state.Instance) bool { return !isLeaving(i) })
		if len(leaving) > 0 && r.fitsWithout(s, host, leaving) {
			return host
		}
	}
	return ""
}

// isLeaving reports whether an instance is about to free its memory. A parked instance retains it, and a
// job may take hours.
func isLeaving(i state.Instance) bool {
	stopping := i.Phase == state.Draining || i.Phase == state.Failed
	return stopping && !i.Parking && !i.AfterJobs
}

// candidateHosts returns the hosts that the next instance of a service may go to, given room.
func (r *round) candidateHosts(s state.Service) []string {
	if s.Global {
		return r.dueHosts(s)
	}
	return slices.Sorted(maps.Keys(r.free))
}

// roomVictims returns the fewest instances of one host whose removal makes room for an
// instance of a service. They are the service's own outdated instances or, for a job, those
// of the services that wait for it.
func (r *round) roomVictims(s state.Service) (best []state.Instance) {
	donors := []state.Service{s}
	if s.Once() {
		donors = nil
		for _, name := range dependents(r.Cluster.Spec, s.Name) {
			donors = append(donors, r.Cluster.Spec.Services[name])
		}
	} else if !r.fitsInTheEnd(s) {
		return nil
	}
	for _, host := range r.candidateHosts(s) {
		spare := r.expendable(donors, host)
		for n := 1; n <= len(spare) && (best == nil || n < len(best)); n++ {
			if r.fitsWithout(s, host, spare[:n]) {
				best = spare[:n]
			}
		}
	}
	return best
}

// expendable returns the outdated instances on a host that services can do without, least
// valuable first.
func (r *round) expendable(services []state.Service, host string) (all []state.Instance) {
	for _, s := range services {
		var here []state.Instance
		for i := range r.Cluster.Replicas(s.Name) {
			stays := i.IsAdopted() || s.Stateful || r.mustFinishStarting(i) || r.Cluster.ServesUntilSwap(i)
			if i.Host == host && i.Phase == state.Ready && superseded(s, i) && !stays {
				here = append(here, i)
			}
		}
		slices.SortFunc(here, func(a, b state.Instance) int {
			return cmp.Or(
				cmpBool(a.Unhealthy != "", b.Unhealthy != ""), cmp.Compare(r.Work[a.ID].Jobs, r.Work[b.ID].Jobs),
				b.PlacedAt.Compare(a.PlacedAt), cmp.Compare(b.Slot, a.Slot),
			)
		})
		all = append(all, here[:min(len(here), max(0, r.count(s).ready-r.floor(s)))]...)
	}
	return all
}

// floor returns the number of ready instances that a service keeps while room is made. A
// rollback gives up even the last one, because that instance is what has to go.
func (r *round) floor(s state.Service) int {
	switch {
	case r.Cluster.Rollout.Back && r.Cluster.Rollout.Of(s.Name), s.Update.StopFirst && s.Job == nil && r.mayReplace(s):
		return 0
	case s.Autoscale != nil:
		return max(1, s.Autoscale.Min)
	}
	return 1
}

// fitsWithout reports whether a host could take an instance of a service if some of its
// instances, and all its parked ones, were gone.
func (r *round) fitsWithout(s state.Service, host string, gone []state.Instance) bool {
	room := r.roomWithout(host, gone)
	return room != nil && room.lacks(s, r.requiredHost(s)) == ""
}

// requiredHost returns the host with the storage of a service or of its sidecars, or "".
func (r *round) requiredHost(s state.Service) string {
	return cmp.Or(r.Cluster.HostFor(s), r.sidecarHome(s))
}

func (r *round) roomWithout(host string, gone []state.Instance) *Room {
	now, known := r.free[host]
	if !known {
		return nil
	}
	room := now.clone()
	for _, i := range gone {
		room.hold(r.Cluster.ProjectOf(i.Service), -memoryOf(r.Cluster, i))
		room.Instances[i.Service]--
		for _, s := range r.sidecarsOf(i.Service) {
			if sidecar, _ := r.Cluster.SidecarIn(i, s.Name); sidecar.Active() {
				room.hold(s.Project, -memoryOf(r.Cluster, sidecar))
			}
		}
	}
	for _, i := range parkedOn(r.Cluster, host) {
		room.hold(r.Cluster.ProjectOf(i.Service), -memoryOf(r.Cluster, i))
	}
	return room
}

// fitsInTheEnd reports whether replacing all outdated instances would leave a service with as
// many instances as it has and needs. Otherwise, making room would only shrink the service.
// A rollback proceeds regardless.
func (r *round) fitsInTheEnd(s state.Service) bool {
	if s.Global || r.Cluster.Rollout.Back {
		return true
	}
	scale, _ := r.Cluster.Scales.Get(s.Name)
	missing := min(scale.Wanted(), r.count(s).active)
	outdated := map[string][]state.Instance{}
	for i := range r.Cluster.Replicas(s.Name) {
		switch {
		case i.Active() && !superseded(s, i):
			missing--
		case i.Phase != state.Done:
			outdated[i.Host] = append(outdated[i.Host], i)
		}
	}
	for host := range r.free {
		for room := r.roomWithout(host, outdated[host]); missing > 0 && room.lacks(s, r.Cluster.HostFor(s)) == ""; missing-- {
			room.take(s.Name, s)
		}
	}
	return missing <= 0
}

// replaceable returns "" if an instance that is stopped first can be replaced afterward, and
// otherwise the reason to leave it running. If displaces is set, the caller must call displace before it
// stops the instance. Displacing any earlier would free memory that side projects take again.
func (r *round) replaceable(s state.Service, i state.Instance) (unfit string, displaces bool) {
	host, why := r.choose(s)
	s = r.withSidecars(s)
	if r.reclaimGrowth(s, i, host) {
		return r.Pending[s.Name], false
	}
	// Unlike a permanent host, a machine is drained without an operator who accepts the loss of an instance.
	waits := r.Cluster.InPool(i.Host) && !s.Global && r.free.hasEngine(i.Host)
	unchanged := i.Revision == s.Hash && !waits
	hasHost := host != "" && !s.Global
	exempt := unchanged || i.IsAdopted() || r.rollbackStopsRegardless(s, i)
	if exempt || hasHost || r.fitsWithout(s, i.Host, []state.Instance{i}) {
		return "", false
	}
	if h, _ := r.Cluster.Hosts.Get(i.Host); s.Global && !s.Eligible(h) {
		return "", false
	}
	if r.chooseDisplacement(s, []state.Instance{i}).host != "" {
		return "", true
	}
	if s.Global {
		why = i.Host + " " + r.roomWithout(i.Host, []state.Instance{i}).lacks(s, "")
	}
	r.block(s)
	return fmt.Sprintf("%s keeps running, because its replacement would not fit: %s", i.Name, why), false
}

// rollbackStopsRegardless reports whether a rollback stops an instance even if its replacement does not fit.
// A healthy stateful instance stays, because no other instance can serve its data. That instance must not
// hold up a restore, though, or the restore would later discard all writes from the wait.
func (r *round) rollbackStopsRegardless(s state.Service, i state.Instance) bool {
	servesData := (s.Stateful || r.hasStatefulSidecar(s)) && i.Unhealthy == ""
	delaysRestore := len(r.Cluster.Rollout.Restores) > 0 && !holdsCopy(r.Cluster, s.Name)
	return r.Cluster.Rollout.Back && (!servesData || delaysRestore)
}

// Short maps each service for which a spec cannot be rolled out to the reason:
// there is no capacity for the first instance of its new definition, and neither the
// rollout, the host pool nor a side project can make room for it.
func Short(c state.Cluster, next state.Spec) map[string]string {
	_, short := firstPlacements(c, next, true)
	return short
}

// ShortForCanary is Short for a canary, for which no side project is displaced.
func ShortForCanary(c state.Cluster, next state.Spec) map[string]string {
	_, short := firstPlacements(c, next, false)
	return short
}

// firstPlacements tries to place the first new instance of each service of a spec; see Short.
func firstPlacements(c state.Cluster, next state.Spec, displace bool) (r *round, short map[string]string) {
	short = map[string]string{}
	// Parked instances would be removed to make room.
	r = newRound(View{Now: c.Time, Cluster: withoutParked(c)})
	r.free = RoomsOf(r.Cluster)
	r.Cluster = asReleased(r.Cluster, next)
	r.free.markPool(r.Cluster)
	for _, name := range sortedNames(next.Services) {
		s := next.Services[name]
		old := c.Spec.Services[name]
		scale, known := c.Scales.Get(name)
		needsNoExtraRoom := s.Stateful || s.Update.StopFirst || s.SidecarOf() != ""
		switch {
		case s.Hash == old.Hash, known && scale.Wanted() == 0 && !scale.Asleep, !known && s.Replicas == 0:
			continue
		case known && (needsNoExtraRoom || growInPlace(c, next, name)):
			continue
		case known && r.hasStatefulSidecar(s):
			continue
		case known:
			// The sidecars of a new service are counted under their own names.
			s = r.withSidecars(s)
		}
		host, why := r.chooseHost(s, "")
		switch {
		case host != "":
			r.free[host].take(name, s)
		case len(r.roomVictims(s)) > 0, displace && r.displace(s), poolCouldTake(r.Cluster, s), r.claimFor(s).host != "":
		default:
			short[name] = why
		}
	}
	return r, short
}

// asReleased returns the cluster with next as its spec and with the counts that next sets.
// The instances keep their definitions.
func asReleased(c state.Cluster, next state.Spec) state.Cluster {
	c.Releases = c.Releases.Put(state.ReleaseKey(c.Spec.Revision), state.Release{Spec: c.Spec})
	c.Spec = next
	c.Rollout = state.Rollout{}
	for name, s := range next.Services {
		if scale, known := c.Scales.Get(name); known && s.Autoscale == nil && scale.Hold == nil && !s.Global {
			scale.Desired = s.Replicas
			c.Scales = c.Scales.Put(name, scale)
		}
	}
	return c
}

// remedy is a way to free memory for an instance that fits on no host.
type remedy struct {
	// try reports whether the instance now waits for the remedy. It may replace the reason in Pending.
	try func(*round, state.Service) bool
	// counts is set if try counts the instance as placed, so that the next one may follow.
	counts bool
}

// remedies returns the ways to free memory, least harmful first. Previews precede them all: their memory
// counts as free, and reclaim evicts them from the chosen host.
func remedies() []remedy {
	return []remedy{
		{try: (*round).evictReserves},
		{try: (*round).evictParked},
		{try: (*round).stopOutdated},
		{try: func(r *round, s state.Service) bool { return r.awaitsPool(s) && r.block(s) }},
		{try: func(r *round, s state.Service) bool { return !r.surgeCanWait(s) && r.displace(s) }, counts: true},
		{try: (*round).block},
	}
}

// freeMemory applies the first remedy that helps, and reports whether the next instance may follow.
func (r *round) freeMemory(s state.Service, noHost string) (next bool) {
	r.Pending[s.Name] = noHost
	for _, m := range remedies() {
		if m.try(r, r.withSidecars(s)) {
			return m.counts && !s.Global
		}
	}
	return false
}

// block leaves an instance to sizePool, and to reserveForMain, which keeps side projects out of its memory.
func (r *round) block(s state.Service) bool {
	r.blocked[s.Name] = s
	return true
}
