// Package ctxtime provides an interruptible sleep, exponential backoff and a stall timer.
package ctxtime

import (
	"context"
	"time"
)

// Sleep waits for d. If ctx is done first, it returns the context's error.
func Sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}

// Backoff returns the delay after a number of consecutive failures. The delay is 0 without
// failures, and doubles from first up to limit.
func Backoff(failures int, first, limit time.Duration) time.Duration {
	if failures < 1 {
		return 0
	}
	if first > limit>>(failures-1) {
		return limit
	}
	return first << (failures - 1)
}

// Stall cancels a context if an operation makes no progress.
type Stall struct {
	timer  *time.Timer
	limit  time.Duration
	cancel context.CancelCauseFunc
}

// WithStall returns a context that is canceled with cause once limit passes without
// progress. The caller must call Stop.
func WithStall(ctx context.Context, limit time.Duration, cause error) (context.Context, *Stall) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, &Stall{timer: time.AfterFunc(limit, func() { cancel(cause) }), limit: limit, cancel: cancel}
}

// Progress restarts the timer.
func (s *Stall) Progress() { s.timer.Reset(s.limit) }

// Write counts as progress, and discards the data.
func (s *Stall) Write(p []byte) (int, error) {
	s.Progress()
	return len(p), nil
}

// Stop stops the timer and cancels the context.
func (s *Stall) Stop() {
	s.timer.Stop()
	s.cancel(nil)
}
