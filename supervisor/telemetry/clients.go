package telemetry

import (
	"maps"
	"math"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/state"
)

// clientsWindow is the time that requests per second and latencies are taken
// over. A shorter one has too few requests of a small service.
const clientsWindow = 4 * time.Second

// recentWindow is the shortest time that requests per second are taken over, when they
// rise sharply. nginx writes its log ten times a second, so it may see a quarter too many.
const (
	recentWindow = 400 * time.Millisecond
	recentError  = 0.25
)

// clientsStale is how old a host's last report may be.
const clientsStale = 5 * time.Second

// clients is what the hosts' nginx have seen of the instances in the last
// moments. The zero clients has heard of nobody.
type clients struct {
	// heard are by host the reports of the window, after the one before it.
	heard map[string][]heard
	// served is the service of each instance that was ready within the window.
	served map[string]string
}

// heard is a report and when it came.
type heard struct {
	at time.Time
	exchange.Report
}

// add takes in a host's report.
func (k *clients) add(now time.Time, r exchange.Report) {
	if k.heard == nil {
		k.heard = map[string][]heard{}
	}
	r.Samples = nil
	all := k.heard[r.Host]
	if n := len(all); n > 0 && now.Before(all[n-1].at) {
		// The cluster's time was set back.
		all = nil
	}
	all = append(all, heard{now, r})
	for len(all) > 2 && now.Sub(all[1].at) >= clientsWindow {
		all = all[1:]
	}
	k.heard[r.Host] = all
}

// figures are what the clients of an instance, or of several, do.
type figures struct {
	requests, errors, inFlight float64
	// recent are the requests per second of the newest reports, and variance that of this
	// figure for clients that act independently.
	recent, variance float64
	// own is the figure that the application reports about itself; nil while not known.
	own    *float64
	counts accesslog.Counts
}

func (f *figures) add(o figures) {
	f.requests += o.requests
	f.recent += o.recent
	f.variance += o.variance
	f.errors += o.errors
	f.inFlight += o.inFlight
	f.counts.Merge(o.counts)
}

// rate is the mean of the window, unless the newest reports have more than chance explains.
// The mean would show a step in full only seconds later.
func (f *figures) rate() float64 {
	const proof = 3
	if f.recent > (1+recentError)*f.requests+proof*math.Sqrt(f.variance) {
		return f.recent
	}
	return f.requests
}

// into writes the figures where the decider looks for them.
func (f *figures) into(use *autoscale.Use) {
	use[autoscale.Requests], use[autoscale.InFlight] = f.rate(), f.inFlight
	if f.own != nil {
		use[autoscale.Own] = *f.own
	}
	use[autoscale.LatencyP50] = f.counts.Waited(.5).Seconds()
	use[autoscale.LatencyP95] = f.counts.Waited(.95).Seconds()
	use[autoscale.LatencyP99] = f.counts.Waited(.99).Seconds()
}

// look returns the figures of all instances, by id.
func (k *clients) look(now time.Time) map[string]figures {
	by := map[string]figures{}
	for _, all := range k.heard {
		newest := all[len(all)-1]
		span := newest.at.Sub(all[0].at).Seconds()
		if now.Sub(newest.at) > clientsStale || span <= 0 {
			continue
		}
		add := func(id string, more figures) {
			f := by[id]
			f.add(more)
			by[id] = f
		}
		// The first report is of the time before.
		for _, r := range all[1:] {
			for id, counts := range r.Traffic {
				counts.Clients = nil
				add(id, figures{errors: float64(counts.Errors) / span, counts: counts})
			}
		}
		for id, n := range arrivals(all) {
			add(id, figures{requests: n / span})
		}
		last := recent(all)
		// A report that was delayed on its way is followed sooner by the next.
		took := max(newest.at.Sub(last[0].at), newest.At.Sub(last[0].At)).Seconds()
		for id, n := range arrivals(last) {
			add(id, figures{recent: n / took, variance: n / (took * took)})
		}
		for id, n := range newest.InFlight {
			add(id, figures{inFlight: float64(n)})
		}
		for id, x := range newest.Own {
			f := by[id]
			f.own = &x
			by[id] = f
		}
	}
	return by
}

// recent are the fewest of the newest reports that span recentWindow, or all.
func recent(all []heard) []heard {
	first := len(all) - 1
	for first > 0 && all[len(all)-1].at.Sub(all[first].at) < recentWindow {
		first--
	}
	return all[first:]
}

// arrivals counts by instance the requests that arrived between the first and the last of a
// host's reports. The log has those that were answered or abandoned: some of them had arrived
// before, and others still wait.
func arrivals(reports []heard) map[string]float64 {
	arrived := map[string]float64{}
	for _, r := range reports[1:] {
		for id, counts := range r.Traffic {
			arrived[id] += float64(counts.Sent())
		}
	}
	first, last := reports[0], reports[len(reports)-1]
	if last.Traffic == nil || first.InFlight == nil || last.InFlight == nil {
		return arrived
	}
	for id, n := range last.InFlight {
		arrived[id] += float64(n)
	}
	for id, n := range first.InFlight {
		arrived[id] = max(0, arrived[id]-float64(n))
	}
	return arrived
}

// ofService sums up the figures of a service's instances. The requests that went to one
// which has just left still count: their clients have not left.
func (k *clients) ofService(by map[string]figures, c state.Cluster, service string) (sum figures) {
	if k.served == nil {
		k.served = map[string]string{}
	}
	maps.DeleteFunc(k.served, func(id, _ string) bool { _, seen := by[id]; return !seen })
	ready := map[string]bool{}
	for i := range c.Replicas(service) {
		if i.Phase == state.Ready {
			sum.add(by[i.ID])
			k.served[i.ID], ready[i.ID] = service, true
		}
	}
	for id, of := range k.served {
		if f := by[id]; of == service && !ready[id] {
			sum.add(figures{requests: f.requests, recent: f.recent, variance: f.variance})
		}
	}
	return sum
}

// blind says whether one of the hosts does not tell what a policy looks at. An nginx
// that is full cannot: the requests that it refuses are sent to no instance.
func (k *clients) blind(now time.Time, p autoscale.Policy, hosts []string) bool {
	log := false
	for _, m := range autoscale.Metrics() {
		log = log || m.OfClients() && m != autoscale.InFlight && p.Bands[m] != autoscale.Band{}
	}
	for _, host := range hosts {
		all := k.heard[host]
		if len(all) < 2 {
			return true
		}
		newest := all[len(all)-1]
		if now.Sub(newest.at) > clientsStale || newest.InFlight == nil || log && newest.Traffic == nil || newest.Facts.NginxFull() {
			return true
		}
	}
	return false
}

// complete adds to the frame of a service what its clients do and what its
// application tells: all of it, or a host's part where one is named.
func (k *clients) complete(f *autoscale.Frame, by map[string]figures, c state.Cluster, s state.Service, host string) {
	if s.Ingress != nil {
		sum := k.ofService(by, c, s.Name)
		sum.into(&f.Use)
		hosts := []string{host}
		if host == "" {
			hosts = serving(c)
		}
		f.Blind = k.blind(f.At, *s.Autoscale, hosts)
	}
	if s.OwnMetric != nil {
		own, known := ownOf(by, c, s, host)
		f.Use[autoscale.Own] = own
		f.Blind = f.Blind || !known
	}
}

// ownOf is the own metric of a service, and whether all of it is known. A figure that
// all instances share is divided among the hosts by their instances, so that the
// parts add up to it.
func ownOf(by map[string]figures, c state.Cluster, s state.Service, host string) (total float64, known bool) {
	ready, here, told := 0, 0, 0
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

// serving are the hosts whose nginx may send requests.
func serving(c state.Cluster) []string {
	var hosts []string
	for h := range c.Hosts.Values() {
		if h.Lost.IsZero() {
			hosts = append(hosts, h.Name)
		}
	}
	return hosts
}
