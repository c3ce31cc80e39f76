package plan

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

// reconcile brings a service's instances to the desired count and the current
// definition.
func (r *round) reconcile(s state.Service) {
	defer r.tidyParked(s)
	scale, ok := r.Cluster.Scales.Get(s.Name)
	if !ok || s.Once() {
		return
	}
	if _, exited := r.Cluster.ExitOf(s.Name); exited && !scale.Stopped() {
		r.retirePredecessors(s)
		return
	}
	if r.vacated(s) {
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
	if why := waitsForJobs(r.Cluster, s); why != "" {
		r.Pending[s.Name] = cmp.Or(r.undecided(s), why)
		return
	}
	if t, _ := r.Cluster.Takeovers.Get(s.Name); t.State == state.TakeoverFinishing {
		if why := openJobOf(r.Cluster, s); why != "" {
			r.Pending[s.Name] = why
		}
	}
	if why := r.awaitsDependencies(s); why != "" {
		r.Pending[s.Name] = cmp.Or(r.undecided(s), why)
		return
	}
	if r.handsOver(s) {
		return
	}
	r.resize(s)
	r.spread(s, scale.Desired)
	r.recycle(s, scale.Desired)
	r.retireOutdated(s)
	r.retireSurplus(s, scale.Desired)
	r.stopFirst(s, scale.Desired)
	r.shrink(s, scale.Desired)
	r.grow(s, scale.Desired)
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
	switch {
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
		return "its definition changed"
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
	if onlyLocal(r.Cluster, h, i) {
		return "other hosts cannot reach it at " + i.Address
	}
	if s.HasHome() {
		return ""
	}
	if h.Draining {
		return "its host " + h.Name + " is being drained"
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

// onlyLocal reports whether an instance was started while its host was alone,
// on an address that other hosts' nginx cannot reach.
func onlyLocal(c state.Cluster, h state.Host, i state.Instance) bool {
	at, err := netip.ParseAddrPort(i.Address)
	own, badHost := netip.ParseAddr(h.Address)
	return c.Hosts.Len() > 1 && err == nil && badHost == nil && at.Addr().IsLoopback() && !own.IsLoopback()
}

// retireOutdated drains the unwanted instances that need not wait for a
// replacement: those not yet serving, and stateful ones. For these, grow starts
// the new instance after the old one is gone, so there are never two.
func (r *round) retireOutdated(s state.Service) {
	for i := range r.Cluster.Replicas(s.Name) {
		why := r.unwanted(s, i)
		if why == "" || !i.Active() || settled(i) && (!s.Stateful || r.rolloutPaused(s)) {
			continue
		}
		if r.mustFinishStarting(i) {
			r.Pending[s.Name] = fmt.Sprintf("waiting for %s to become ready before replacing it", i.Name)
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
			r.do(state.Drain{ID: i.ID, Why: "its definition changed"}, "outdated")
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
	busy := i.Phase == state.Starting || i.Phase == state.Ready && i.Unhealthy != ""
	if !busy || i.Restart != "" || i.IsAdopted() || !r.Cluster.HoldsData(i) {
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

// shrink drains the instances above the desired count, always leaving the
// desired count serving. While outdated instances are being replaced, their
// starting replacements may exceed the count. Those are kept as long as any
// instance is unhealthy, even if it is no longer due for replacement, because
// they would be restarted moments later, which an overloaded host cannot
// afford.
func (r *round) shrink(s state.Service, want int) {
	for {
		n := r.count(s)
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
		victim := r.victim(s, n.ready > want)
		why := cmp.Or(stopped(r.Cluster, s.Name), r.unwanted(s, victim), fmt.Sprintf("%s needs only %d", s.Name, want))
		cmd := state.Drain{ID: victim.ID, Why: why}
		if victim.Phase == state.Ready {
			cmd.KeepReady, cmd.Park = want, want > 0 && r.mayPark(s, victim)
			if r.Cluster.Supports(2) {
				cmd.Desired = want
			}
		}
		if !r.do(cmd, "above the desired count") {
			return
		}
	}
}

// victim returns the instance to remove first. It prefers unhealthy instances,
// then unwanted ones, then those not serving, then those on the host with the
// most instances, then the youngest. There must be a candidate.
func (r *round) victim(s state.Service, mayServe bool) state.Instance {
	var candidates []state.Instance
	perHost := map[string]int{}
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Active() {
			perHost[i.Host]++
		}
		if i.Active() && (mayServe || i.Phase != state.Ready) {
			candidates = append(candidates, i)
		}
	}
	return slices.MinFunc(candidates, func(a, b state.Instance) int {
		return cmp.Or(
			cmpBool(r.surplus(s, a.Host, perHost[a.Host]), r.surplus(s, b.Host, perHost[b.Host])),
			cmpBool(a.Unhealthy != "", b.Unhealthy != ""),
			cmpBool(r.unwanted(s, a) != "", r.unwanted(s, b) != ""),
			cmpBool(!settled(a), !settled(b)),
			// Keep adopted containers, which cannot be returned once removed.
			cmpBool(!a.IsAdopted(), !b.IsAdopted()),
			cmp.Compare(perHost[b.Host], perHost[a.Host]),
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

// grow places the missing instances, plus the surge while a stateless service's
// outdated instances are replaced start-first.
func (r *round) grow(s state.Service, want int) {
	n, lacks := r.count(s), want
	if want > 0 && !r.inUpdateDelay(s) {
		want += r.surge(s, n.outdated)
	}
	if n.active >= want {
		return
	}
	if why := r.undecided(s); why != "" {
		r.Pending[s.Name] = why
		return
	}
	if f, failing := r.Cluster.Failures.Get(s.Name); failing && r.Now.Before(f.Retry) {
		r.Pending[s.Name] = fmt.Sprintf("failure %d in a row, next attempt at %s: %s", f.Count, f.Retry.UTC().Format(time.RFC3339), f.Reason)
		r.wake(f.Retry)
		return
	}
	if n.active == 0 {
		if why := waitsFor(r.Cluster, s); why != "" {
			r.Pending[s.Name] = why
			return
		}
	}
	for ; n.active < want; n.active++ {
		// Do not unpark for a replacement, which may need to be on another
		// host.
		if n.active < lacks && r.unpark(s) {
			continue
		}
		if !r.place(s) {
			return
		}
	}
}

// stopped returns a message naming who stopped a service, or "" if it is not
// stopped.
func stopped(c state.Cluster, service string) string {
	if scale, _ := c.Scales.Get(service); scale.Stopped() {
		return service + " was stopped by " + scale.Rest.By
	}
	return ""
}

// waitsFor describes a dependency that is not up yet, or returns "" if all are
// up.
func waitsFor(c state.Cluster, s state.Service) string {
	for _, d := range s.DependsOn {
		if d.Completed && !c.Completed(d.Service) {
			return openJob(c, d.Service)
		}
		// A completed job counts as having started.
		up, word := c.Completed(d.Service), "has not started"
		if d.Healthy {
			word = "is not ready"
		}
		for i := range c.Replicas(d.Service) {
			up = up || i.Phase == state.Ready || !d.Healthy && i.Phase == state.Starting
		}
		if why := stopped(c, d.Service); !up && why != "" {
			return "waiting for " + d.Service + ": " + why
		}
		if !up {
			return fmt.Sprintf("waiting for %s, which %s", d.Service, word)
		}
	}
	return ""
}

// place places one instance on the best host.
func (r *round) place(s state.Service) bool {
	host, why := r.choose(s)
	if host == "" {
		if on := r.evictParked(s); on != "" {
			why = "parked instances on " + on + " are being removed to free memory"
		}
		r.Pending[s.Name] = why
		return false
	}
	cmd := state.Place{Service: s.Name, Slot: r.freeSlot(s), Host: host, Revision: s.Hash, Why: why}
	if scale, _ := r.Cluster.Scales.Get(s.Name); r.Cluster.Supports(5) {
		cmd.Desired = scale.Wanted()
	}
	if !r.do(cmd, why) {
		// A stateful predecessor is still leaving.
		r.Pending[s.Name] = "waiting for the previous instance to stop"
		return false
	}
	r.free[host].take(s.Name, s)
	return true
}

// choose returns the host on which a new instance of a service would be placed.
func (r *round) choose(s state.Service) (host, why string) {
	if s.Global {
		return r.chooseGlobal(s)
	}
	return r.free.Choose(s, r.Cluster.HomeOf(s), avoided(r.Cluster, s.Name, r.Now))
}

const (
	// avoidFor is how long a service avoids a host after one failure there, and
	// avoidMost is the maximum.
	avoidFor  = 10 * time.Second
	avoidMost = 10 * time.Minute
)

// avoided returns the host on which a service has recently failed, or "" if
// there is none. The host is retried after a delay that quadruples with each
// failure, because the service itself may have been at fault or the host may
// have recovered.
func avoided(c state.Cluster, service string, now time.Time) string {
	f, failed := c.Failures.Get(service)
	wait := avoidFor
	for n := 1; n < f.Count && wait < avoidMost; n++ {
		wait *= 4
	}
	if !failed || now.Sub(f.Last) >= min(wait, avoidMost) {
		return ""
	}
	return f.Host
}

// freeSlot returns the smallest slot number that is used by neither an instance
// of the service nor the name of an unmanaged container.
func (r *round) freeSlot(s state.Service) int {
	used := map[int]bool{}
	for i := range r.Cluster.Of(s.Name) {
		used[i.Slot] = true
	}
	if i, exists := r.Cluster.StandbyOf(s.Name); exists {
		used[i.Slot] = true
	}
	f, _ := r.Cluster.Failures.Get(s.Name)
	for _, slot := range f.TakenSlots {
		used[slot] = true
	}
	for slot := 1; ; slot++ {
		if !used[slot] {
			return slot
		}
	}
}
