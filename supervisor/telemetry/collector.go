package telemetry

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/supervisor/capacity"
	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/history"
	"github.com/supervisord/supervisord/supervisor/plan"
	"github.com/supervisord/supervisord/supervisor/problems"
	"github.com/supervisord/supervisord/supervisor/state"
)

// Collector is what the leader knows of all hosts and does not replicate: when
// it last heard of each, and what their instances use. It is emptied at the
// beginning of each leadership.
//
// All its times are the cluster's as the leader has it. What a host says of the time is
// corrected by what it is off.
type Collector struct {
	// now is the cluster's time.
	now func() time.Time

	mu      sync.Mutex
	contact map[string]time.Time
	clocks  map[string]plan.Clock
	latest  map[string]autoscale.Sample
	facts   map[string]problems.Facts
	// noEngine are the hosts whose engine cannot be asked, and why.
	noEngine map[string]string
	traffic  traffic
	demand   clients
	// frames are of whole services, made here; parts are what the hosts
	// remember of the time before, by host and service, and past is that merged
	// and continued with the frames made here.
	frames   *history.Store
	parts    map[string]map[string][]autoscale.Frame
	past     map[string][]autoscale.Frame
	framedAt map[string]time.Time
	began    time.Time
	// looked is the latest time that anything was taken in at.
	looked time.Time
	starts *history.Starts
	// learned is by service.
	learned map[string]learned
}

// learned is what the frames have shown of the instances of one definition: how many cores
// each can use, and which share of its memory limit it always takes. 0 is unknown.
type learned struct {
	hash      string
	cores     float64
	footprint autoscale.Footprint
}

// footprints are the services whose memory did not fall when they grew.
func footprints(all map[string]learned) map[string]capacity.Memory {
	found := map[string]capacity.Memory{}
	for name, known := range all {
		if known.footprint.Use > 0 {
			found[name] = capacity.Memory{NotShared: true, Use: known.footprint.Use}
		}
	}
	return found
}

// NewCollector makes an empty one; now is the cluster's time.
func NewCollector(now func() time.Time) *Collector {
	k := &Collector{now: now}
	k.Reset()
	return k
}

// Reset forgets everything.
func (k *Collector) Reset() {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.reset(k.now())
}

// advance returns the cluster's time, and forgets everything if that has gone back. It does
// where a daemon has led before it knew the time: what it took in then lies in the future, and
// would hide all that is measured until then.
func (k *Collector) advance() time.Time {
	now := k.now()
	if k.looked.Sub(now) > sameClock {
		k.reset(now)
	}
	k.looked = now
	return now
}

func (k *Collector) reset(now time.Time) {
	k.contact, k.clocks = map[string]time.Time{}, map[string]plan.Clock{}
	k.latest, k.framedAt = map[string]autoscale.Sample{}, map[string]time.Time{}
	k.facts, k.noEngine = map[string]problems.Facts{}, map[string]string{}
	k.frames, k.parts = history.New(), map[string]map[string][]autoscale.Frame{}
	k.began, k.looked = now, now
	k.starts = history.NewStarts(k.began)
	k.traffic, k.demand, k.learned = traffic{}, clients{}, map[string]learned{}
}

// Report takes in what a host measured.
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
	k.facts[r.Host] = r.Facts
	delete(k.noEngine, r.Host)
	if r.NoEngine != "" {
		k.noEngine[r.Host] = r.NoEngine
	}
	k.traffic.add(now, r.Traffic)
	k.demand.add(now, r)
}

// sameClock is how much the difference between two clocks may vary while neither jumps.
const sameClock = time.Second

func (k *Collector) clock(host string, now time.Time, ahead time.Duration) {
	c, known := k.clocks[host]
	if !known || (c.Ahead-ahead).Abs() > sameClock {
		c = plan.Clock{Ahead: ahead, Since: now}
	}
	k.clocks[host] = c
}

// Recalled takes in what a host remembers of its own instances.
func (k *Collector) Recalled(host string, m exchange.Memory) {
	k.mu.Lock()
	defer k.mu.Unlock()
	skew := m.At.Sub(k.advance())
	for _, frames := range m.Frames {
		for n := range frames {
			frames[n].At = frames[n].At.Add(-skew)
		}
	}
	k.parts[host], k.past = m.Frames, map[string][]autoscale.Frame{}
}

// View is what the hosts have measured, for a round of planning: the frames of
// the services, the traffic of the instances, and when each host was last heard
// of. Late is when a frame will be made without the hosts that have not reported
// since; zero where none is waited for.
func (k *Collector) View(c state.Cluster) (v plan.View, late time.Time) {
	late = k.gather(c)
	v = plan.View{Now: k.now(), Cluster: c, Frames: k.framesOf(c), Contact: k.contacts(c), TimeToServe: k.timesToServe(c)}
	v.UsableCores, v.Memory = k.resources()
	v.Traffic, v.Trials = k.clients(c)
	v.NoEngine, v.Hosts, v.Clocks = k.withoutEngine(), k.hostUse(c), k.clocksOf()
	return v, late
}

// contacts is when each host of the cluster was last heard of; one that was
// not, since it joined or this leadership began, counts from then. A lost one has no
// entry until it reports: an election is no sign of its life.
func (k *Collector) contacts(c state.Cluster) map[string]time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.now()
	// One that left and joins anew begins anew.
	maps.DeleteFunc(k.contact, func(name string, _ time.Time) bool { _, ok := c.Hosts.Get(name); return !ok })
	for h := range c.Hosts.Values() {
		if _, known := k.contact[h.Name]; !known && !h.IsLost() {
			k.contact[h.Name] = now
		}
	}
	return maps.Clone(k.contact)
}

// gather makes a frame of each service whose interval is over and whose hosts
// have all reported since the last one, or are late. It returns when the next
// will be late; zero where none is waited for.
func (k *Collector) gather(c state.Cluster) (late time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.advance()
	var seen map[string]figures
	for name, s := range c.Spec.Services {
		if s.Autoscale == nil {
			continue
		}
		every, last := s.Autoscale.SampleEvery, k.framedAt[name]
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
			seen = k.demand.look(now)
		}
		f := autoscale.Gather(now, *s.Autoscale, members(c, name, ""), k.latest)
		k.demand.complete(&f, seen, c, s, "")
		k.frames.RecordFrame(name, f)
		k.watchStarts(c, name)
		known := k.learned[name]
		if known.hash != s.Hash {
			known = learned{hash: s.Hash}
		}
		known.cores = autoscale.UsableCores(known.cores, *s.Autoscale, k.frames.Frames(name))
		known.footprint = known.footprint.After(*s.Autoscale, f)
		k.learned[name] = known
	}
	maps.DeleteFunc(k.learned, func(name string, _ learned) bool { return c.Spec.Services[name].Autoscale == nil })
	k.starts.Keep(func(id string) bool { _, ok := c.Instances.Get(id); return ok })
	maps.DeleteFunc(k.framedAt, func(name string, _ time.Time) bool { return c.Spec.Services[name].Autoscale == nil })
	maps.DeleteFunc(k.latest, func(id string, _ autoscale.Sample) bool { _, ok := c.Instances.Get(id); return !ok })
	return late
}

// watchStarts measures how long new instances of a service take to serve. One
// that was adopted ran before it was placed, and one that was parked does not start.
func (k *Collector) watchStarts(c state.Cluster, service string) {
	for i := range c.Replicas(service) {
		if sample, ok := k.latest[i.ID]; ok && i.Phase == state.Ready && !i.IsAdopted() && i.UnparkedAt.IsZero() {
			k.starts.Observe(service, i.PlacedAt, i.PhaseAt, sample)
		}
	}
}

// timesToServe are what was measured of the services' starts, by service.
func (k *Collector) timesToServe(c state.Cluster) map[string]time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	times := map[string]time.Duration{}
	for name := range c.Spec.Services {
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

// resources are by service how many cores an instance can use, where that is less than it may,
// and its footprint, where it has one.
func (k *Collector) resources() (map[string]float64, map[string]capacity.Memory) {
	k.mu.Lock()
	defer k.mu.Unlock()
	cores := map[string]float64{}
	for name, known := range k.learned {
		if known.cores > 0 {
			cores[name] = known.cores
		}
	}
	return cores, footprints(k.learned)
}

// slowStart is how long the instances of a service took to become ready, where that alone
// makes it one to start ahead; otherwise 0, as it says nothing of how long they warm up. A new
// leader has watched no start, and a service that stays as it is would never show it one.
func slowStart(c state.Cluster, service string) time.Duration {
	least := time.Duration(0)
	for i := range c.Replicas(service) {
		if i.Phase != state.Ready || i.IsAdopted() || !i.UnparkedAt.IsZero() {
			continue
		}
		if took := i.PhaseAt.Sub(i.PlacedAt); least == 0 || took < least {
			least = took
		}
	}
	if least < autoscale.ForeseenFrom {
		return 0
	}
	return least
}

// reported says whether every host with instances of a service has been heard
// of since a moment.
func (k *Collector) reported(c state.Cluster, service string, since time.Time) bool {
	for i := range c.Replicas(service) {
		if i.Phase == state.Ready && !k.contact[i.Host].After(since) {
			return false
		}
	}
	return true
}

// framesOf returns the frames of services in a state, oldest first: what the
// hosts remember of the time before this leadership, and its own.
func (k *Collector) framesOf(c state.Cluster) func(service string) []autoscale.Frame {
	return func(service string) []autoscale.Frame {
		k.mu.Lock()
		defer k.mu.Unlock()
		own := k.frames.Frames(service)
		policy := c.Spec.Services[service].Autoscale
		if policy == nil || len(k.parts) == 0 || k.now().Sub(k.began) > policy.Span() {
			delete(k.past, service)
			for _, part := range k.parts {
				delete(part, service)
			}
			return own
		}
		all, merged := k.past[service]
		if !merged {
			var parts [][]autoscale.Frame
			for _, host := range slices.Sorted(maps.Keys(k.parts)) {
				parts = append(parts, k.parts[host][service])
			}
			begins := k.began
			if len(own) > 0 {
				begins = own[0].At
			}
			all = autoscale.Merge(policy.SampleEvery, parts...)
			all = slices.Clip(all[:firstFrom(all, begins)])
		}
		if len(all) > 0 {
			own = own[firstFrom(own, all[len(all)-1].At.Add(1)):]
		}
		// Appending changes nothing that earlier callers hold.
		k.past[service] = append(all, own...)
		return slices.Clip(k.past[service])
	}
}

// firstFrom is the index of the first frame that is not before a moment.
func firstFrom(frames []autoscale.Frame, at time.Time) int {
	n, _ := slices.BinarySearchFunc(frames, at, func(f autoscale.Frame, at time.Time) int { return f.At.Compare(at) })
	return n
}

// clients returns what the instances' clients got in the last moments, and how
// the canary has done.
func (k *Collector) clients(c state.Cluster) (map[string]accesslog.Counts, map[string]plan.Trial) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.traffic.look(c, k.now())
}

// withoutEngine are the hosts whose engine cannot be asked, and why.
func (k *Collector) withoutEngine() map[string]string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.noEngine)
}

// clocksOf are those of the hosts.
func (k *Collector) clocksOf() map[string]plan.Clock {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.clocks)
}

// busyFor is how long a host counts as being as busy as it has said.
const busyFor = 10 * time.Second

// hostUse is how busy the hosts are that were heard of lately, by name.
func (k *Collector) hostUse(c state.Cluster) map[string]plan.HostUse {
	k.mu.Lock()
	defer k.mu.Unlock()
	cores := map[string]float64{}
	for id, s := range k.latest {
		if i, ok := c.Instances.Get(id); ok {
			cores[i.Host] += s.CPUCores
		}
	}
	use := map[string]plan.HostUse{}
	for name, f := range k.facts {
		h, ok := c.Hosts.Get(name)
		if ok && h.CPUs > 0 && k.now().Sub(k.contact[name]) <= busyFor {
			use[name] = plan.HostUse{CPU: f.Use.CPU, Waiting: f.Use.Waiting, Disk: f.Use.Disk, Instances: cores[name] / h.CPUs}
		}
	}
	return use
}

// Samples returns the latest sample of each instance of the cluster, with what
// its clients do.
func (k *Collector) Samples() map[string]autoscale.Sample {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := maps.Clone(k.latest)
	for id, f := range k.demand.look(k.now()) {
		if s, ok := all[id]; ok {
			f.into(&s.Use)
			s.Errors = f.errors
			all[id] = s
		}
	}
	return all
}

// Measured is a round with all that the hosts have measured, and nothing of what
// was planned.
func (k *Collector) Measured() exchange.Round {
	r := exchange.Round{Samples: k.Samples()}
	k.mu.Lock()
	defer k.mu.Unlock()
	r.Skew, r.Facts, r.Memory = map[string]time.Duration{}, maps.Clone(k.facts), footprints(k.learned)
	for host, c := range k.clocks {
		r.Skew[host] = c.Ahead
	}
	return r
}
