package agent

import (
	"cmp"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

// phases records when each instance on a host was first seen in its current
// phase.
type phases map[string]phaseSeen

type phaseSeen struct {
	phase   state.Phase
	reserve bool
	at      time.Time
}

// look records the state at now and returns when each instance was first seen
// in its current phase.
func (p phases) look(c state.Cluster, host string, now time.Time) map[string]time.Time {
	since := make(map[string]time.Time, len(p))
	for _, i := range c.OnHost(host) {
		seen, ok := p[i.ID]
		if !ok || seen.phase != i.Phase || seen.reserve != i.Reserve {
			seen = phaseSeen{i.Phase, i.Reserve, now}
			p[i.ID] = seen
		}
		since[i.ID] = seen.at
	}
	for id := range p {
		if _, still := since[id]; !still {
			delete(p, id)
		}
	}
	return since
}

// confirmations maps instance ID to the time at which the instance was first seen to be
// out of every nginx's configuration.
type confirmations map[string]time.Time

// update returns the confirmations for the current state. An instance that is routed
// again, because a lost host has returned, starts over.
func (was confirmations) update(c state.Cluster, host string, now time.Time) confirmations {
	is := confirmations{}
	for _, i := range c.OnHost(host) {
		if (i.Phase == state.Draining || i.Phase == state.Failed) && c.Unrouted(i, host) {
			is[i.ID] = cmp.Or(was[i.ID], now)
		}
	}
	return is
}

// revivals counts the restarts of each container by ID.
type revivals map[string]revival

type revival struct {
	times int
	last  time.Time
}

const (
	reviveFirst   = time.Second
	reviveLongest = time.Minute
)

// due reports whether a container may be restarted now, and counts the restart.
// The delay doubles each time, and resets after the container has run for well
// over the longest delay.
func (r revivals) due(id string, now time.Time) bool {
	was, ok := r[id]
	if ok && now.Sub(was.last) > 2*reviveLongest {
		was = revival{}
	}
	wait := ctxtime.Backoff(was.times, reviveFirst, reviveLongest)
	if now.Sub(was.last) < wait {
		return false
	}
	r[id] = revival{was.times + 1, now}
	return true
}
