package nginx

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/lbconfig"
)

// confirm ensures that nginx serves the live generation.
func (r *round) confirm(ctx context.Context) (lbconfig.Outcome, error) {
	if r.serving == r.live.number {
		return r.unchanged(), nil
	}
	// This process was killed after the swap, or nginx was started or stopped
	// meanwhile.
	if err := r.test(ctx, r.live.number); err != nil {
		return r.unchanged(), err
	}
	return r.reload(ctx, r.live.number)
}

// reload makes nginx load generation n, which current points to, and waits
// until only that generation accepts connections.
func (r *round) reload(ctx context.Context, n uint64) (lbconfig.Outcome, error) {
	logged := logSize(r.opts.ErrorLog)
	r.step("reloading", n)
	overlap, err := r.process.Reload(ctx)
	if errors.Is(err, ErrNotRunning) {
		return lbconfig.Outcome{Changed: true, Reloaded: true}, errors.Join(err, syncFile(r.store.root))
	}
	if err != nil {
		return r.unchanged(), errors.Join(err, r.rollBack(n))
	}
	r.step("waiting for a response", n)
	if err := r.awaitAnswer(ctx, n); err != nil {
		if ctx.Err() != nil {
			// The next call will see the outcome of the reload.
			return r.unchanged(), err
		}
		tail := logTail(r.opts.ErrorLog, logged)
		err = &reportedError{fmt.Errorf("%w%s", err, tail), messagesIn(tail)}
		err = errors.Join(err, r.rollBack(n))
		_, again := r.process.Reload(ctx)
		return r.unchanged(), errors.Join(err, again)
	}
	r.answered = time.Now()
	done := lbconfig.Outcome{Generation: n, Changed: true, Reloaded: true}
	r.step("waiting for old workers", n)
	if err := syncFile(r.store.root); err != nil {
		return done, err
	}
	if err := r.awaitSettled(ctx, n, overlap); err != nil {
		return done, err
	}
	r.settled = time.Now()
	r.step("cleaning", n)
	return done, r.store.clean(n)
}

// rollBack repoints current from generation n to the generation that nginx
// serves or, if that is unknown, to the previously live one. It does nothing if
// that is n itself.
func (r *round) rollBack(n uint64) error {
	good := r.live.number
	if r.store.has(r.serving) {
		good = r.serving
	}
	if good == n {
		return nil
	}
	r.step("rolling back", good)
	r.log.Warn("nginx did not load a configuration; rolling back", "generation", n, "back_to", good)
	if err := r.store.point(good); err != nil {
		return err
	}
	return errors.Join(syncFile(r.store.root), r.store.clean(good))
}

// awaitAnswer waits for the first response from generation n.
func (r *round) awaitAnswer(ctx context.Context, n uint64) error {
	limit := time.Now().Add(r.opts.AnswerWithin)
	for {
		got, err := r.generation(ctx)
		if err == nil && got == n {
			return nil
		}
		if !time.Now().Before(limit) {
			return r.notServed(n, got, err)
		}
		if err := ctxtime.Sleep(ctx, r.opts.PollEvery); err != nil {
			return fmt.Errorf("waiting for nginx: %w", err)
		}
	}
}

func (r *round) notServed(n, got uint64, err error) error {
	if err != nil {
		return fmt.Errorf("%w: generation %d did not respond within %v: %w", ErrNotServed, n, r.opts.AnswerWithin, err)
	}
	return fmt.Errorf("%w: generation %d did not respond within %v, and %d is still serving", ErrNotServed, n, r.opts.AnswerWithin, got)
}

// settleStreak is the number of consecutive responses required from the new
// generation after the overlap. With equal numbers of old and new workers, this
// passes by chance once in 256 times. A request may then reach an old worker,
// which is no worse than a request already in flight.
const settleStreak = 8

// awaitSettled waits until the old workers have stopped accepting. They are
// signaled by the end of the overlap but may react late on a busy machine,
// which the consecutive responses guard against.
func (r *round) awaitSettled(ctx context.Context, n uint64, overlap time.Duration) error {
	limit := r.answered.Add(r.opts.AnswerWithin)
	// Until then, old workers may still proxy a request from an idle client
	// connection.
	if err := ctxtime.Sleep(ctx, max(overlap, r.cfg.KeepIdle)); err != nil {
		return fmt.Errorf("waiting for nginx: %w", err)
	}
	for streak := 0; streak < settleStreak; {
		got, err := r.generation(ctx)
		streak++
		if err != nil || got != n {
			streak = 0
		}
		if !time.Now().Before(limit) {
			return fmt.Errorf("generation %d is serving, but older workers still accept connections after %v", n, r.opts.AnswerWithin)
		}
		if err := ctxtime.Sleep(ctx, r.opts.PollEvery/3); err != nil {
			return fmt.Errorf("waiting for nginx: %w", err)
		}
	}
	return nil
}

// logSize returns the current size of a log, or 0 if unknown.
func logSize(file string) int64 {
	info, err := os.Stat(file)
	if err != nil {
		return 0
	}
	return info.Size()
}

// logTail returns up to the last 2 KiB written to a log after offset since, for
// an error message. If the log cannot be read, it describes that error instead.
func logTail(file string, since int64) string {
	if file == "" {
		return ""
	}
	f, err := os.Open(file)
	if err != nil {
		return fmt.Sprintf(" (nginx's error log: %v)", err)
	}
	defer func() { _ = f.Close() }()
	const most = 2 << 10
	info, err := f.Stat()
	if err != nil {
		return fmt.Sprintf(" (nginx's error log: %v)", err)
	}
	text, err := io.ReadAll(io.NewSectionReader(f, max(since, info.Size()-most), most))
	if err != nil {
		return fmt.Sprintf(" (nginx's error log: %v)", err)
	}
	if len(text) == 0 {
		return fmt.Sprintf("; its log %s has no related entries", file)
	}
	return fmt.Sprintf("; its log %s shows:\n%s", file, strings.TrimSpace(string(text)))
}
