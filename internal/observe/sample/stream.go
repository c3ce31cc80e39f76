package sample

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Reading is one reading of a container's counters.
type Reading struct {
	// At is when the counters were read.
	At time.Time
	// CPU is the total CPU time on all cores since the container started.
	CPU time.Duration
	// Periods counts the scheduler periods in which the container was runnable
	// since it started, and Throttled counts those in which its limit throttled
	// it.
	Periods   uint64
	Throttled uint64
	// Memory is the usage in bytes, excluding reclaimable file cache.
	// MemoryLimit is the limit, or 0 for none.
	Memory      uint64
	MemoryLimit uint64
}

// Source provides readings for containers whose cgroups cannot be read.
type Source interface {
	// Stream calls f with each new reading of a container, from a single
	// goroutine, until the container exits or ctx is canceled. It returns the
	// reason.
	Stream(ctx context.Context, container string, f func(Reading)) error
}

// SourceFunc adapts a function to a Source.
type SourceFunc func(ctx context.Context, container string, f func(Reading)) error

// Stream implements Source.
func (s SourceFunc) Stream(ctx context.Context, container string, f func(Reading)) error {
	return s(ctx, container, f)
}

// stream holds the source's latest reading of one container.
type stream struct {
	cancel context.CancelFunc

	mu     sync.Mutex
	latest Reading
	ended  bool
	err    error
	since  time.Time
}

// streamRetryDelay is the delay before restarting a stream that has ended.
const streamRetryDelay = time.Second

var errStreamEnded = errors.New("its statistics stream ended")

// fromStream returns the latest reading from the container's stream, starting
// the stream if necessary. The values are zero until the first reading.
func (s *Sampler) fromStream(ctx context.Context, e *entry, now time.Time) (figures, error) {
	if e.stream == nil {
		e.stream = s.stream(ctx, e.Container)
	}
	reading, err := e.stream.get()
	if err != nil {
		if s.clock().Sub(e.stream.since) >= streamRetryDelay {
			e.stream.cancel()
			e.stream = nil
		}
		return figures{}, fmt.Errorf("stream of its statistics: %w", err)
	}
	// Docker's timestamps use the host's clock.
	f := figures{Reading: reading, clock: reading.At, at: now.Add(reading.At.Sub(s.clock())), cpuLimit: e.CPULimit}
	if f.MemoryLimit == 0 {
		f.MemoryLimit = uint64(max(0, e.MemoryLimit))
	}
	return f, nil
}

// stream starts a goroutine that outlives the call. The sampler stops it when
// the container is no longer a target, and waits for it in Close.
func (s *Sampler) stream(ctx context.Context, container string) *stream {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	t := &stream{cancel: cancel, since: s.clock()}
	s.streams.Go(func() {
		err := s.source.Stream(ctx, container, t.put)
		t.end(err)
	})
	return t
}

func (t *stream) put(r Reading) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.latest = r
}

func (t *stream) end(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.ended = true
	t.err = err
}

func (t *stream) get() (Reading, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.ended && t.err != nil:
		return Reading{}, t.err
	case t.ended:
		return Reading{}, errStreamEnded
	}
	return t.latest, nil
}
