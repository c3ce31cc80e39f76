package telemetry

import (
	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/supervisor/problems"
)

// addHeld adds the requests that nginx holds or sheds to a service's load. They reach no instance, so an
// overloaded service would otherwise seem to have just the load that it can serve.
func (k *clients) addHeld(f *autoscale.Frame, service string, hosts []string) {
	var o problems.Overload
	for _, host := range hosts {
		if all := k.heard[host]; len(all) > 0 && f.At.Sub(all[len(all)-1].at) <= clientsStale {
			o.Add(all[len(all)-1].Facts.Overloads[service])
		}
	}
	f.Use[autoscale.InFlight] += float64(o.Held)
	f.Queued += float64(o.Held)
	f.Use[autoscale.Requests] = max(0, f.Use[autoscale.Requests]+o.Excess)
	for _, latency := range []autoscale.Metric{autoscale.LatencyP50, autoscale.LatencyP95, autoscale.LatencyP99} {
		f.Use[latency] += o.WaitSeconds
	}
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
