package appmetric

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
)

// Runtime runs commands in this host's containers.
type Runtime interface {
	// Run runs a command and returns its exit code.
	Run(ctx context.Context, container string, argv []string, stdout, stderr io.Writer) (exitCode int, err error)
}

// Options configures a Reader.
type Options struct {
	Host    string
	Cluster follow.Cluster
	Runtime Runtime
	// Addresses maps instance ID to the IP address of its running container on
	// this host. The address is "" for a container on the host network.
	Addresses func() map[string]string
	Log       *slog.Logger
}

const (
	// tick is the interval between checks for due readings.
	tick = 500 * time.Millisecond
	// readTimeout is the timeout for a reading. On a busy host a reading may
	// outlast its interval, which delays the next reading.
	readTimeout = 5 * time.Second
	// staleAfter is the number of intervals for which a reading stays valid if
	// the next is late.
	staleAfter = 3
)

// Reader periodically reads the custom metrics of this host's instances.
type Reader struct {
	Options

	mu       sync.Mutex
	services map[string]*service
}

// service is the reading state of a service with a custom metric.
type service struct {
	metric state.OwnMetric
	// begun is when the last round started, and done reports whether it has
	// finished.
	begun time.Time
	done  bool
	// readings is keyed by instance ID.
	readings map[string]reading
	// failure is the error of the last round, if any.
	failure string
}

// reading is a value read from an instance.
type reading struct {
	at time.Time
	measured
	// value is the per-second rate for a counter and the raw value otherwise.
	value float64
	known bool
}

// New returns a Reader. Call Run to start it.
func New(o Options) *Reader { return &Reader{Options: o, services: map[string]*service{}} }

// Values returns the latest values, keyed by instance ID, or by state.MetricKey if the metric is
// read in another service. Stale values are omitted.
func (r *Reader) Values() map[string]float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	all := map[string]float64{}
	for name, s := range r.services {
		for id, read := range s.readings {
			if s.metric.In != "" {
				id = state.MetricKey(name)
			}
			if read.known && now.Sub(read.at) <= staleAfter*s.metric.Interval()+readTimeout {
				all[id] = read.value
			}
		}
	}
	return all
}

// Failures maps each service whose metric cannot be read on this host to the
// reason.
func (r *Reader) Failures() map[string]string {
	r.mu.Lock()
	defer r.mu.Unlock()
	all := map[string]string{}
	for name, s := range r.services {
		if s.failure != "" {
			all[name] = s.failure
		}
	}
	return all
}

// Run reads metrics until ctx is canceled.
func (r *Reader) Run(ctx context.Context) error {
	var readings sync.WaitGroup
	defer readings.Wait()
	t := time.NewTicker(tick)
	defer t.Stop()
	for {
		c, changed := r.Cluster.Current()
		for _, due := range r.due(c, time.Now()) {
			readings.Go(func() { r.read(ctx, due) })
		}
		next := t.C
		if !hasCustomMetrics(c) {
			next = nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-next:
		}
	}
}

// hasCustomMetrics reports whether any service has a custom metric that can be read.
func hasCustomMetrics(c state.Cluster) bool {
	for _, service := range c.Services() {
		if service.OwnMetric != nil && !c.ProjectAsleep(service.Project) {
			return true
		}
	}
	return false
}

// round is one reading of a service's instances.
type round struct {
	service   string
	metric    state.OwnMetric
	instances []state.Instance
}

// due returns the services whose interval has elapsed. It drops the state of
// services whose metric was removed or changed.
func (r *Reader) due(c state.Cluster, now time.Time) (all []round) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, s := range r.services {
		if spec, _ := c.Service(name); !r.reads(c, spec) || !spec.OwnMetric.Equal(s.metric) {
			delete(r.services, name)
		}
	}
	for name, spec := range c.Services() {
		if !r.reads(c, spec) {
			continue
		}
		s := r.services[name]
		if s == nil {
			s = &service{metric: *spec.OwnMetric, done: true}
			r.services[name] = s
		}
		if !s.done || now.Sub(s.begun) < s.metric.Interval()-tick/2 {
			continue
		}
		s.begun = now
		s.done = false
		all = append(all, round{name, s.metric, r.localInstances(c, cmp.Or(s.metric.In, name))})
	}
	return all
}

// reads reports whether this host reads a service's metric.
func (r *Reader) reads(c state.Cluster, s state.Service) bool {
	if s.OwnMetric == nil || c.ProjectAsleep(s.Project) {
		return false
	}
	if s.MetricIn() == "" {
		return true
	}
	scale, _ := c.Scales.Get(s.Name)
	source, found := c.MetricSource(s)
	return found && source.Host == r.Host && !scale.Stopped()
}

// localInstances returns a service's ready instances on this host, sorted by name.
func (r *Reader) localInstances(c state.Cluster, name string) []state.Instance {
	var its []state.Instance
	for i := range c.Replicas(name) {
		if i.Host == r.Host && i.Phase == state.Ready {
			its = append(its, i)
		}
	}
	slices.SortFunc(its, func(a, b state.Instance) int { return cmp.Compare(a.Name, b.Name) })
	return its
}

// read reads a service's metric once and stores the result.
func (r *Reader) read(ctx context.Context, due round) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if len(due.metric.Command) > 0 && len(due.instances) > 1 {
		// Every instance would return the same value.
		due.instances = due.instances[:1]
	}
	addresses := r.Addresses()
	found := make([]measured, len(due.instances))
	errs := make([]error, len(due.instances))
	var all sync.WaitGroup
	for n, i := range due.instances {
		all.Go(func() {
			found[n], errs[n] = r.ask(ctx, due.metric, i, addresses)
			switch {
			case errors.Is(errs[n], context.DeadlineExceeded):
				errs[n] = fmt.Errorf("%s did not respond within %s", i.Name, readTimeout)
			case errs[n] != nil:
				errs[n] = fmt.Errorf("%s: %w", i.Name, errs[n])
			}
		})
	}
	all.Wait()
	if errors.Is(ctx.Err(), context.Canceled) {
		return
	}
	r.keep(ctx, due, found, errs)
}

func (r *Reader) ask(ctx context.Context, m state.OwnMetric, i state.Instance, addresses map[string]string) (measured, error) {
	if len(m.Command) > 0 {
		return runCommand(ctx, r.Runtime, i.Container, m.Command)
	}
	ip, running := addresses[i.ID]
	if !running {
		return measured{}, errors.New("its container is not running")
	}
	return scrape(ctx, cmp.Or(ip, "127.0.0.1"), m)
}

func (r *Reader) keep(ctx context.Context, due round, found []measured, errs []error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.services[due.service]
	if s == nil || !s.metric.Equal(due.metric) {
		return
	}
	now := time.Now()
	before := s.readings
	s.done = true
	s.readings = map[string]reading{}
	for n, i := range due.instances {
		last, had := before[i.ID]
		if errs[n] != nil {
			// An old value must not put a worker to sleep.
			if had && due.metric.In == "" {
				s.readings[i.ID] = last
			}
			continue
		}
		s.readings[i.ID] = found[n].after(last, now)
	}
	failure := ""
	if err := errors.Join(errs...); err != nil {
		c, _ := r.Cluster.Current()
		failure = firstLine(redact.OfProject(c, c.ProjectOf(due.service)).Truncated(err.Error()))
	}
	if failure != "" && s.failure == "" {
		r.Log.WarnContext(ctx, "cannot read a service's custom metric; the service will not scale in on it", "service", due.service, "err", failure)
	}
	s.failure = failure
}

// after converts m to a reading, given the previous reading of the same
// instance.
func (m measured) after(last reading, now time.Time) reading {
	r := reading{at: now, measured: m, value: m.raw, known: true}
	if !m.counter {
		return r
	}
	passed := now.Sub(last.at).Seconds()
	// A counter that decreased was reset.
	r.known = last.counter && passed > 0 && m.raw >= last.raw
	r.value = (m.raw - last.raw) / max(passed, 1e-9)
	return r
}
