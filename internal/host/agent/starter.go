package agent

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
)

// Launch pacing. Docker creates and starts one container in about 260ms, but
// three concurrent launches each take twice as long. An overloaded service is
// waiting for the first new instance, so the launches in progress get a head start
// on the next. A launch keeps about coresPerLaunch busy. More than maxLaunches
// concurrent launches only slow Docker down.
const (
	maxLaunches    = 6
	coresPerLaunch = 2
	headStart      = 250 * time.Millisecond
)

// starter schedules launches.
type starter struct {
	slots chan struct{}
	// line holds the time of the last launch. The goroutine that receives it
	// goes next.
	line chan time.Time
	// running counts the launches in progress.
	running atomic.Int64

	mu sync.Mutex
	// gates admits one launch per service to the line, so that services
	// alternate. A service that needs one instance does not wait behind dozens
	// of another.
	gates map[string]chan struct{}
}

func newStarter() *starter {
	s := &starter{slots: make(chan struct{}, maxLaunches), line: make(chan time.Time, 1), gates: map[string]chan struct{}{}}
	s.line <- time.Time{}
	return s
}

func (s *starter) gate(service string) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.gates[service] == nil {
		s.gates[service] = make(chan struct{}, 1)
	}
	return s.gates[service]
}

// turn waits until a launch may start on a host with some cores. The caller must
// call done when the launch finishes.
func (s *starter) turn(ctx context.Context, service string, cores float64) (done func(), err error) {
	gate := s.gate(service)
	select {
	case gate <- struct{}{}:
		defer func() { <-gate }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	select {
	case s.slots <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	release := func() { <-s.slots }
	select {
	case last := <-s.line:
		defer func() { s.line <- time.Now() }()
		together := max(1, int64(cores/coresPerLaunch))
		for n := int64(1); (n-1)*together < s.running.Load() && err == nil; n++ {
			err = ctxtime.Sleep(ctx, time.Until(last.Add(time.Duration(n)*headStart)))
		}
	case <-ctx.Done():
		err = ctx.Err()
	}
	if err != nil {
		release()
		return nil, err
	}
	s.running.Add(1)
	return func() { s.running.Add(-1); release() }, nil
}
