package telemetry

import (
	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/problems"
)

// addHeld adds the requests that nginx holds or sheds to a service's load. They reach no instance, so an
// overloaded service would otherwise seem to have just the load that it can serve. reached has the requests that
// have reached the instances, over the same period as the rates of the queue.
func (k *clients) addHeld(f *autoscale.Frame, reached requestStats, service string, hosts []string) {
	var o problems.Overload
	hasQueue := false
	for _, host := range hosts {
		if all := k.heard[host]; len(all) > 0 && f.At.Sub(all[len(all)-1].at) <= clientsStale {
			own, reported := all[len(all)-1].Facts.Overloads[service]
			o.Add(own)
			hasQueue = hasQueue || reported
			reached.add(heldGrowth(recent(all), service))
		}
	}
	if !hasQueue {
		return
	}
	f.Use[autoscale.InFlight] += float64(o.Held)
	f.Queued += float64(o.Held)
	reached.requests = max(0, reached.requests+o.Excess)
	f.Use[autoscale.Requests] = reached.rate()
	for _, latency := range []autoscale.Metric{autoscale.LatencyP50, autoscale.LatencyP95, autoscale.LatencyP99} {
		f.Use[latency] += o.WaitSeconds
	}
}

// heldGrowth returns the recent rate at which a host's nginx has held more of a service's requests. It is negative
// while nginx releases them, which would otherwise look like a surge.
func heldGrowth(reports []heard, service string) requestStats {
	first, last := &reports[0], &reports[len(reports)-1]
	took := secondsBetween(first, last)
	if took <= 0 {
		return requestStats{}
	}
	growth := float64(last.Facts.Overloads[service].Held-first.Facts.Overloads[service].Held) / took
	return requestStats{recent: growth, variance: max(0, growth) / took}
}

// excess returns plan.View.Excess.
func (k *Collector) excess() map[string]float64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := map[string]float64{}
	for host, f := range k.facts {
		for name, o := range f.Overloads {
			if k.now().Sub(k.contact[host]) <= clientsStale {
				all[name] += max(0, o.Excess)
			}
		}
	}
	return all
}
