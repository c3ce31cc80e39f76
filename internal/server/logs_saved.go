package server

import (
	"iter"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Unless a request has a start time, a service's log includes the instances that were removed
// within savedLogsAge, of which at most maxFailedLogs have failed.
const (
	maxFailedLogs = 3
	savedLogsAge  = time.Hour
)

// savedLogs returns the logs that hosts have saved of a service's removed instances, or of all
// services if service is empty. since may be zero.
func savedLogs(c state.Cluster, service string, since time.Time) (parts []part) {
	seen := map[part]bool{}
	failures := map[string]int{}
	recent := since.IsZero()
	for i := range c.Instances.Values() {
		// The last failure under this name still has its container.
		if i.Phase == state.Failed && recent {
			seen[failedLog(i.Name, i.Host)] = true
		}
	}
	for _, e := range slices.Backward(c.EventsAfter(0)) {
		p, saved := savedLogOf(e)
		host, known := c.Hosts.Get(e.Host)
		// A pool host hands its logs over before it leaves.
		available := (known && !host.IsLost()) || (!known && c.OwnsMachine(e.Host))
		otherService := service != "" && e.Service != service
		if !saved || seen[p] || !available || otherService {
			continue
		}
		// A job's log is the log of its last run.
		earlierRun := !p.failed && c.For(e.Service).Spec.Services[e.Service].Once()
		tooMany := p.failed && failures[e.Service] == maxFailedLogs
		if recent && (earlierRun || tooMany || c.Time.Sub(e.At) > savedLogsAge) {
			continue
		}
		parts = append(parts, p)
		seen[p] = true
		if p.failed {
			failures[e.Service]++
		}
	}
	return parts
}

// savedLogOf returns the saved log of an event's instance, if the event leads to its removal.
func savedLogOf(e state.Event) (part, bool) {
	switch e.Kind {
	case state.EventInstanceFailed:
		return failedLog(e.Instance, e.Host), true
	case state.EventInstanceGone, state.EventInstanceKilled, state.EventInstanceParked, state.EventInstanceExited:
		return part{name: e.Instance, log: api.LogQuery{Stopped: e.Instance, Host: e.Host}}, true
	}
	return part{}, false
}

func failedLog(instance, host string) part {
	return part{name: instance, log: api.LogQuery{Failed: instance, Host: host}, failed: true}
}

// withSaved returns a function like instanceLogs that lists the given logs and the logs of the
// selected projects.
func withSaved(saved []part, selected selection) logLister {
	return func(c state.Cluster, service string) iter.Seq[part] {
		parts := slices.Clone(saved)
		for p := range instanceLogs(c, service) {
			if selected.includes(c.ProjectOf(p.log.Instance)) {
				parts = append(parts, p)
			}
		}
		return slices.Values(parts)
	}
}
