package plan

import (
	"cmp"
	"iter"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// maxStopOrderWait limits how long a service waits for its dependents to stop.
const maxStopOrderWait = 10 * time.Minute

// awaitsDependents reports whether a service that was stopped or removed at the given time
// must keep running because its dependents are shutting down too. As in docker compose,
// services stop in reverse dependency order, so a worker can still save its last result.
func (r *round) awaitsDependents(service string, since time.Time) bool {
	until := since.Add(maxStopOrderWait)
	if !r.Now.Before(until) {
		return false
	}
	for i := range r.Cluster.Of(service) {
		if outlastsOwner(r.Cluster, i) {
			r.wake(until)
			return true
		}
	}
	for i := range owned(r.Cluster, r.Cluster.Instances) {
		_, defined := r.Cluster.Spec.Services[i.Service]
		activeUnwanted := i.Active() && (!defined || notWanted(r.Cluster, i.Service) != "")
		parkedUnwanted := i.Phase == state.Parked && (!defined || stopped(r.Cluster, i.Service) != "")
		leaving := i.Phase == state.Draining || activeUnwanted || parkedUnwanted || r.Cluster.ServesUntilSwap(i)
		if leaving && !r.Cluster.OnLostHost(i) && state.DependsOn(r.Cluster, i, service) {
			r.wake(until)
			return true
		}
	}
	return false
}

// namedServices yields the services whose names must resolve: the active ones, and the removed ones that
// keep running for a dependent.
func namedServices(c state.Cluster) iter.Seq2[string, state.Service] {
	return func(yield func(string, state.Service) bool) {
		for name, s := range c.Services() {
			if !yield(name, s) {
				return
			}
		}
		seen := map[string]bool{}
		for i := range c.Instances.Values() {
			if _, defined := c.Service(i.Service); defined || i.Phase != state.Ready || seen[i.Service] {
				continue
			}
			seen[i.Service] = true
			needs := func(other state.Instance) bool {
				return other.Phase != state.Done && state.DependsOn(c, other, i.Service)
			}
			if slices.ContainsFunc(slices.Collect(c.Instances.Values()), needs) && !yield(i.Service, state.DependencyDefinition(c, i.Service)) {
				return
			}
		}
	}
}

// maxRebootOrderWait is maxStopOrderWait for a host that is already shutting down. Its daemon waits for
// only a minute, and the dependencies need a part of that to drain.
const maxRebootOrderWait = 30 * time.Second

// outlastsDependents reports whether an instance on a draining host must keep serving, because its
// dependents there are leaving too.
func (r *round) outlastsDependents(i state.Instance) bool {
	h, _ := r.Cluster.Hosts.Get(i.Host)
	if !h.Draining || i.Phase != state.Ready || i.Unhealthy != "" || h.IsLost() || !r.free.hasEngine(h.Name) {
		return false
	}
	// An update replaces the instance regardless of the drain, and its deadline does not allow for this wait.
	if s := r.Cluster.Spec.Services[i.Service]; !r.held(s) && (i.Revision != s.Hash || i.Restart != "") {
		return false
	}
	limit := maxStopOrderWait
	if h.Reboot.InProgress() {
		limit = maxRebootOrderWait
	}
	for _, other := range r.Cluster.OnHost(h.Name) {
		if !state.DependsOn(r.Cluster, other, i.Service) {
			continue
		}
		// A permanent drain has no start time.
		if since, leaves := r.leavesSince(other); leaves && !r.elapsed(cmp.Or(h.DrainedAt, since), limit) {
			r.pend(i.Service, "waiting for "+other.Name+", which depends on it, to leave "+h.Name)
			return true
		}
	}
	return false
}

// leavesSince reports whether an instance is leaving its draining host, and when its current step has started.
func (r *round) leavesSince(i state.Instance) (since time.Time, leaves bool) {
	if i.Phase == state.Draining {
		return i.PhaseAt, true
	}
	s, defined := r.Cluster.Spec.Services[i.Service]
	_, failing := r.Cluster.Failures.Get(i.Service)
	serving := i.Phase == state.Ready && i.Role == state.RoleServing
	movable := defined && !failing && serving && !s.HasHome()
	if !movable || r.unwanted(s, i) == "" {
		return since, false
	}
	if scale, _ := r.Cluster.Scales.Get(s.Name); r.count(s).active > scale.Wanted() {
		for replacement := range r.Cluster.Replicas(s.Name) {
			since = later(since, replacement.PlacedAt)
		}
		return since, true
	}
	// The service's turn in this round may be yet to come.
	elsewhere, _ := r.choose(s)
	return r.Now, elsewhere != "" && !r.held(s) && awaitsStart(r.Cluster, s) == ""
}
