package plan

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// reconcileAll reconciles every service. Services that are being replaced go first, so that no
// other service takes the room that they have made. Next come the stateful services that have a home and no
// instance, because they can start only there.
func (r *round) reconcileAll() {
	names := state.StartOrder(sortedNames(r.Cluster.Spec.Services), func(name string) bool {
		s := r.Cluster.Spec.Services[name]
		return s.Stateful && r.Cluster.HomeOf(s) != "" && r.count(s).active == 0
	})
	slices.SortStableFunc(names, func(a, b string) int {
		return cmp.Or(
			cmpBool(r.stages[a] == state.StageReplacement, r.stages[b] == state.StageReplacement),
			// The instances that wait for a pool host must not take the memory of its global services.
			cmpBool(r.pool != nil && r.Cluster.Spec.Services[a].Global, r.pool != nil && r.Cluster.Spec.Services[b].Global),
		)
	})
	r.retireOrphanedSidecars()
	r.reserveForSidecars()
	var sidecars []state.Service
	for _, name := range names {
		if s := r.Cluster.Spec.Services[name]; s.SidecarOf() != "" {
			sidecars = append(sidecars, s)
		} else {
			r.reconcile(s)
		}
	}
	r.releaseSidecarMemory()
	for _, s := range sidecars {
		r.reconcile(s)
	}
	// Spares get only the memory that no service needs.
	for _, name := range names {
		r.tidyParked(r.Cluster.Spec.Services[name])
	}
}

// reconcile brings a service's instances to the desired count and the current
// definition.
func (r *round) reconcile(s state.Service) {
	scale, ok := r.Cluster.Scales.Get(s.Name)
	if !ok || s.Once() {
		return
	}
	if exit, exited := r.Cluster.ExitOf(s.Name); exited && !scale.Stopped() && !(exit.Regressed && r.held(s)) {
		r.retirePredecessors(s)
		return
	}
	if r.vacated(s) || r.resting(s, scale) {
		return
	}
	if scale.Rewind.Held && !scale.Stopped() {
		r.Pending[s.Name] = "its data has gone back in time; run supervisord status for the choices"
		return
	}
	if scale.Stopped() {
		if r.count(s).active > 0 && r.awaitsDependents(s.Name, scale.Rest.Since) {
			r.Pending[s.Name] = "waiting for the services that depend on it to stop"
			return
		}
		r.shrink(s, 0)
		return
	}
	for i := range r.Cluster.InRole(s.Name, state.RoleJob) {
		if i.Active() && s.Worker() {
			r.Pending[s.Name] = waitingForEarlierRun(i)
			return
		}
	}
	if r.held(s) {
		if why := adoptionUndecided(r.Cluster, s); why != "" {
			r.Pending[s.Name] = why
		}
		r.maintain(s, scale)
		return
	}
	if why := r.awaitsAdoptionOrder(s); why != "" {
		r.Pending[s.Name] = cmp.Or(adoptionUndecided(r.Cluster, s), why)
		return
	}
	if !r.handsOver(s) {
		r.converge(s, scale.Desired)
	}
}

// converge replaces unwanted instances and places missing ones, from the given definition.
func (r *round) converge(s state.Service, want int) {
	r.resize(s)
	if s.SidecarOf() != "" {
		r.retireSidecars(s)
		r.placeSidecars(s)
		return
	}
	// An anonymous volume can make a sidecar stateful after the file was loaded.
	s.Update.StopFirst = s.Update.StopFirst || r.hasStatefulSidecar(s)
	r.reinstate(s, want)
	r.followSidecars(s)
	if !r.held(s) {
		r.proveHost(s, want)
		r.spread(s, want)
	}
	r.recycle(s, want)
	r.retireOutdated(s)
	r.retireSurplus(s, want)
	if _, stopFirst := r.poolTurn(s); stopFirst && r.count(s).active <= want {
		s.Update.StopFirst = true
	}
	r.stopFirst(s, want)
	if !r.awaitsProof(s, want) {
		r.shrink(s, want)
	}
	r.grow(s, want)
	r.makeRoomAhead(s)
}

// count holds a service's instance counts. An active instance counts as
// outdated or as unhealthy, but not as both.
type count struct {
	active, ready, outdated, unhealthy int
}

func (r *round) count(s state.Service) count {
	var n count
	for i := range r.Cluster.Replicas(s.Name) {
		if !i.Active() {
			continue
		}
		n.active++
		if i.Phase == state.Ready {
			n.ready++
		}
		if r.unwanted(s, i) != "" {
			n.outdated++
		} else if i.Unhealthy != "" {
			n.unhealthy++
		}
	}
	return n
}

// unwanted returns the reason an active instance should be replaced, or "" if
// it may stay. Reasons include an older definition, a health failure that most
// of its service shares, and a host that is draining, is no longer eligible or
// has too many instances. A stateful instance stays with its data.
func (r *round) unwanted(s state.Service, i state.Instance) string {
	mayStay := settled(i) || i.Revision == s.Hash
	switch {
	case r.held(s) && (mayStay || (i.Phase == state.Starting && worksOnData(r.Cluster, i))):
		// The update may not replace the instance, but the reasons below still apply.
	case i.Revision == state.RevisionAdopted && openJobOf(r.Cluster, s) != "":
		// The job must complete first.
		return ""
	case i.Revision == state.RevisionAdopted:
		return "its container was adopted from docker compose"
	case i.Restart != "":
		return i.Restart + " is restarting " + s.Name
	case r.adjustable(s, i):
		return ""
	case i.Revision != s.Hash:
		return definitionChanged
	case i.ResizeError != "":
		return "its new limits require a restart: " + i.ResizeError
	}
	if why := r.unhealthyReplaceReason(i); why != "" {
		return why
	}
	h, ok := r.Cluster.Hosts.Get(i.Host)
	if !ok {
		return ""
	}
	if onFormerAddress(h, i) {
		return "its host " + h.Name + " has a new address"
	}
	if onlyLocal(r.Cluster, h, i) {
		return "other hosts cannot reach it at " + i.Address
	}
	if s.HasHome() || i.Owner != "" {
		return ""
	}
	if home := r.follows(s); home == i.Host {
		return r.moving[i.ID]
	} else if home != "" {
		if why := awayFrom(r.Cluster, home, s); why != "" {
			return why
		}
	}
	if h.Draining {
		return "its host " + h.Name + " is being drained"
	}
	if why := r.free[h.Name].poolEvicts(s); why != "" {
		return "its host " + h.Name + " " + why
	}
	if k, against := s.Placement.Against(h); against {
		return "its host " + h.Name + " does not meet " + k.String()
	}
	if !settled(i) && !s.Global && !r.free.hasEngine(h.Name) {
		if elsewhere, _ := r.choose(s); elsewhere != "" {
			return "its host " + h.Name + " cannot reach its container engine"
		}
	}
	return r.moving[i.ID]
}

// onFormerAddress reports whether an instance was started before its host changed its address.
func onFormerAddress(h state.Host, i state.Instance) bool {
	at, err := netip.ParseAddrPort(i.Address)
	if err != nil || at.Addr().IsLoopback() || i.IsAdopted() {
		return false
	}
	own, err := netip.ParseAddr(h.Address)
	return err == nil && own.Unmap() != at.Addr().Unmap()
}

// onlyLocal reports whether an instance was started while its host was alone,
// on an address that other hosts' nginx cannot reach. With a host pool, the instance
// is replaced before the first peak adds a host.
func onlyLocal(c state.Cluster, h state.Host, i state.Instance) bool {
	at, err := netip.ParseAddrPort(i.Address)
	own, badHost := netip.ParseAddr(h.Address)
	shared := c.Hosts.Len() > 1 || c.Main().Spec.HostPool != nil
	return shared && err == nil && badHost == nil && at.Addr().IsLoopback() && !own.IsLoopback()
}

// retireOutdated drains the unwanted instances that need not wait for a
// replacement: those not yet serving, and stateful ones. For these, grow starts
// the new instance after the old one is gone, so there are never two.
func (r *round) retireOutdated(s state.Service) {
	for i := range r.Cluster.Replicas(s.Name) {
		why := r.unwanted(s, i)
		if why == "" || !i.Active() {
			continue
		}
		needsReplacement := settled(i) && !s.Stateful
		if needsReplacement || standsIn(r.Cluster, s, i) || r.Cluster.ServesUntilSwap(i) {
			continue
		}
		unfit, displaces := r.replaceable(s, i)
		if settled(i) && i.Unhealthy == "" {
			// Another operation may have started since the update has passed its stages.
			unfit = cmp.Or(r.stopAwaitsTurn(s), unfit)
		}
		if unfit != "" && (settled(i) || isRepairedInPlace(r.Cluster, s, i)) {
			r.Pending[s.Name] = unfit
			continue
		}
		if r.mustFinishStarting(i) {
			r.Pending[s.Name] = fmt.Sprintf("waiting for %s to become ready before replacing it", i.Name)
			continue
		}
		if settled(i) && displaces {
			r.displace(r.withSidecars(s), i)
			continue
		}
		r.do(state.Drain{ID: i.ID, Why: why}, "outdated")
	}
}

// retirePredecessors drains the outdated instances of a worker whose new instance has
// exited, unless the exit has failed the release.
func (r *round) retirePredecessors(s state.Service) {
	if exit, _ := r.Cluster.ExitOf(s.Name); exit.Regressed {
		return
	}
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Active() && i.Revision != s.Hash {
			r.do(state.Drain{ID: i.ID, Why: definitionChanged}, "outdated")
		}
	}
}

// mustFinishStarting reports whether a stateful instance may be initializing or
// recovering its data and must not be stopped yet.
//
// A change that supervisord makes on its own, such as an automatic rollback, waits for
// as long as that takes. An operator's new revision waits for the start timeout at
// most, because it may be the fix. An operator's restart does not wait.
func (r *round) mustFinishStarting(i state.Instance) bool {
	busy := i.Phase == state.Starting || (i.Phase == state.Ready && i.Unhealthy != "")
	if !busy || i.Restart != "" || i.IsAdopted() || !worksOnData(r.Cluster, i) {
		return false
	}
	if r.Cluster.RolledBackAutomatically() || i.Revision == r.Cluster.Spec.Services[i.Service].Hash {
		return true
	}
	own, _ := r.Cluster.OwnDefinition(i)
	until := i.PhaseAt.Add(own.StartTimeout())
	if i.Phase != state.Starting || !r.Now.Before(until) {
		return false
	}
	r.wake(until)
	return true
}

// worksOnData is state.Cluster.HoldsData, except for a stateless instance that an automatic
// rollback to a stateful definition has left behind.
func worksOnData(c state.Cluster, i state.Instance) bool {
	if own, known := c.OwnDefinition(i); known && c.RolledBackAutomatically() {
		return own.Stateful
	}
	return c.HoldsData(i)
}

// shrink drains the instances above the desired count, always leaving the
// desired count serving. While outdated instances are being replaced, their
// starting replacements may exceed the count. Those are kept as long as any
// instance is unhealthy, even if it is no longer due for replacement, because
// they would be restarted moments later, which an overloaded host cannot
// afford.
func (r *round) shrink(s state.Service, want int) {
	// waiting holds the IDs of the ready instances that leave after their dependents, or for a swap.
	var waiting []string
	for _, i := range servingUntilSwap(r.Cluster, s.Name) {
		waiting = append(waiting, i.ID)
	}
	for {
		n := r.count(s)
		n.active, n.ready = n.active-len(waiting), n.ready-len(waiting)
		// Each replacement that becomes ready lets an old instance go.
		limit := want
		if want > 0 {
			limit += min(r.surge(s, n.outdated+n.unhealthy), n.active-n.ready)
		}
		if want > 0 && r.doubts[s.Name] != "" {
			// The old instances may be the only good ones.
			limit = max(limit, want+r.surge(s, n.outdated))
		}
		if n.active <= limit {
			return
		}
		victim := r.victim(s, n.ready > want, waiting)
		if want > 0 && victim.Phase == state.Ready && awaitsWork(r.draft, s.Name) {
			return
		}
		if want > 0 && r.outlastsDependents(victim) {
			waiting = append(waiting, victim.ID)
			continue
		}
		why := cmp.Or(notWanted(r.Cluster, s.Name), r.unwanted(s, victim), fmt.Sprintf("%s needs only %d", s.Name, want))
		if r.held(s) && victim.Revision != s.Hash {
			why += ", and its release is not ready for the new version"
		}
		cmd := state.Drain{ID: victim.ID, Why: why, Asleep: r.Cluster.Asleep(s.Name), Reserve: r.mayReserve(s, victim)}
		cmd.AfterJobs = r.stopIsOptional(s, victim, want)
		if victim.Phase == state.Ready {
			cmd.KeepReady, cmd.Park = want, (want > 0 || sleepsAlone(r.Cluster, s.Name)) && r.mayPark(s, victim)
			cmd.Desired = want
		}
		if !r.do(cmd, "above the desired count") {
			return
		}
		if room, known := r.free[victim.Host]; known {
			room.load -= room.cores[s.Name]
		}
	}
}

// victim returns the instance to remove first. It prefers unhealthy instances,
// then unwanted ones, then those of another definition than s, then avoided ones, then those not
// serving, then those with the fewest jobs, then those on the host and in the zone with the most
// instances, then those with the least load, then the youngest.
// With a host pool, busy hosts come first and pool hosts lose ties. There must be a candidate that is not spared.
func (r *round) victim(s state.Service, mayServe bool, spared []string) state.Instance {
	var candidates []state.Instance
	perHost := map[string]int{}
	for i := range r.Cluster.Replicas(s.Name) {
		if !i.Active() || slices.Contains(spared, i.ID) {
			continue
		}
		perHost[i.Host]++
		if mayServe || i.Phase != state.Ready {
			candidates = append(candidates, i)
		}
	}
	separates := func(i state.Instance) bool { return perHost[i.Host] == 1 && r.separates(s, i.Host, perHost) }
	stake := stakes(r.draft, s, candidates)
	crowds := zoneCrowds(r.Cluster, s, perHost)
	return slices.MinFunc(candidates, func(a, b state.Instance) int {
		return cmp.Or(
			cmpBool(surplusOn(r.Cluster, s, a.Host, perHost[a.Host]), surplusOn(r.Cluster, s, b.Host, perHost[b.Host])),
			cmpBool(a.Unhealthy != "", b.Unhealthy != ""),
			cmpBool(r.unwanted(s, a) != "", r.unwanted(s, b) != ""),
			cmpBool(a.Revision != s.Hash, b.Revision != s.Hash),
			cmpBool(a.Avoided != "", b.Avoided != ""),
			cmpBool(!settled(a), !settled(b)),
			// Keep adopted containers, which cannot be returned once removed.
			cmpBool(!a.IsAdopted(), !b.IsAdopted()),
			cmpBool(!r.free[a.Host].anchors(&s, perHost[a.Host] == 1), !r.free[b.Host].anchors(&s, perHost[b.Host] == 1)),
			cmp.Compare(stake[a.ID].jobs, stake[b.ID].jobs),
			cmpBool(!separates(a), !separates(b)),
			cmp.Compare(r.free[b.Host].pressure(s.Name, 0), r.free[a.Host].pressure(s.Name, 0)),
			cmp.Compare(perHost[b.Host], perHost[a.Host]),
			cmpBool(r.free[a.Host].inPool(), r.free[b.Host].inPool()),
			slices.Compare(crowds[b.Host], crowds[a.Host]),
			cmp.Compare(stake[a.ID].load, stake[b.ID].load),
			b.PlacedAt.Compare(a.PlacedAt),
			cmp.Compare(b.Slot, a.Slot),
			cmp.Compare(a.ID, b.ID),
		)
	})
}

// cmpBool orders true before false.
func cmpBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
