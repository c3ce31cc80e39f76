package telemetry

import (
	"maps"
	"sync"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/observe/history"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// Collector holds the leader's unreplicated data about all hosts: when each
// host last reported, and the usage of its instances. It is reset at the start
// of each leadership term.
//
// All its times are in the leader's cluster time. Timestamps from a host are
// corrected for that host's offset.
type Collector struct {
	// now returns the cluster time.
	now func() time.Time

	mu      sync.Mutex
	contact map[string]time.Time
	clocks  map[string]plan.Clock
	latest  map[string]autoscale.Sample
	facts   map[string]problems.Facts
	// noEngine maps each host whose Docker is unreachable to the reason.
	noEngine map[string]string
	// traffic is the evidence for passive health checks and canaries.
	traffic recentTraffic
	// demand holds the request rates for scaling and alerts. Only it retains the services' totals.
	demand clients
	// frames holds the frames of entire services that this leader built. parts
	// holds the earlier frames that the hosts recalled, by host and service.
	// inherited holds the previous leader's frames. past holds those frames,
	// followed by the merged parts and then by this leader's frames.
	inherited map[string][]autoscale.Frame
	frames    *history.Store
	parts     map[string]map[string][]autoscale.Frame
	past      map[string][]autoscale.Frame
	framedAt  map[string]time.Time
	began     time.Time
	// looked is the latest time at which anything was recorded.
	looked time.Time
	starts *history.Starts
	// learned is keyed by service name.
	learned map[string]learned
	// databases bounds scale-outs by connections.
	databases databaseSamples
	// queues is the evidence on which workers sleep and wake.
	queues queues
	// responses is the evidence on which releases are judged.
	responses responses
	routes    routeEvidence
	// quiet is keyed by host name.
	quiet map[string]quietReport
}

// NewCollector returns an empty Collector. now returns the cluster time.
func NewCollector(now func() time.Time) *Collector {
	k := &Collector{now: now}
	k.Reset()
	return k
}

// Reset discards all collected data.
func (k *Collector) Reset() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.reset(k.now())
}

// advance returns the cluster time, and discards all data if the time has gone
// backward. That happens if a daemon became leader before it learned the
// cluster time. The data recorded until then is dated in the future and would
// hide all new measurements until that date.
func (k *Collector) advance() time.Time {
	now := k.now()
	if k.looked.Sub(now) > sameClock {
		k.reset(now)
	}
	k.looked = now
	return now
}

func (k *Collector) reset(now time.Time) {
	k.contact = map[string]time.Time{}
	k.clocks = map[string]plan.Clock{}
	k.latest = map[string]autoscale.Sample{}
	k.framedAt = map[string]time.Time{}
	k.facts = map[string]problems.Facts{}
	k.noEngine = map[string]string{}
	k.frames = history.New()
	k.parts = map[string]map[string][]autoscale.Frame{}
	k.inherited = nil
	k.past = map[string][]autoscale.Frame{}
	k.databases = databaseSamples{}
	k.queues = queues{}
	k.quiet = map[string]quietReport{}
	k.began = now
	k.looked = now
	k.routes = routeEvidence{}
	k.starts = history.NewStarts(k.began)
	k.responses = responses{}
	k.traffic = recentTraffic{}
	k.demand = clients{}
	k.learned = map[string]learned{}
}

// Report records a host's measurements.
func (k *Collector) Report(r exchange.Report) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.advance()
	off := r.At.Sub(now)
	k.contact[r.Host] = now
	k.clock(r.Host, now, off+r.ClockAhead)
	for _, s := range r.Samples {
		s.At = s.At.Add(-off)
		k.latest[s.Instance] = s
	}
	for n, c := range r.Facts.Checks {
		if !c.Since.IsZero() {
			r.Facts.Checks[n].Since = c.Since.Add(-off)
		}
	}
	// Only the planner needs the quiet sites, whereas the other facts go to every host.
	k.quiet[r.Host] = quietReport{now, r.Facts.Quiet}
	r.Facts.Quiet = nil
	k.facts[r.Host] = r.Facts
	delete(k.noEngine, r.Host)
	if r.NoEngine != "" {
		k.noEngine[r.Host] = r.NoEngine
	}
	k.responses.add(r.Traffic)
	k.routes.ledger.Add(now, r.Routes)
	k.traffic.add(now, r.Traffic)
	k.demand.add(now, r)
	k.databases.record(now, r.Databases)
}

// sameClock is the largest change in the offset between two clocks that does
// not count as a jump.
const sameClock = time.Second

func (k *Collector) clock(host string, now time.Time, ahead time.Duration) {
	c, known := k.clocks[host]
	if !known || (c.Ahead-ahead).Abs() > sameClock {
		c = plan.Clock{Ahead: ahead, Since: now}
	}
	k.clocks[host] = c
}

// Recalled records the history that a host has of its own instances.
func (k *Collector) Recalled(host string, m exchange.Memory) {
	k.mu.Lock()
	defer k.mu.Unlock()
	skew := m.At.Sub(k.advance())
	for _, frames := range m.Frames {
		for n := range frames {
			frames[n].At = frames[n].At.Add(-skew)
		}
	}
	k.databases.record(k.now(), m.Databases)
	k.parts[host] = m.Frames
	k.past = map[string][]autoscale.Frame{}
}

// View returns the hosts' measurements for a planning round: the services'
// frames, the instances' traffic, and the last contact with each host. late is
// the time at which a frame will be built without the hosts that have not
// reported yet, or zero if no report is pending.
func (k *Collector) View(c state.Cluster) (v plan.View, late time.Time) {
	late = k.gather(c)
	v = plan.View{Now: k.now(), Cluster: c, Frames: k.framesOf(c), Contact: k.contacts(c), TimeToServe: k.timesToServe(c)}
	k.addLearned(&v)
	v.Connections, v.Queues = k.connectionUsage(c), k.watchQueues(c)
	v.Traffic, v.Trials = k.clients(c)
	v.Excess = k.excess()
	v.Avoided = k.avoided(c)
	v.NoEngine, v.Hosts, v.Clocks = k.withoutEngine(), k.hostUse(c), k.clocksOf()
	v.BrokenLinks, v.QuietSince, v.SpareDisk = k.brokenLinks(), k.quietSince(c), k.spareDisk()
	v.Work, v.WorkDue = k.work(c)
	impaired := impairedHosts(v)
	v.Responses = k.responsesOf(c, impaired)
	v.FailingRoutes = k.failingRoutes(c, impaired)
	return v, late
}

// contacts returns the time of the last contact with each host in the cluster.
// A host that has not reported since it joined or since this leadership term
// started counts from that time. A lost host has no entry until it reports,
// because an election does not show that it is alive.
func (k *Collector) contacts(c state.Cluster) map[string]time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.now()
	// A host that leaves and rejoins starts over.
	maps.DeleteFunc(k.contact, func(name string, _ time.Time) bool { _, ok := c.Hosts.Get(name); return !ok })
	for h := range c.Hosts.Values() {
		if _, known := k.contact[h.Name]; !known && !h.IsLost() {
			k.contact[h.Name] = now
		}
	}
	return maps.Clone(k.contact)
}

// gather builds a frame for each service whose interval has elapsed and whose
// hosts have all reported since the last frame or are overdue. It returns the
// time at which the next report becomes overdue, or zero if no report is
// pending.
func (k *Collector) gather(c state.Cluster) (late time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.advance()
	var seen map[string]requestStats
	for name, s := range awake(c) {
		if s.Autoscale == nil {
			continue
		}
		every := s.Autoscale.SampleEvery
		last := k.framedAt[name]
		if !due(now, last, every) {
			continue
		}
		if patience := last.Add(every + every/4); now.Before(patience) && !k.reported(c, name, last) {
			if late.IsZero() || patience.Before(late) {
				late = patience
			}
			continue
		}
		k.framedAt[name] = now
		k.frames.Keep(name, s.Autoscale.Span())
		if seen == nil {
			seen, _ = k.demand.look(now)
		}
		f := autoscale.Gather(now, *s.Autoscale, members(c, name, ""), k.latest)
		k.demand.complete(&f, seen, c, s, "")
		k.watchStarts(c, name)
		k.record(c, s, f)
	}
	maps.DeleteFunc(k.learned, func(name string, _ learned) bool { return policyOf(c, name) == nil })
	k.starts.Keep(func(id string) bool { _, ok := c.Instances.Get(id); return ok })
	for name := range k.framedAt {
		if policyOf(c, name) == nil {
			delete(k.framedAt, name)
			k.frames.ForgetService(name)
			k.starts.ForgetService(name)
		}
	}
	maps.DeleteFunc(k.latest, func(id string, _ autoscale.Sample) bool { _, ok := c.Instances.Get(id); return !ok })
	return late
}

// watchStarts measures how long a service's new instances take to serve. It
// skips adopted instances, which ran before they were placed, and unparked
// instances, which resume rather than start.
func (k *Collector) watchStarts(c state.Cluster, service string) {
	for i := range c.Replicas(service) {
		if sample, ok := k.latest[i.ID]; ok && i.Phase == state.Ready && !i.IsAdopted() && i.UnparkedAt.IsZero() {
			k.starts.Observe(service, i.PlacedAt, i.PhaseAt, sample)
		}
	}
}

// timesToServe returns the measured startup time of each service, keyed by
// service name.
func (k *Collector) timesToServe(c state.Cluster) map[string]time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	times := map[string]time.Duration{}
	for name := range awake(c) {
		took := k.starts.TimeToServe(name)
		if took == 0 {
			took = slowStart(c, name)
		}
		if took > 0 {
			times[name] = took
		}
	}
	return times
}

// slowStart returns the time that a service's instances took to become ready,
// if that alone is long enough to call for more headroom.
// Otherwise it returns 0, because the time does not include warm-up. A new
// leader needs this fallback: it has observed no start, and never will if the
// service does not change.
func slowStart(c state.Cluster, service string) time.Duration {
	// A shorter time would speed up scaling in, which needs a real measurement.
	const slowFrom = 30 * time.Second
	least := time.Duration(0)
	for i := range c.Replicas(service) {
		if i.Phase != state.Ready || i.IsAdopted() || !i.UnparkedAt.IsZero() {
			continue
		}
		if took := i.PhaseAt.Sub(i.PlacedAt); least == 0 || took < least {
			least = took
		}
	}
	if least < slowFrom {
		return 0
	}
	return least
}

// reported reports whether every host with ready instances of a service has
// been in contact after since.
func (k *Collector) reported(c state.Cluster, service string, since time.Time) bool {
	for i := range c.Replicas(service) {
		if i.Phase == state.Ready && !k.contact[i.Host].After(since) {
			return false
		}
	}
	return true
}

// clients returns the recent traffic of each instance and the canary's trial
// results.
func (k *Collector) clients(c state.Cluster) (map[string]accesslog.Counts, map[string]plan.Trial) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.traffic.look(c, k.now())
}

// withoutEngine returns the hosts whose Docker is unreachable, with the reason
// for each.
func (k *Collector) withoutEngine() map[string]string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.noEngine)
}

func (k *Collector) brokenLinks() map[string]map[string]string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return problems.BrokenLinks(k.facts)
}

func (k *Collector) spareDisk() map[string]int64 {
	k.mu.Lock()
	defer k.mu.Unlock()
	return problems.SpareDisk(k.facts)
}

// clocksOf returns the clock offset of each host.
func (k *Collector) clocksOf() map[string]plan.Clock {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.clocks)
}

// hostUseMaxAge is how long a host's reported utilization stays valid.
const hostUseMaxAge = 10 * time.Second

// hostUse returns the utilization of the hosts that reported recently, keyed by
// host name.
func (k *Collector) hostUse(c state.Cluster) map[string]plan.HostUse {
	k.mu.Lock()
	defer k.mu.Unlock()
	cores, starved := map[string]float64{}, map[string][]string{}
	for id, s := range k.latest {
		// A finished job keeps its instance, and therefore its last sample.
		i, ok := c.Instances.Get(id)
		if !ok || k.now().Sub(s.At) > hostUseMaxAge {
			continue
		}
		cores[i.Host] += s.CPUCores
		if plan.IsStarved(s) {
			starved[i.Host] = append(starved[i.Host], i.Service)
		}
	}
	use := map[string]plan.HostUse{}
	for name, f := range k.facts {
		h, ok := c.Hosts.Get(name)
		if ok && h.CPUs > 0 && k.now().Sub(k.contact[name]) <= hostUseMaxAge {
			use[name] = plan.HostUse{
				CPU: f.Use.CPU, Waiting: f.Use.Waiting, Disk: f.Use.Disk, Memory: f.Use.Memory, Instances: cores[name] / h.CPUs, Starved: starved[name],
			}
		}
	}
	return use
}

// Samples returns the latest sample of each instance in the cluster, including
// its request metrics. Further entries hold the services' traffic; see traffic.RatesOf.
func (k *Collector) Samples() map[string]autoscale.Sample {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := maps.Clone(k.latest)
	instances, services := k.demand.look(k.now())
	for id, f := range instances {
		if s, ok := all[id]; ok {
			f.into(&s.Use)
			s.Errors = f.errors
			all[id] = s
		}
	}
	for name, f := range services {
		s := autoscale.Sample{At: k.now(), Errors: traffic.FailureRate(f.requests, f.errors, f.counts)}
		f.into(&s.Use)
		// The rate must cover the same window as the errors.
		s.Use[autoscale.Requests] = f.requests
		traffic.EncodeSample(all, name, s)
	}
	return all
}

// Measured returns a round that contains the hosts' measurements but no
// planning results.
func (k *Collector) Measured() exchange.Round {
	r := exchange.Round{Samples: k.Samples()}
	k.mu.Lock()
	defer k.mu.Unlock()
	r.Skew = map[string]time.Duration{}
	r.Facts = maps.Clone(k.facts)
	r.Memory = footprints(k.learned)
	r.FailingRoutes = k.routes.failing
	for host, c := range k.clocks {
		r.Skew[host] = c.Ahead
	}
	if k.demand.warmingUp(k.now()) {
		for host, f := range r.Facts {
			f.TrafficUnknown = true
			r.Facts[host] = f
		}
	}
	return r
}
