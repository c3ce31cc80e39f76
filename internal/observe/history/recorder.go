package history

import (
	"context"
	"errors"
	"iter"
	"log/slog"
	"math"
	"path/filepath"
	"sync"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// RecorderOptions configures a Recorder.
type RecorderOptions struct {
	// Dir is the directory for the files. It need not exist yet.
	Dir     string
	Host    string
	Cluster follow.Cluster
	// Settled reports whether the state has caught up since the daemon started. If it is nil, the
	// state is always current.
	Settled func() bool
	// Machine returns the host's latest resource usage.
	Machine func() exchange.Machine
	Log     *slog.Logger
}

// Recorder stores this host's measurements and the cluster's events on disk.
type Recorder struct {
	RecorderOptions
	// Decisions records the inputs of scaling decisions made while this host
	// was the leader.
	Decisions *Tape
	series    *Series
	events    *eventLog

	// mu guards last, the time of the previous report, and pool, which is keyed by host name.
	mu   sync.Mutex
	last time.Time
	pool map[string]poolReport
	// buffered holds the side projects that have been measured since the daemon started. mu guards it.
	buffered map[string]recordedProject

	// projectFiles guards stored, the side projects on disk, which is nil until they are read.
	projectFiles sync.Mutex
	stored       map[string]recordedProject
}

// NewRecorder returns a Recorder. Call Run to start writing.
func NewRecorder(o RecorderOptions) *Recorder {
	return &Recorder{
		RecorderOptions: o, Decisions: NewTape(filepath.Join(o.Dir, "decisions")), series: NewSeries(o.Dir),
		events: newEventLog(filepath.Join(o.Dir, "events")), pool: map[string]poolReport{},
		buffered: map[string]recordedProject{},
	}
}

const (
	// flushEvery is the interval between writes, and so the most data lost if
	// the daemon is killed.
	flushEvery = 10 * time.Second
	// reportGap is the longest gap between reports over which requests are
	// averaged.
	reportGap = time.Minute
)

// Run writes periodically until ctx is canceled, and then flushes the rest.
func (k *Recorder) Run(ctx context.Context) error {
	tick := time.NewTicker(flushEvery)
	defer tick.Stop()
	failing := false
	for {
		select {
		case <-ctx.Done():
			if err := errors.Join(k.flush(), k.series.Close()); err != nil {
				k.Log.WarnContext(ctx, "the last seconds of history were lost", "err", err)
			}
			return ctx.Err()
		case <-tick.C:
		}
		err := k.flush()
		if err != nil && !failing {
			k.Log.WarnContext(ctx, "cannot record history; everything else continues", "err", err)
		}
		if err == nil && failing {
			k.Log.InfoContext(ctx, "history recording resumed")
		}
		failing = err != nil
	}
}

func (k *Recorder) flush() error {
	k.mu.Lock()
	now := k.last
	k.mu.Unlock()
	// Count only days that have data, so that a clock that is temporarily far
	// ahead does not erase the history.
	oldest := now.Add(-eventDays * day)
	if since := k.series.since(eventDays + 1); since.Before(oldest) {
		oldest = since
	}
	return errors.Join(k.storeProjects(), k.series.Flush(), k.recordEvents(), k.events.prune(oldest), k.Decisions.Flush(now, oldest))
}

// recordEvents writes the new events. It skips a replayed state, whose lower sequence numbers would
// pass for the start of a new cluster.
func (k *Recorder) recordEvents() error {
	if k.Settled != nil && !k.Settled() {
		return nil
	}
	c, _ := k.Cluster.Current()
	return k.events.record(c)
}

// Take records this host's measurements. It does not block on the disk.
func (k *Recorder) Take(r exchange.Report) {
	k.mu.Lock()
	defer k.mu.Unlock()
	c, _ := k.Cluster.Current()
	k.noteProjects(c)
	for subject, one := range rowsOf(c, r, k.last) {
		k.series.add(r.At, subject, one)
	}
	k.last = r.At
	if m := k.Machine(); !m.At.IsZero() {
		k.series.add(r.At, exchange.Subject{Kind: exchange.OfHost, Name: k.Host}, machineRow(m))
	}
}

// rowsOf returns the rows of the services and instances, given the time of the host's previous report.
func rowsOf(c state.Cluster, r exchange.Report, previous time.Time) iter.Seq2[exchange.Subject, *row] {
	span := r.At.Sub(previous).Seconds()
	if span <= 0 || span > reportGap.Seconds() {
		// The traffic covers an unknown period.
		r.Traffic = nil
	}
	t := tally{report: r, span: span, cluster: c, services: map[string]*row{}, instances: map[string]*row{}}
	t.count()
	return func(yield func(exchange.Subject, *row) bool) {
		// Services come first, in case there are more subjects than subjectLimit.
		for name, one := range t.services {
			if !yield(exchange.Subject{Kind: exchange.OfService, Name: name}, one) {
				return
			}
		}
		for name, one := range t.instances {
			if p, _ := c.Projects.Get(c.ProjectOf(name)); p.Removed() {
				continue
			}
			if !yield(exchange.Subject{Kind: exchange.OfInstance, Name: name}, one) {
				return
			}
		}
	}
}

func machineRow(m exchange.Machine) *row {
	var one row
	one.set(measured, 1)
	one.set(cpu, m.CPU)
	if m.MemoryBytes > 0 {
		one.set(memory, float64(m.MemoryUsed)/float64(m.MemoryBytes))
	}
	if m.DiskBytes > 0 {
		one.set(disk, m.Use().Disk)
	}
	one.set(received, m.Network.Received)
	one.set(sent, m.Network.Sent)
	one.set(networkErrors, m.Network.Errors)
	if p := m.Pressure; p != nil {
		one.set(cpuPressure, p.CPU.Share)
		one.set(memoryPressure, p.Memory.Share)
		one.set(ioPressure, p.IO.Share)
	}
	return &one
}

// tally converts one report to rows.
type tally struct {
	report    exchange.Report
	span      float64
	cluster   state.Cluster
	services  map[string]*row
	instances map[string]*row
}

func (t *tally) count() {
	for name, s := range recordedServices(t.cluster) {
		t.services[name] = t.service(name, s)
	}
	for _, sample := range t.report.Samples {
		i, ok := t.cluster.Instances.Get(sample.Instance)
		if !ok || i.Phase != state.Ready {
			continue
		}
		one := t.instance(i)
		one.set(measured, 1)
		one.set(cpu, min(1, sample.Use[autoscale.CPU]))
		one.set(memory, min(1, sample.Use[autoscale.Memory]))
		one.set(cpuCores, sample.CPUCores)
		one.set(memoryBytes, float64(sample.MemoryBytes))
		if sample.Queued != nil {
			one.set(queued, float64(*sample.Queued))
		}
		if service := t.services[i.Service]; service != nil {
			for _, column := range []int{measured, cpu, memory, cpuCores, memoryBytes, queued} {
				if one.weight[column] > 0 {
					service.set(column, service.sum[column]+one.sum[column])
				}
			}
		}
	}
	for id, counts := range traffic.Instances(t.report.Traffic) {
		if i, ok := t.cluster.Instances.Get(id); ok {
			t.answered(t.instance(i), counts)
			if service := t.services[i.Service]; service != nil {
				service.set(forwarded, service.sum[forwarded]+float64(counts.Sent())/t.span)
			}
		}
	}
	for name, counts := range traffic.DecodeTotals(t.report.Traffic) {
		if service := t.services[name]; service != nil {
			t.answered(service, counts)
		}
	}
	for id, n := range t.report.InFlight {
		if i, ok := t.cluster.Instances.Get(id); ok {
			t.instance(i).set(inFlight, float64(n))
			if service := t.services[i.Service]; service != nil {
				service.set(inFlight, service.sum[inFlight]+float64(n))
			}
		}
	}
}

// service returns a row with the instance counts of a service.
func (t *tally) service(name string, s state.Service) *row {
	one := &row{}
	count := 0
	for i := range t.cluster.Replicas(name) {
		if i.Phase != state.Ready {
			continue
		}
		count++
		if t.cluster.InPool(i.Host) {
			// Usage that has moved to the pool must not count here for the rest of a step.
			one.zeroUsage()
		}
	}
	if s.OwnMetric != nil {
		one.set(ownMetric, t.customMetric(s, count))
	}
	working := t.cluster.Working(name)
	one.set(ready, float64(count))
	one.set(serving, float64(working))
	scale, ok := t.cluster.Scales.Get(name)
	if ok {
		one.set(wanted, float64(scale.Wanted()))
	}
	closed := s.Ingress != nil && s.Ingress.Maintenance.On
	last, asleep := t.cluster.SleepOf(name)
	if waking := last.Waking && t.report.At.Sub(last.Since) < s.StartTimeout(); (asleep || waking) && !closed && !t.cluster.WakeFailed(name) {
		// Clients only wait, so this is no outage.
		one.set(up, 1)
	} else if scale.Wanted() > 0 && !s.Once() && !closed && (working > 0 || !traffic.FirstStart(t.cluster, name)) {
		one.set(up, float64(min(1, working)))
	}
	if s.Ingress != nil {
		t.begin(one)
		if t.report.Traffic != nil {
			one.set(forwarded, 0)
		}
	}
	return one
}

// customMetric returns this host's part of a service's custom metric, or NaN if it is
// unknown. All instances report the same value of a shared metric.
func (t *tally) customMetric(s state.Service, ready int) float64 {
	if value, ok := t.report.Own[state.MetricKey(s.Name)]; ok {
		return value
	}
	var here, reported, total, most float64
	for i := range t.cluster.Replicas(s.Name) {
		if i.Phase != state.Ready || i.Host != t.report.Host {
			continue
		}
		here++
		if value, ok := t.report.Own[i.ID]; ok {
			reported = reported + 1
			total = total + value
			most = max(most, value)
		}
	}
	switch {
	case reported == 0:
		return math.NaN()
	case s.OwnMetric.Shared:
		return most * here / float64(ready)
	}
	return total
}

// begin sets the known request columns to zero, so that no traffic is recorded
// as 0 rather than as unknown.
func (t *tally) begin(one *row) {
	if t.report.Traffic != nil {
		one.zero(requests, errored, answers2xx, answers3xx, answers4xx, answers5xx)
	}
	if t.report.InFlight != nil {
		one.set(inFlight, 0)
	}
}

func (t *tally) instance(i state.Instance) *row {
	one := t.instances[i.Name]
	if one == nil {
		one = &row{}
		t.instances[i.Name] = one
		if s, _ := t.cluster.Service(i.Service); s.Ingress != nil {
			t.begin(one)
		}
	}
	return one
}

// answered adds the requests that were completed since the previous report.
func (t *tally) answered(one *row, counts accesslog.Counts) {
	add := func(column int, n uint64) { one.set(column, one.sum[column]+float64(n)/t.span) }
	add(requests, counts.Sent())
	add(errored, counts.Errors)
	for class, n := range counts.Classes {
		add(answers2xx+class, n)
	}
	one.buckets = addBuckets(one.buckets, counts.Buckets)
	one.fine.Absorb(counts.Fine)
}

// Recorded returns the data that this host has recorded.
func (k *Recorder) Recorded(_ context.Context, q exchange.RecordedQuery) (exchange.Recorded, error) {
	if err := k.dropRemovedProjects(); err != nil {
		return exchange.Recorded{}, err
	}
	subjects, err := k.series.Read(q)
	if err != nil {
		return exchange.Recorded{}, err
	}
	c, _ := k.Cluster.Current()
	events, err := k.events.read(c, q.From, q.To())
	return exchange.Recorded{Subjects: subjects, Events: withoutRemovedProjects(c, events)}, err
}
