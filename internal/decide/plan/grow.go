package plan

import (
	"cmp"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// grow places the missing instances, plus the surge while a stateless service's
// outdated instances are replaced start-first.
func (r *round) grow(s state.Service, desired int) {
	if r.count(s).active == 0 && desired > 0 {
		why := cmp.Or(adoptionUndecided(r.Cluster, s), awaitsStart(r.Cluster, s), r.awaitsWakeOrder(s), awaitsRestoredStorage(r.Cluster, s),
			awaitsOwedBackup(r.Cluster, s))
		if why != "" {
			r.Pending[s.Name] = why
			return
		}
	}
	if r.Cluster.Rollout.Back && newKeepsFailing(r.Cluster, s) {
		// A rollback waits for a dependency only once an instance has failed without it.
		if why := awaitsStart(r.Cluster, s); why != "" {
			r.Pending[s.Name] = why
			return
		}
	}
	if newKeepsFailing(r.Cluster, s) || r.doubts[s.Name] != "" {
		r.repair(s, desired)
	}
	n := r.count(s)
	want := desired
	if want > 0 && !r.inUpdateDelay(s) {
		want += r.surge(s, n.outdated)
	}
	if n.active >= want {
		return
	}
	if why := cmp.Or(adoptionUndecided(r.Cluster, s), r.backoff(s)); why != "" {
		r.Pending[s.Name] = why
		return
	}
	for leaving := r.leaving(s); n.active < want; n.active++ {
		if n.active+leaving >= want {
			r.Pending[s.Name] = waitingForPredecessor
			return
		}
		if why, _ := r.poolTurn(s); why != "" {
			r.Pending[s.Name] = why
			return
		}
		// Do not unpark for a replacement, which may need to be on another
		// host.
		if (n.active >= desired || !r.unpark(s)) && !r.place(s) {
			r.repair(s, desired)
			return
		}
	}
}

const waitingForPredecessor = "waiting for the previous instance to stop"

// leaving returns the number of a stop-first service's containers that may still be running
// although they do not count as active. Those on a lost host cannot be waited for, nor can
// those that have failed along with their host's Docker. A global service waits on each host
// instead.
func (r *round) leaving(s state.Service) (n int) {
	if !s.Update.StopFirst || s.Global {
		return 0
	}
	for i := range r.Cluster.Replicas(s.Name) {
		// Docker may only be restarting, and leave a container running that has yet to stop.
		overdue := i.Phase == state.Failed && !r.Now.Before(i.PhaseAt.Add(s.GracePeriod()))
		down := !r.free.hasEngine(i.Host) && (overdue || i.Container == "")
		stopping := i.Phase == state.Draining || i.Phase == state.Failed
		if stopping && !down && !r.Cluster.OnLostHost(i) {
			n++
		}
	}
	return n
}

// backoff returns why a failing service may not be placed yet, or "".
func (r *round) backoff(s state.Service) string {
	f, failing := r.Cluster.Failures.Get(s.Name)
	if !failing || !r.Now.Before(f.Retry) {
		return ""
	}
	r.wake(f.Retry)
	return fmt.Sprintf("failure %d in a row, next attempt at %s: %s", f.Count, f.Retry.UTC().Format(time.RFC3339), f.Reason)
}

// stopped returns a message naming who stopped a service, or "" if it is not
// stopped.
func stopped(c state.Cluster, service string) string {
	if scale, _ := c.Scales.Get(service); scale.Stopped() {
		return service + " was stopped by " + scale.Rest.By
	}
	return ""
}

// awaitsStart describes a dependency that is not up yet, or returns "" if all are
// up.
func awaitsStart(c state.Cluster, s state.Service) string {
	for _, d := range s.DependsOn {
		// An earlier definition may depend on a service that the release has removed.
		if _, defined := c.Spec.Services[d.Service]; !defined || (d.Completed && isRepair(c, s)) {
			continue
		}
		// A release that has left this service unchanged may have ended without the stopped job.
		if d.Completed && c.Rollout.Revision == 0 && stopped(c, d.Service) != "" {
			continue
		}
		if d.Completed && !c.Completed(d.Service) {
			return openJob(c, d.Service)
		}
		// The service would still be running without its stopped dependency if it had not slept.
		if c.Waking(s.Name) && stopped(c, d.Service) != "" {
			continue
		}
		// A completed job counts as having started.
		up := c.Completed(d.Service)
		word := "has not started"
		if d.Healthy {
			word = "is not ready"
		}
		for i := range c.Replicas(d.Service) {
			startSuffices := !d.Healthy && i.Phase == state.Starting
			up = up || i.Phase == state.Ready || (startSuffices && !state.AwaitsPostStart(c, i))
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

// place places one instance on the best host, or frees memory for it. It reports whether the next
// instance may follow.
func (r *round) place(s state.Service) bool {
	host, why := r.choose(s)
	if host == "" {
		return r.freeMemory(s, why)
	}
	return r.placeOn(s, host, why)
}

// placeOn is place for a host that has the capacity.
func (r *round) placeOn(s state.Service, host, why string) bool {
	if r.reclaimInstance(host, r.withSidecars(s)) {
		// chooseGlobal would choose the same host again.
		return !s.Global
	}
	cmd := state.Place{Service: s.Name, Slot: freeSlot(r.Cluster, s), Host: host, Revision: s.Hash, Why: why}
	cmd.Fallback = s.Hash != r.Cluster.Spec.Services[s.Name].Hash
	scale, _ := r.Cluster.Scales.Get(s.Name)
	cmd.Desired = scale.Wanted()
	if !r.do(cmd, why) {
		// A stateful predecessor is still leaving.
		r.Pending[s.Name] = waitingForPredecessor
		return false
	}
	r.free[host].take(s.Name, s)
	r.reserveForSidecars()
	return true
}

// choose returns the host on which a new instance of a service would be placed.
func (r *round) choose(s state.Service) (host, why string) {
	s = r.withSidecars(s)
	if s.Global {
		return r.chooseGlobal(s)
	}
	return r.chooseHost(s, avoided(r.Cluster, s.Name, r.Now))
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
func freeSlot(c state.Cluster, s state.Service) int {
	used := map[int]bool{}
	for i := range c.Of(s.Name) {
		used[i.Slot] = true
	}
	if i, exists := c.StandbyOf(s.Name); exists {
		used[i.Slot] = true
	}
	f, _ := c.Failures.Get(s.Name)
	for _, slot := range f.TakenSlots {
		used[slot] = true
	}
	for slot := 1; ; slot++ {
		if !used[slot] {
			return slot
		}
	}
}
