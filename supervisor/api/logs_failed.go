package api

import (
	"iter"
	"slices"
	"time"

	"github.com/supervisord/supervisord/supervisor/internal/stateformat"
	"github.com/supervisord/supervisord/supervisor/state"
)

// A service's log includes its last maxFailedLogs instances that failed within
// failedLogsAge.
const (
	maxFailedLogs = 3
	failedLogsAge = time.Hour
)

// failedLogs returns the logs that hosts have saved of a service's failed instances, or
// of all services if service is empty.
func failedLogs(c state.Cluster, service string) (parts []part) {
	if !c.Supports(stateformat.Names) {
		return nil
	}
	// An instance that has not been removed yet still has its own log.
	seen, count := map[part]bool{}, map[string]int{}
	saved := func(instance, host string) part {
		return part{name: instance, log: LogQuery{Failed: instance, Host: host}, failed: true}
	}
	for i := range c.Instances.Values() {
		if i.Phase == state.Failed {
			seen[saved(i.Name, i.Host)] = true
		}
	}
	for _, e := range slices.Backward(c.EventsAfter(0)) {
		if e.Kind != state.EventInstanceFailed || service != "" && e.Service != service || c.Time.Sub(e.At) > failedLogsAge {
			continue
		}
		p := saved(e.Instance, e.Host)
		if h, ok := c.Hosts.Get(e.Host); ok && !h.IsLost() && !seen[p] && count[e.Service] < maxFailedLogs {
			parts, seen[p] = append(parts, p), true
			count[e.Service]++
		}
	}
	return parts
}

// withFailed returns a function like instanceLogs that also lists the given logs.
func withFailed(failed []part) func(state.Cluster, string) iter.Seq[part] {
	return func(c state.Cluster, service string) iter.Seq[part] {
		return slices.Values(slices.AppendSeq(slices.Clone(failed), instanceLogs(c, service)))
	}
}
