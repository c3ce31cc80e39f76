package sample

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"github.com/shirou/gopsutil/v3/cpu"
	"github.com/shirou/gopsutil/v3/mem"

	"github.com/supervisord/supervisord/autoscale"
)

// Target is a running container to measure.
type Target struct {
	// Instance identifies the container in the sample.
	Instance string
	// Container is the full container ID, and PID is the host PID of its main
	// process.
	Container string
	PID       int
	// CPULimit in cores and MemoryLimit in bytes are the limits at creation, or
	// 0 for none. The cgroup's values take precedence, because limits can
	// change at run time.
	CPULimit    float64
	MemoryLimit int64
	// Port is the container port whose listen queue is measured, or 0 for none.
	Port int
	// Work enables the counting of jobs and sockets.
	Work bool
	// CheckTimeout is the timeout of the container's health check. If it is not 0, the check's CPU usage is measured.
	CheckTimeout time.Duration
}

// Options configures a Sampler. All fields are optional.
type Options struct {
	// Proc and Cgroup are the mount points of the kernel's file systems. They
	// default to /proc and /sys/fs/cgroup.
	Proc   string
	Cgroup string
	// HostCPUs and HostMemory, in bytes, are the limits assumed for a container
	// without limits. They default to this host's resources.
	HostCPUs   float64
	HostMemory int64
	// Source is the fallback for containers whose cgroup cannot be read. It may
	// be nil.
	Source Source
}

// Sampler measures containers. It keeps their files open between calls and is
// safe for concurrent use.
type Sampler struct {
	proc, cgroup string
	hostCPUs     float64
	hostMemory   uint64
	source       Source
	// clock is time.Now. Rates need the actual time of the reading, because a
	// tick may have been delayed.
	clock func() time.Time

	// declared is the set of *declaredJob. Its readers must not wait for a round of samples.
	declared sync.Map

	mu      sync.Mutex
	closed  bool
	entries map[string]*entry
	buffer  []byte
	streams sync.WaitGroup
}

// ErrClosed is returned by a closed Sampler.
var ErrClosed = errors.New("the sampler is closed")

// New returns a Sampler. The caller must Close it.
func New(o Options) (*Sampler, error) {
	s := &Sampler{
		proc: o.Proc, cgroup: o.Cgroup, source: o.Source,
		hostCPUs: o.HostCPUs, hostMemory: uint64(max(0, o.HostMemory)),
		clock:   time.Now,
		entries: map[string]*entry{},
		// memory.stat has about 1,500 bytes.
		buffer: make([]byte, 4096),
	}
	if s.proc == "" {
		s.proc = "/proc"
	}
	if s.cgroup == "" {
		s.cgroup = "/sys/fs/cgroup"
	}
	if s.hostCPUs <= 0 {
		n, err := cpu.Counts(true)
		if err != nil {
			return nil, fmt.Errorf("count this host's CPUs: %w", err)
		}
		s.hostCPUs = float64(n)
	}
	if s.hostMemory == 0 {
		m, err := mem.VirtualMemory()
		if err != nil {
			return nil, fmt.Errorf("measure this host's memory: %w", err)
		}
		s.hostMemory = m.Total
	}
	return s, nil
}

// Close stops the sampler's streams and closes its files.
func (s *Sampler) Close() error {
	s.mu.Lock()
	for id := range s.entries {
		s.drop(id)
	}
	s.closed = true
	s.mu.Unlock()
	s.streams.Wait()
	return nil
}

// TargetError reports that one container could not be measured.
type TargetError struct {
	Instance string
	Err      error
}

func (e *TargetError) Error() string { return fmt.Sprintf("measure %s: %v", e.Instance, e.Err) }

// Unwrap returns the underlying error.
func (e *TargetError) Unwrap() error { return e.Err }

// Sample measures the targets once and returns their samples in target order,
// with the time now. Targets that could not be measured are omitted and
// reported in the error, which joins *TargetErrors. A new or restarted
// container is omitted without an error, because usage is the difference
// between two readings. An unreadable listen queue is also reported in the
// error, but its container still has a sample.
//
// The state of containers that are not among the targets is discarded.
func (s *Sampler) Sample(ctx context.Context, now time.Time, targets []Target) ([]autoscale.Sample, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return nil, ErrClosed
	}
	s.forget(targets)
	samples := make([]autoscale.Sample, 0, len(targets))
	var errs []error
	for i := range targets {
		if ctx.Err() != nil {
			return samples, errors.Join(append(errs, ctx.Err())...)
		}
		e := s.entry(targets[i])
		f, err := s.read(ctx, e, now)
		if err != nil {
			errs = append(errs, &TargetError{targets[i].Instance, err})
			continue
		}
		if err := s.readProcesses(e); err != nil {
			errs = append(errs, &TargetError{targets[i].Instance, err})
		}
		if err := s.readQueue(e, now); err != nil {
			errs = append(errs, &TargetError{targets[i].Instance, err})
		}
		if err := s.readWork(e); err != nil {
			errs = append(errs, &TargetError{targets[i].Instance, err})
		}
		if sample, ok := s.advance(e, f); ok {
			samples = append(samples, sample)
		}
	}
	return samples, errors.Join(errs...)
}

// entry is the state of a container between calls.
type entry struct {
	Target
	seen bool
	// Either group or stream supplies the readings.
	group  *group
	stream *stream
	queue  queue
	work   work
	check  check
	// last is the reading that the next one is compared with.
	last figures
	read bool
	// sample is the latest sample, valid if measured is set.
	sample   autoscale.Sample
	measured bool
}

func (s *Sampler) entry(t Target) *entry {
	e := s.entries[t.Container]
	if e != nil && e.PID != t.PID {
		s.drop(t.Container)
		e = nil
	}
	if e == nil {
		e = &entry{}
		s.entries[t.Container] = e
	}
	if e.group != nil && (e.CPULimit != t.CPULimit || e.MemoryLimit != t.MemoryLimit) {
		e.group.fresh = 0
	}
	e.Target = t
	return e
}

func (s *Sampler) forget(targets []Target) {
	for i := range targets {
		if e := s.entries[targets[i].Container]; e != nil {
			e.seen = true
		}
	}
	for id, e := range s.entries {
		if !e.seen {
			s.drop(id)
		}
		e.seen = false
	}
}

func (s *Sampler) drop(id string) {
	e := s.entries[id]
	delete(s.entries, id)
	e.queue.close()
	if e.group != nil {
		e.group.close()
	}
	if e.stream != nil {
		e.stream.cancel()
	}
}

// figures is a reading together with the data needed to compute usage.
type figures struct {
	Reading
	// clock is the time of the reading used for differences, and at is the time
	// used for the sample.
	clock time.Time
	at    time.Time
	// cpuLimit is in cores, or 0 for none.
	cpuLimit float64
	// waited is the total time in which a thread waited for a core.
	waited time.Duration
}

// read reads a container's counters from its cgroup, falling back to the
// source.
func (s *Sampler) read(ctx context.Context, e *entry, now time.Time) (figures, error) {
	if e.stream != nil {
		return s.fromStream(ctx, e, now)
	}
	f, err := s.fromGroup(e, now)
	if err == nil || s.source == nil {
		return f, err
	}
	if _, gone := os.Stat(fmt.Sprintf("%s/%d", s.proc, e.PID)); e.PID > 0 && errors.Is(gone, os.ErrNotExist) && e.read {
		// The process has exited, so a stream would not help.
		return f, err
	}
	return s.fromStream(ctx, e, now)
}

func (s *Sampler) fromGroup(e *entry, now time.Time) (figures, error) {
	if e.group != nil {
		f, err := s.readGroup(e.group, now)
		if err == nil {
			return f, nil
		}
		// The cgroup was recreated or removed.
		e.group.close()
		e.group = nil
	}
	g, err := s.open(e.Target)
	if err != nil {
		return figures{}, err
	}
	f, err := s.readGroup(g, now)
	if err != nil {
		g.close()
		return figures{}, err
	}
	e.group = g
	return f, nil
}

// minRateInterval is the minimum time between two readings for computing a rate.
const minRateInterval = time.Millisecond

// advance returns the sample for the time since the last reading, or false if
// there is no earlier reading to compare with.
func (s *Sampler) advance(e *entry, f figures) (autoscale.Sample, bool) {
	elapsed := f.clock.Sub(e.last.clock)
	switch {
	case !e.read || f.CPU < e.last.CPU || f.Periods < e.last.Periods || f.Throttled < e.last.Throttled || elapsed < 0:
		e.last, e.read, e.measured = f, !f.clock.IsZero(), false
		e.check.last = e.check.next
		return autoscale.Sample{}, false
	case elapsed < minRateInterval:
		return e.sample, e.measured
	}
	cores := float64(f.CPU-e.last.CPU) / float64(elapsed)
	e.sample = autoscale.Sample{
		Instance: e.Instance, At: f.at,
		Use: autoscale.Use{
			autoscale.CPU:    cores / s.cpuLimit(f.cpuLimit),
			autoscale.Memory: float64(f.Memory) / float64(s.memoryLimit(f.MemoryLimit)),
		},
		CPUCores: cores, MemoryBytes: f.Memory, Queued: e.queue.length, Jobs: e.work.jobs, Sockets: e.work.sockets,
	}
	e.sample.CPUWait = min(1, max(0, float64(f.waited-e.last.waited)/float64(elapsed)))
	e.sample.CheckCPU = e.check.advance(f.CPU-e.last.CPU, e.sample.Use[autoscale.CPU])
	if periods := f.Periods - e.last.Periods; periods > 0 {
		e.sample.Throttled = float64(f.Throttled-e.last.Throttled) / float64(periods)
	}
	e.last = f
	e.measured = true
	return e.sample, true
}

func (s *Sampler) cpuLimit(limit float64) float64 {
	if limit <= 0 || limit > s.hostCPUs {
		return s.hostCPUs
	}
	return limit
}

func (s *Sampler) memoryLimit(limit uint64) uint64 {
	if limit == 0 || limit > s.hostMemory {
		return s.hostMemory
	}
	return limit
}
