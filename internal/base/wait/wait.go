// Package wait polls for a condition in tests and test rigs, in real time or
// inside a synctest bubble.
//
// A wait that cannot succeed fails within two minutes, and reports what it
// waited for and the last state. A wait for something slower, such as a lease
// or an image build, states its limit with [Within].
package wait

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"time"
)

const (
	// Limit is the default limit of a wait. It leaves a blocked check time to
	// return before two minutes have passed.
	Limit = 2*time.Minute - grace
	// grace is how long a check may run after its context has ended.
	grace = 5 * time.Second
)

// A Check returns nil if the condition holds, and otherwise an error that
// describes the current state. Its context ends with the wait.
//
// Checks run one at a time, on another goroutine than the caller's, so that a
// check that ignores its context can be abandoned. A check may call t.Fatal.
type Check func(context.Context) error

// Reason adapts a function that returns why the condition does not hold, or ""
// if it holds.
func Reason(why func() string) Check {
	return func(context.Context) error {
		reason := why()
		return Expect(reason == "", "%s", reason)
	}
}

// True adapts a condition that has no state to report.
func True(holds func() bool) Check {
	return func(context.Context) error { return Expect(holds(), "not yet") }
}

// Expect returns nil if ok is true, and otherwise the formatted state.
func Expect(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

// Stop marks a check's error as final, so that the wait fails at once.
func Stop(err error) error { return stopError{err} }

type stopError struct{ error }

func (e stopError) Unwrap() error { return e.error }

// An Option changes the limit or the pace of a wait.
type Option func(*settings)

type settings struct{ limit, shortest, longest time.Duration }

// Within replaces [Limit]. The first check always runs, and no other check
// starts at or after the limit.
func Within(limit time.Duration) Option { return func(s *settings) { s.limit = limit } }

// Every sets a fixed pause between checks.
func Every(pause time.Duration) Option { return Backoff(pause, pause) }

// Backoff sets the pause between checks to shortest plus a tenth of the time
// waited so far, up to longest. The default is 10 to 250 ms. The pause grows
// because checks take CPU from what they wait for.
func Backoff(shortest, longest time.Duration) Option {
	return func(s *settings) {
		s.shortest = shortest
		s.longest = longest
	}
}

// TB is the part of testing.TB that a wait needs.
type TB interface {
	Context() context.Context
	Fatal(args ...any)
	Helper()
}

// Until runs check until it returns nil, and fails the test at the limit. It
// also works in a cleanup function, where the test's context has ended.
func Until(t TB, what string, check Check, options ...Option) {
	t.Helper()
	if err := Poll(context.WithoutCancel(t.Context()), what, check, options...); err != nil {
		t.Fatal(err)
	}
}

// Receive returns the next value from c, or the zero value if c is closed. It
// fails the test at the limit.
func Receive[T any](t TB, what string, c <-chan T, options ...Option) (value T) {
	t.Helper()
	Until(t, what, func(ctx context.Context) error {
		select {
		case value = <-c:
			return nil
		case <-ctx.Done():
			return errors.New("nothing was received")
		}
	}, options...)
	return value
}

// Poll runs check until it returns nil. At the limit, it returns an error that
// wraps the last state. If parent ends first, the error also wraps parent's.
func Poll(parent context.Context, what string, check Check, options ...Option) error {
	p := poller{settings: settings{Limit, 10 * time.Millisecond, 250 * time.Millisecond}, start: time.Now()}
	for _, set := range options {
		set(&p.settings)
	}
	ctx, cancel := context.WithTimeout(parent, p.limit)
	defer cancel()
	result := make(chan error, 1)
	go func() {
		defer close(result)
		result <- p.run(ctx, check)
	}()

	var err error
	var returned bool
	select {
	case err, returned = <-result:
	case <-ctx.Done():
		select {
		case err, returned = <-result:
		case <-time.After(grace):
			err = p.after(errors.New("the check is blocked"))
			returned = true
		}
	}
	if !returned {
		runtime.Goexit() // The check called t.Fatal, which must end the caller too.
	}
	if err != nil {
		if ended := parent.Err(); ended != nil && !errors.Is(err, ended) {
			err = fmt.Errorf("%w (%w)", err, ended)
		}
		return fmt.Errorf("%s: gave up waiting after %s: %w", what, time.Since(p.start).Round(time.Millisecond), err)
	}
	return nil
}

type poller struct {
	settings
	start time.Time
	// last is the result of the last check that returned in time.
	last atomic.Pointer[error]
}

func (p *poller) run(ctx context.Context, check Check) error {
	for {
		err := check(ctx)
		if err == nil || errors.As(err, new(stopError)) {
			return err
		}
		if ctx.Err() != nil {
			return p.after(err)
		}
		p.last.Store(&err)
		select {
		case <-ctx.Done():
		case <-time.After(min(p.shortest+time.Since(p.start)/10, p.longest)):
		}
		// The clock decides if the pause and the limit end at the same instant.
		if ctx.Err() != nil || time.Since(p.start) >= p.limit {
			return err
		}
	}
}

// after adds the last state to the result of an interrupted check, which often
// says only that the context has ended.
func (p *poller) after(interrupted error) error {
	last := p.last.Load()
	if last == nil || (*last).Error() == interrupted.Error() {
		return interrupted
	}
	return fmt.Errorf("%w; then: %w", *last, interrupted)
}
