package wait_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
)

// recorder is a test that keeps its failure.
type recorder struct {
	*testing.T
	failure string
}

func (r *recorder) Fatal(args ...any) {
	r.failure = fmt.Sprint(args...)
	runtime.Goexit()
}

// failure runs test and returns the message with which it failed.
func failure(t *testing.T, test func(wait.TB)) string {
	r, done := &recorder{T: t}, make(chan struct{})
	go func() {
		defer close(done)
		test(r)
		r.failure = "the test continued"
	}()
	<-done
	return r.failure
}

func TestWaitEndsOnTimeWithLastState(t *testing.T) {
	// second returns a check that reports a state once and then calls next.
	second := func(next wait.Check) wait.Check {
		calls := 0
		return func(ctx context.Context) error {
			if calls++; calls == 1 {
				return errors.New("1 of 3 are ready")
			}
			return next(ctx)
		}
	}
	const gaveUp = "replicas: gave up waiting after %s: "
	for name, c := range map[string]struct {
		check   wait.Check
		options []wait.Option
		took    time.Duration
		state   string
	}{
		"never holds": {check: second(wait.Reason(func() string { return "2 of 3, 66%" })), took: wait.Limit, state: "2 of 3, 66%"},
		"longer limit": {
			check: wait.True(func() bool { return false }), options: []wait.Option{wait.Within(time.Hour)},
			took: time.Hour, state: "not yet",
		},
		"blocks until its context ends": {
			check: second(func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() }),
			took:  wait.Limit, state: "1 of 3 are ready; then: context deadline exceeded",
		},
		"ignores its context": {
			check: second(func(context.Context) error { time.Sleep(time.Hour); return nil }),
			took:  2 * time.Minute, state: "1 of 3 are ready; then: the check is blocked",
		},
		"stops": {
			check: second(func(context.Context) error { return wait.Stop(errors.New("crashed")) }),
			took:  10 * time.Millisecond, state: "crashed",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				got := failure(t, func(t wait.TB) { wait.Until(t, "replicas", c.check, c.options...) })
				if want := fmt.Sprintf(gaveUp, c.took) + c.state; got != want || time.Since(start) != c.took {
					t.Errorf("after %s: %q, want %q", time.Since(start), got, want)
				}
				time.Sleep(time.Hour) // Lets an abandoned check return.
			})
		})
	}
}

func TestChecksFollowPaceAndLimit(t *testing.T) {
	for want, options := range map[string][]wait.Option{
		"[0s]":                  {wait.Within(0)},
		"[0s 1s 2s]":            {wait.Within(3 * time.Second), wait.Every(time.Second)},
		"[0s 10s 21s 33s 45s]":  {wait.Within(50 * time.Second), wait.Backoff(10*time.Second, 12*time.Second)},
		"[0s 10ms 21ms 33.1ms]": {wait.Within(40 * time.Millisecond)},
	} {
		synctest.Test(t, func(t *testing.T) {
			start, state := time.Now(), errors.New("down")
			var at []time.Duration
			err := wait.Poll(t.Context(), "a server", func(context.Context) error {
				at = append(at, time.Since(start))
				return state
			}, options...)
			if got := fmt.Sprint(at); got != want || !errors.Is(err, state) {
				t.Errorf("checked at %s with the result %v, want %s and %v", got, err, want, state)
			}
		})
	}
}

func TestPollEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := wait.Poll(ctx, "a server", wait.Reason(func() string { return "down" }))
		if want := "a server: gave up waiting after 1s: down (context deadline exceeded)"; !errors.Is(err, ctx.Err()) || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	})
}

func TestFatalInCheckEndsTest(t *testing.T) {
	got := failure(t, func(t wait.TB) {
		wait.Until(t, "a server", func(context.Context) error { t.Fatal("broken"); return nil })
	})
	if got != "broken" {
		t.Errorf("got %q, want the check's failure", got)
	}
}

func TestUntilWorksInRealTimeAndInCleanup(t *testing.T) {
	t.Cleanup(func() {
		calls := 0
		wait.Until(t, "the third call", func(context.Context) error {
			calls++
			return wait.Expect(calls >= 3, "%d calls", calls)
		})
		if calls != 3 {
			t.Errorf("%d calls, want 3", calls)
		}
	})
}

func TestReceive(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := make(chan int)
		time.AfterFunc(time.Minute, func() { c <- 7 })
		if got := wait.Receive(t, "a number", c); got != 7 {
			t.Errorf("received %d, want 7", got)
		}
		got := failure(t, func(t wait.TB) { wait.Receive(t, "a number", c) })
		if want := "a number: gave up waiting after 1m55s: nothing was received"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}
