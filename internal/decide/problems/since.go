package problems

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// recordedSince returns the start that the leader has recorded for a problem. It takes
// precedence over a start that is derived from instances and events, which come and go
// while the problem lasts.
func recordedSince(c state.Cluster, id string) (time.Time, bool) {
	if a, raised := c.Alerts.Get(id); raised {
		return a.Since, true
	}
	o, ok := c.Onsets.Get(id)
	return o.Since, ok
}

// failingSince returns the time of the first failure in the current streak, or the zero
// time if the service has no streak.
func (v View) failingSince(name string) time.Time {
	if _, failing := state.Failing(v.Cluster, name, v.Now); !failing {
		return time.Time{}
	}
	return v.since(state.EventInstanceFailed, func(e state.Event) bool { return e.Service == name && e.Failures == 1 })
}

// downSince returns when the last instance of a service stopped serving, or the zero time
// if that is unknown.
func (v View) downSince(name string) (at time.Time) {
	// ready maps instance name to whether it was ready at its last event.
	ready := map[string]bool{}
	for e := range v.Cluster.Events.Values() {
		if e.Service != name || e.Role != state.RoleServing {
			continue
		}
		switch e.Kind {
		case state.EventInstanceReady:
			ready[e.Instance] = true
			at = time.Time{}
		case state.EventServiceStarted:
			at = time.Time{}
		case state.EventInstanceFailed, state.EventInstanceDraining, state.EventInstanceExited:
			if was, seen := ready[e.Instance]; was || at.IsZero() || (!seen && e.Failures == 1) {
				at = e.At
			}
			ready[e.Instance] = false
		}
	}
	for i := range v.Cluster.Replicas(name) {
		if h, _ := v.Cluster.Hosts.Get(i.Host); h.Lost.After(at) {
			at = h.Lost
		}
	}
	if wake, _ := v.Cluster.SleepOf(name); wake.Waking {
		return wake.Since
	}
	// A service that was scaled to zero was not down until instances were desired again.
	if r := v.Cluster.For(name).Rollout; r.Of(name) && !at.IsZero() && at.Before(r.Began) {
		return r.Began
	}
	return at
}

// unhealthySince returns the times at which the first and the last of the instances
// became unhealthy.
func unhealthySince(all []state.Instance) (first, last time.Time) {
	earlier := func(a, b state.Instance) int { return a.UnhealthySince.Compare(b.UnhealthySince) }
	return slices.MinFunc(all, earlier).UnhealthySince, slices.MaxFunc(all, earlier).UnhealthySince
}
