package telemetry

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/observe/history"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// Cluster provides this host's copy of the replicated state.
type Cluster interface {
	follow.Timed
	ClockAhead() time.Duration
}

// Options configures an Observer.
type Options struct {
	Host    string
	Cluster Cluster
	// Measure samples this host's containers once. Containers that could not be
	// measured are omitted from the samples and named in the error.
	Measure func(ctx context.Context, now time.Time) ([]autoscale.Sample, error)
	// Access returns what nginx has logged since the last call, keyed by
	// address, with the services' totals (see traffic.EncodeTotals). It is nil if
	// there is no access log.
	Access func() (map[string]accesslog.Counts, error)
	// InFlight counts the requests for which this host's nginx awaits a
	// response, keyed by address. It includes IPv6 addresses only if ipv6 is
	// set. It may be nil.
	InFlight func(ipv6 bool) (map[string]int, error)
	// Connections counts the open connections to this host's instances of the services
	// that scale on them, keyed by instance ID. It may be nil.
	Connections func() (map[string]int, error)
	// Databases returns the databases that this host has just checked. It may
	// be nil.
	Databases func() []exchange.Database
	// Own returns the custom metrics of this host's instances, keyed by
	// instance ID. It may be nil.
	Own func() map[string]float64
	// Routes returns samples of the responses that Access has read since the last call. It may be nil.
	Routes func() traffic.RouteReport
	// Facts returns this host's health. It may be nil.
	Facts func() problems.Facts
	// Quiet returns problems.Facts.Quiet. It may be nil.
	Quiet func(ctx context.Context) map[string]time.Duration
	// Avoided returns problems.Facts.Avoided, given a report's traffic and requests in flight. It may be nil.
	Avoided func(context.Context, state.Cluster, map[string]accesslog.Counts, map[string]int) map[string]state.Avoidance
	// Overloads returns problems.Facts.Overloads. It is called after Avoided, and may be nil.
	Overloads func() map[string]problems.Overload
	// NoEngine returns the reason why Docker is unreachable on this host, or ""
	// if it is reachable. It may be nil.
	NoEngine func() string
	// Suspect triggers an immediate health check of an instance on this host.
	Suspect func(instance string)
	// Send passes a report to the leader without blocking.
	Send func(exchange.Report)
	Log  *slog.Logger
}

// Observer samples this host's containers, records the samples, and reports
// them to the leader.
type Observer struct {
	Options
	// history stores the usage of this host's instances and frames built from
	// those instances only. Each frame is this host's part of the service's
	// frame.
	history *history.Store
	totals  totals

	mu       sync.Mutex
	latest   map[string]autoscale.Sample
	framedAt map[string]time.Time
	last     time.Time
	clients  clients
	// databases retains the samples that a new leader needs before the next ones are due.
	databases databaseSamples
	// waiting maps instance ID to its requests in flight at time counted.
	waiting map[string]int
	counted time.Time
	// failing, blind and deaf prevent the same problem from being logged every
	// second.
	failing, blind, deaf bool
}

// NewObserver returns an Observer. Call Run to start it.
func NewObserver(o Options) *Observer {
	return &Observer{Options: o, history: history.New(), framedAt: map[string]time.Time{}, databases: databaseSamples{}}
}

// Run samples until ctx is canceled, at the shortest interval that any service
// requires. Samples are aligned to the cluster time, so that all hosts measure
// simultaneously.
func (o *Observer) Run(ctx context.Context) error {
	c, _ := o.Cluster.Current()
	every := sampleEvery(c)
	t := time.NewTimer(untilNext(o.Cluster.Now(), every))
	defer t.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-t.C:
			c, _ := o.Cluster.Current()
			o.observe(ctx, o.Cluster.Now(), c)
			t.Reset(untilNext(o.Cluster.Now(), sampleEvery(c)))
		}
	}
}

// defaultInterval is the sampling interval if no service requires a shorter
// one.
const defaultInterval = time.Second

// untilNext returns the time until the next multiple of an interval.
func untilNext(now time.Time, every time.Duration) time.Duration {
	return now.Truncate(every).Add(every).Sub(now)
}

func sampleEvery(c state.Cluster) time.Duration {
	every := defaultInterval
	for _, s := range awake(c) {
		if s.Autoscale != nil && s.Autoscale.SampleEvery > 0 {
			every = min(every, s.Autoscale.SampleEvery)
		}
	}
	return every
}

// observe runs one round: it measures, records, and reports.
func (o *Observer) observe(ctx context.Context, now time.Time, c state.Cluster) {
	samples, err := o.Measure(ctx, now)
	if err != nil && ctx.Err() == nil && !o.failing {
		o.Log.WarnContext(ctx, "some containers cannot be sampled", "err", err)
	}
	o.failing = err != nil
	latest := make(map[string]autoscale.Sample, len(samples))
	for _, s := range samples {
		latest[s.Instance] = s
	}
	o.history.Record(now, samples)
	r := exchange.Report{Host: o.Host, At: o.Cluster.Now(), ClockAhead: o.Cluster.ClockAhead(), Samples: samples, Traffic: o.traffic(ctx, c)}
	r.InFlight = o.inFlight(ctx, now, c, r)
	if r.Traffic == nil && !o.blind && r.InFlight != nil && len(r.InFlight) == 0 {
		// There is no log because nginx is not running.
		r.Traffic = map[string]accesslog.Counts{}
	}
	o.totals.add(c, r.Traffic)
	r.Routes = o.routeSamples()
	if o.Databases != nil {
		r.Databases = o.Databases()
	}
	if o.Facts != nil {
		r.Facts = o.Facts()
	}
	r.Facts.TrafficUnknown = r.Traffic == nil
	if o.Quiet != nil {
		r.Facts.Quiet = o.Quiet(ctx)
	}
	if o.Avoided != nil {
		r.Facts.Avoided = o.Avoided(ctx, c, r.Traffic, r.InFlight)
	}
	if o.Overloads != nil {
		r.Facts.Overloads = o.Overloads()
	}
	if o.NoEngine != nil {
		r.NoEngine = o.NoEngine()
	}
	if o.Own != nil {
		r.Own = o.Own()
	}
	o.clients.add(now, r)
	o.frame(now, c, latest)
	o.mu.Lock()
	o.latest = latest
	o.last = time.Now()
	o.databases.record(now, r.Databases)
	o.mu.Unlock()
	o.Send(r)
}

// inFlightMaxAge is the maximum age of the in-flight request count if it is only
// displayed, and idleInFlightMaxAge is the maximum age while there are no requests.
// Counting takes longer than all other measurements.
const inFlightMaxAge, idleInFlightMaxAge = 2500 * time.Millisecond, 5500 * time.Millisecond

// inFlight returns the number of requests that this host has sent to each
// instance and that await a response, keyed by instance ID. It returns nil if
// the numbers are unknown.
func (o *Observer) inFlight(ctx context.Context, now time.Time, c state.Cluster, r exchange.Report) map[string]int {
	if o.InFlight == nil {
		return nil
	}
	lasts := inFlightMaxAge
	if len(o.waiting) == 0 && r.Traffic != nil && len(r.Traffic) == 0 {
		lasts = idleInFlightMaxAge
	}
	// The arrival rate includes the growth of a queue, so an old count would make it jump.
	for id := range o.waiting {
		if i, _ := c.Instances.Get(id); policyOf(c, i.Service) != nil {
			lasts = 0
		}
	}
	for id := range traffic.Instances(r.Traffic) {
		if i, _ := c.Instances.Get(id); policyOf(c, i.Service) != nil {
			lasts = 0
		}
	}
	if o.waiting != nil && now.Sub(o.counted).Abs() < lasts && !scaledByInFlight(c) && !nearCPULimit(c, r.Samples) {
		return o.waiting
	}
	o.waiting = o.countInFlight(ctx, c)
	o.counted = now
	return o.waiting
}

// scaledByInFlight reports whether any service scales on requests in flight or
// on the request rate, which includes them.
func scaledByInFlight(c state.Cluster) bool {
	for _, s := range awake(c) {
		if p := s.Autoscale; p != nil && (p.Bands[autoscale.InFlight].Above > 0 || p.Bands[autoscale.Requests].Above > 0) {
			return true
		}
	}
	return false
}

// nearCPULimit reports whether an instance of an autoscaled service is using most of
// its CPU limit or of one core. The backlog of requests then shows how far the
// service must scale out.
func nearCPULimit(c state.Cluster, samples []autoscale.Sample) bool {
	const most = 0.7
	return slices.ContainsFunc(samples, func(s autoscale.Sample) bool {
		if max(s.Use[autoscale.CPU], s.CPUCores) < most {
			return false
		}
		i, _ := c.Instances.Get(s.Instance)
		return policyOf(c, i.Service) != nil
	})
}

func (o *Observer) countInFlight(ctx context.Context, c state.Cluster) map[string]int {
	ipv6 := false
	for i := range c.Instances.Values() {
		ipv6 = ipv6 || strings.HasPrefix(i.Address, "[")
	}
	waiting := map[string]int{}
	at, err := o.InFlight(ipv6)
	if err == nil {
		err = o.addConnections(waiting)
	}
	if err != nil && !o.deaf {
		o.Log.WarnContext(ctx, "cannot count in-flight requests; in_flight thresholds will not scale in", "err", err)
	}
	if o.deaf = err != nil; o.deaf {
		return nil
	}
	for i := range c.Instances.Values() {
		if n := at[i.Address]; n > 0 && i.Address != "" {
			waiting[i.ID] = n
		}
	}
	return waiting
}

// traffic returns the requests that nginx has logged since the last call, keyed
// by instance ID, with the services' totals. It returns nil if the traffic is unknown.
func (o *Observer) traffic(ctx context.Context, c state.Cluster) map[string]accesslog.Counts {
	if o.Access == nil {
		return nil
	}
	at, err := o.Access()
	if err != nil && !o.blind {
		o.Log.WarnContext(ctx, "cannot read nginx's access log; errors and response times of the instances are unknown", "err", err)
	}
	o.blind = err != nil
	if at == nil || (err != nil && len(at) == 0) {
		return nil
	}
	seen := map[string]accesslog.Counts{}
	for i := range c.Instances.Values() {
		counts, ok := at[i.Address]
		if !ok || i.Address == "" {
			continue
		}
		if counts.Errors > 0 && i.Host == o.Host {
			o.Suspect(i.ID)
		}
		seen[i.ID] = trimmed(counts)
	}
	services := traffic.DecodeTotals(at)
	for name, counts := range services {
		services[name] = trimmed(counts)
	}
	traffic.EncodeTotals(seen, services)
	return seen
}

// trimmed returns counts without the empty buckets at the end.
func trimmed(counts accesslog.Counts) accesslog.Counts {
	for n := len(counts.Buckets); n > 0 && counts.Buckets[n-1] == 0; n-- {
		counts.Buckets = counts.Buckets[:n-1]
	}
	return counts
}

// frame records this host's partial frame for each autoscaled service whose
// interval has elapsed.
func (o *Observer) frame(now time.Time, c state.Cluster, latest map[string]autoscale.Sample) {
	var seen map[string]requestStats
	for name, s := range awake(c) {
		if s.Autoscale == nil {
			continue
		}
		if !due(now, o.framedAt[name], s.Autoscale.SampleEvery) {
			continue
		}
		o.framedAt[name] = now
		o.history.Keep(name, s.Autoscale.Span())
		if seen == nil {
			seen, _ = o.clients.look(now)
		}
		f := autoscale.Gather(now, *s.Autoscale, members(c, name, o.Host), latest)
		o.clients.complete(&f, seen, c, s, o.Host)
		o.history.RecordFrame(name, f)
	}
	for name := range o.framedAt {
		if policyOf(c, name) == nil {
			delete(o.framedAt, name)
			o.history.ForgetService(name)
		}
	}
}

// due reports whether an interval has elapsed. Timers are inexact, so slightly
// early counts as due, as does a time that was set back.
func due(now, last time.Time, every time.Duration) bool { return now.Sub(last).Abs() >= every-every/8 }

// members returns a service's ready instances on a host, or on all hosts if
// host is "".
func members(c state.Cluster, service, host string) []autoscale.Member {
	var m []autoscale.Member
	for i := range c.Replicas(service) {
		if i.Phase == state.Ready && (host == "" || i.Host == host) {
			m = append(m, autoscale.Member{ID: i.ID, ReadySince: readySince(i, policyOf(c, service))})
		}
	}
	return m
}

// readySince returns the time at which an instance started serving. An unparked
// instance is already warm, so its usage counts from the first sample that does
// not overlap its pause.
func readySince(i state.Instance, p *autoscale.Policy) time.Time {
	if !i.Warm() || p == nil {
		return i.PhaseAt
	}
	full := p.WithDefaults()
	return i.PhaseAt.Add(min(0, full.SampleEvery-full.WarmUp))
}

// Samples returns the latest sample of each instance on this host.
func (o *Observer) Samples() map[string]autoscale.Sample {
	o.mu.Lock()
	defer o.mu.Unlock()
	return maps.Clone(o.latest)
}

// LastRound returns the time of the last round, or the zero time before the
// first round.
func (o *Observer) LastRound() time.Time {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.last
}

// Recall returns the frames of this host's instances within the last span, for
// a new leader. It omits services that had neither instances nor requests here.
func (o *Observer) Recall(_ context.Context, span time.Duration) (exchange.Memory, error) {
	c, _ := o.Cluster.Current()
	now := o.Cluster.Now()
	m := exchange.Memory{At: now, Frames: map[string][]autoscale.Frame{}}
	for name, s := range awake(c) {
		if s.Autoscale == nil {
			continue
		}
		frames := o.history.Frames(name)
		frames = frames[firstFrom(frames, now.Add(-span)):]
		if slices.ContainsFunc(frames, func(f autoscale.Frame) bool { return f != autoscale.Frame{At: f.At} }) {
			m.Frames[name] = slices.Clone(frames)
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(o.databases)) {
		m.Databases = append(m.Databases, o.databases[key].sample)
	}
	return m, nil
}

// Points returns the recorded usage of an instance on this host, oldest first.
func (o *Observer) Points(_ context.Context, q exchange.PointsQuery) ([]exchange.Point, error) {
	var out []exchange.Point
	for _, p := range o.history.Points(q.Instance, q.From, q.To) {
		out = append(out, exchange.Point{At: p.At, CPU: p.CPU, Memory: p.Memory})
	}
	return out, nil
}
