package telemetry

import (
	"maps"
	"math"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// clientsWindow is the window over which request rates and latencies are
// computed. A shorter window would contain too few requests for a small
// service.
const clientsWindow = 4 * time.Second

// recentWindow is the shortest window for the request rate, used if the rate
// rises sharply. nginx flushes its log ten times per second, so this window may
// overcount by 25%.
const (
	recentWindow = 400 * time.Millisecond
	recentError  = 0.25
)

// clientsStale is the maximum age of a host's latest report.
const clientsStale = 5 * time.Second

// clients holds the recent traffic of each instance and service, as seen by nginx on all
// hosts. The zero value has no reports.
type clients struct {
	// heard maps host name to the reports in the window, preceded by the last
	// report before the window.
	heard map[string][]heard
	// began is when the first report arrived.
	began time.Time
	// instances and services hold the response times of all hosts' reports, by
	// instance ID and by service name.
	instances, services window
	expired             time.Time
	// members maps service name to the IDs of its instances that were ready
	// within the window.
	members map[string]map[string]bool
}

// heard is a report and its arrival time. The maps Traffic and InFlight are
// emptied, and show only whether the host knew these values. traffic and
// inFlight hold their entries, because all of them are read several times.
type heard struct {
	at time.Time
	exchange.Report
	traffic, inFlight []row
}

// row is one instance's or service's entry in a report.
type row struct {
	of               *series
	requests, errors float32
	// served counts the responses without an error.
	served float32
}

// add records a host's report.
func (k *clients) add(now time.Time, r exchange.Report) {
	if k.heard == nil {
		k.heard = map[string][]heard{}
	}
	if now.Sub(k.expired) >= time.Second {
		k.expire(now)
	}
	all := k.heard[r.Host]
	if n := len(all); n > 0 && now.Before(all[n-1].at) {
		// The cluster time was set back.
		*k, all = clients{heard: map[string][]heard{}}, nil
	}
	if k.began.IsZero() {
		k.began = now
	}
	h := heard{at: now, Report: r, traffic: make([]row, 0, len(r.Traffic))}
	record := func(s *series, counts accesslog.Counts) {
		h.traffic = append(h.traffic, row{s, float32(counts.Sent()), float32(counts.Errors), float32(counts.Requests - counts.Errors)})
		// A host's first report covers an unknown time.
		if len(all) > 0 {
			counts.Clients = nil
			s.add(now, counts)
		}
	}
	for id, counts := range traffic.Instances(r.Traffic) {
		record(k.instances.of(id, now), counts)
	}
	for name, counts := range traffic.DecodeTotals(r.Traffic) {
		record(k.services.of(name, now), counts)
	}
	for id, n := range r.InFlight {
		h.inFlight = append(h.inFlight, row{of: k.instances.of(id, now), requests: float32(n)})
	}
	h.Samples = nil
	if r.Traffic != nil {
		h.Traffic = map[string]accesslog.Counts{}
	}
	if r.InFlight != nil {
		h.InFlight = map[string]int{}
	}
	all = append(all, h)
	for len(all) > 2 && now.Sub(all[1].at) >= clientsWindow {
		all = all[1:]
	}
	k.heard[r.Host] = all
}

// expire drops old response times, and the reports of hosts that have been
// silent for long, whose rows must not outlive their series.
func (k *clients) expire(now time.Time) {
	k.expired = now
	k.instances.expire(now.Add(-clientsWindow))
	k.services.expire(now.Add(-clientsWindow))
	maps.DeleteFunc(k.heard, func(_ string, all []heard) bool { return now.Sub(all[len(all)-1].at) > seriesLife/2 })
}

// warmingUp reports whether the reports cover less than one window, as on a new leader. A rate
// needs two reports of each host, so the rates may still be too low.
func (k *clients) warmingUp(now time.Time) bool { return now.Sub(k.began) < clientsWindow }

// requestStats holds the request metrics of one or more instances.
type requestStats struct {
	requests, errors, served, inFlight float64
	// recent is the request rate in the newest reports, per second. variance is
	// the variance of that rate, assuming independent clients.
	recent, variance float64
	// own is the application's custom metric, or nil if unknown.
	own    *float64
	counts accesslog.Counts
}

func (f *requestStats) add(o requestStats) {
	f.requests += o.requests
	f.recent += o.recent
	f.variance += o.variance
	f.errors += o.errors
	f.served += o.served
	f.inFlight += o.inFlight
	f.counts.Absorb(o.counts)
}

// rate returns the mean request rate over the window, or the recent rate if
// that is higher than chance can explain. The mean would take seconds to
// reflect a step in full.
func (f *requestStats) rate() float64 {
	const proof = 3
	// This is the variance that the recent rate would have without a step.
	variance := f.variance * f.requests / max(f.recent, f.requests, 1)
	if f.recent > (1+recentError)*f.requests+proof*math.Sqrt(variance) {
		return f.recent
	}
	return f.requests
}

// into copies the metrics to use, where the autoscaler reads them.
func (f *requestStats) into(use *autoscale.Use) {
	use[autoscale.Requests], use[autoscale.InFlight] = f.rate(), f.inFlight
	if f.own != nil {
		use[autoscale.Own] = *f.own
	}
	use[autoscale.LatencyP50] = f.counts.Waited(.5).Seconds()
	use[autoscale.LatencyP95] = f.counts.Waited(.95).Seconds()
	use[autoscale.LatencyP99] = f.counts.Waited(.99).Seconds()
}

// look returns the metrics of all instances by ID, and the services' totals by name.
func (k *clients) look(now time.Time) (instances, services map[string]requestStats) {
	k.expire(now)
	t := newTally(k.instances, k.services)
	own := map[string]float64{}
	for _, all := range k.heard {
		newest := &all[len(all)-1]
		if now.Sub(newest.at) <= clientsStale && newest.at.After(all[0].at) {
			t.add(all)
			maps.Copy(own, newest.Own)
		}
	}
	by := t.results(k.instances)
	for id, x := range own {
		f := by[id]
		f.own = &x
		by[id] = f
	}
	for service, ids := range k.members {
		maps.DeleteFunc(ids, func(id string, _ bool) bool { _, seen := by[id]; return !seen })
		if len(ids) == 0 {
			delete(k.members, service)
		}
	}
	return by, t.results(k.services)
}

// recent returns the shortest suffix of all that spans recentWindow, or all if
// there is none.
func recent(all []heard) []heard {
	first := len(all) - 1
	for first > 0 && all[len(all)-1].at.Sub(all[first].at) < recentWindow {
		first--
	}
	return all[first:]
}

// ofService sums the metrics of a service's instances. Requests to an instance
// that was just removed still count, because their clients are still there.
func (k *clients) ofService(by map[string]requestStats, c state.Cluster, service string) (sum requestStats) {
	if k.members == nil {
		k.members = map[string]map[string]bool{}
	}
	members := map[string]bool{}
	for i := range c.Replicas(service) {
		if i.Phase == state.Ready {
			sum.add(by[i.ID])
			members[i.ID] = true
		}
	}
	for id := range k.members[service] {
		if f := by[id]; !members[id] {
			sum.add(requestStats{requests: f.requests, served: f.served, recent: f.recent, variance: f.variance})
			members[id] = true
		}
	}
	k.members[service] = members
	return sum
}

// servedEach returns autoscale.Frame.ServedEach.
func servedEach(by map[string]requestStats, c state.Cluster, service string, now time.Time) float64 {
	var sum, weights float64
	for i := range c.Replicas(service) {
		// Requests pile up on an instance that nginx avoids, but not because it is full.
		if i.Phase == state.Ready && i.Avoided == "" && now.Sub(i.PhaseAt) >= clientsWindow {
			f := by[i.ID]
			sum, weights = sum+f.served*(f.inFlight+1), weights+f.inFlight+1
		}
	}
	return sum / max(1, weights)
}

// metricsMissing reports whether any of the hosts fails to report a metric that the
// policy uses. A host whose nginx is at capacity cannot report them, because
// the requests that it rejects reach no instance.
func (k *clients) metricsMissing(now time.Time, p autoscale.Policy, hosts []string) bool {
	log := false
	for _, m := range autoscale.Metrics() {
		log = log || (m.OfClients() && m != autoscale.InFlight && p.Bands[m] != autoscale.Band{})
	}
	for _, host := range hosts {
		all := k.heard[host]
		if len(all) < 2 {
			return true
		}
		newest := &all[len(all)-1]
		incomplete := newest.InFlight == nil || (log && newest.Traffic == nil)
		if now.Sub(newest.at) > clientsStale || incomplete || newest.Facts.NginxFull() {
			return true
		}
	}
	return false
}

// complete adds a service's request metrics and custom metric to its frame. If
// host is not empty, only that host's part is added.
func (k *clients) complete(f *autoscale.Frame, by map[string]requestStats, c state.Cluster, s state.Service, host string) {
	if s.Ingress != nil {
		sum := k.ofService(by, c, s.Name)
		sum.into(&f.Use)
		f.Served, f.ServedEach = sum.served, servedEach(by, c, s.Name, f.At)
		hosts := []string{host}
		if host == "" {
			hosts = serving(c)
		}
		k.addHeld(f, sum, s.Name, hosts)
		f.Blind = k.metricsMissing(f.At, *s.Autoscale, hosts)
	}
	if s.ScalesOnConnections() {
		k.completeConnections(f, by, c, s, host)
	}
	if s.OwnMetric != nil {
		own, known := customMetric(by, c, s, host)
		if s.MetricIn() != "" {
			own, known = k.queuePart(f.At, c, s, host)
		}
		f.Use[autoscale.Own] = own
		f.Blind = f.Blind || !known
	}
}

// customMetric returns a service's custom metric and reports whether it is fully
// known. A value that all instances share is split among the hosts by instance
// count, so that the parts add up to the value.
func customMetric(by map[string]requestStats, c state.Cluster, s state.Service, host string) (total float64, known bool) {
	ready := 0
	here := 0
	told := 0
	var most float64
	for i := range c.Replicas(s.Name) {
		if i.Phase != state.Ready {
			continue
		}
		ready++
		if host != "" && i.Host != host {
			continue
		}
		here++
		if f := by[i.ID]; f.own != nil {
			told++
			total, most = total+*f.own, max(most, *f.own)
		}
	}
	if !s.OwnMetric.Shared {
		return total, told == here
	}
	return most * float64(here) / float64(max(1, ready)), told > 0 || here == 0
}

// serving returns the hosts whose nginx may be sending requests.
func serving(c state.Cluster) []string {
	var hosts []string
	for h := range c.Hosts.Values() {
		if h.Lost.IsZero() {
			hosts = append(hosts, h.Name)
		}
	}
	return hosts
}
