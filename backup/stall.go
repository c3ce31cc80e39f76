package backup

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// ErrStalled indicates that a step made no progress within its stall limit.
var ErrStalled = errors.New("stalled")

const (
	// dumpStallFactor is the dump tool's stall limit as a multiple of a target's.
	// The tool is silent while it waits for locks and counts rows.
	dumpStallFactor = 6
	// cancelGrace is how long a call may take to return after it is canceled.
	cancelGrace = 5 * time.Second
)

// WithStallLimit returns a Target whose calls, uploads and reads fail with
// ErrStalled if t makes no progress for limit, or for 5 minutes if limit is 0.
// After one stall, all further calls fail immediately, so an operation waits for
// a dead target only once. Use a new Target for each operation.
//
// If t has a method Sent() int64, a change in its result counts as progress.
//
// A call that is blocked in the kernel, such as on a dead network file system,
// is abandoned. Its goroutine exits when the call returns.
func WithStallLimit(t Target, limit time.Duration) Target {
	if _, ok := t.(*limitedTarget); ok {
		return t
	}
	return &limitedTarget{target: t, limit: cmp.Or(limit, defaultStall)}
}

type limitedTarget struct {
	target Target
	limit  time.Duration
	// abandoned holds the error of the first call that did not return.
	abandoned atomic.Pointer[error]
}

func (t *limitedTarget) Sent() int64 { return t.target.Sent() }

// await runs f until it returns or stalls. The caller must cancel f's context
// after await returns an error.
func (t *limitedTarget) await[T any](ctx context.Context, step string, f func() (T, error)) (T, error) {
	var zero T
	if err := t.abandoned.Load(); err != nil {
		return zero, *err
	}
	type result struct {
		value T
		err   error
	}
	sent := t.Sent()
	done := make(chan result, 1)
	go func() {
		value, err := f()
		done <- result{value, err}
	}()
	timer := time.NewTimer(t.limit)
	defer timer.Stop()
	for canceled := ctx.Done(); ; {
		select {
		case r := <-done:
			return r.value, r.err
		case <-canceled:
			canceled = nil
			timer.Reset(min(t.limit, cancelGrace))
		case <-timer.C:
			err := context.Cause(ctx)
			if now := t.Sent(); err == nil && now != sent {
				sent = now
				timer.Reset(t.limit)
				continue
			}
			if err == nil {
				err = fmt.Errorf("%s %w: no progress for %s", step, ErrStalled, t.limit)
			}
			t.abandoned.Store(&err)
			return zero, err
		}
	}
}

// do is await for calls that return only an error.
func (t *limitedTarget) do(ctx context.Context, step string, f func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	_, err := t.await(ctx, step, func() (struct{}, error) { return struct{}{}, f(ctx) })
	return err
}

func (t *limitedTarget) String() string { return t.target.String() }

func (t *limitedTarget) Put(ctx context.Context, name string, data []byte) error {
	return t.do(ctx, "write", func(ctx context.Context) error { return t.target.Put(ctx, name, data) })
}

func (t *limitedTarget) Remove(ctx context.Context, name string) error {
	return t.do(ctx, "delete", func(ctx context.Context) error { return t.target.Remove(ctx, name) })
}

func (t *limitedTarget) Names(ctx context.Context, dir, prefix string) ([]string, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	return t.await(ctx, "listing", func() ([]string, error) { return t.target.Names(ctx, dir, prefix) })
}

func (t *limitedTarget) Create(ctx context.Context, name string) (Upload, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	u, err := t.await(ctx, "upload", func() (Upload, error) { return t.target.Create(ctx, name) })
	if err != nil {
		return nil, err
	}
	return &limitedUpload{target: t, upload: u}, nil
}

func (t *limitedTarget) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancel(ctx)
	r, err := t.await(ctx, "read", func() (io.ReadCloser, error) { return t.target.Open(ctx, name) })
	if err != nil {
		cancel()
		return nil, err
	}
	// An abandoned Read may still write to its buffer, so it never gets the caller's.
	var buf []byte
	var failed error
	read := func(p []byte) (n int, err error) {
		if failed != nil {
			return 0, failed
		}
		if len(buf) < len(p) {
			buf = make([]byte, len(p))
		}
		into := buf[:len(p)]
		n, failed = t.await(ctx, "read", func() (int, error) { return r.Read(into) })
		return copy(p, into[:n]), failed
	}
	return limitedReader{bufio.NewReaderSize(readerFunc(read), partSize), func() error {
		defer cancel()
		if t.abandoned.Load() != nil {
			// Close may block as well, and the stall has already been reported.
			go r.Close()
			return nil
		}
		return t.do(ctx, "read", func(context.Context) error { return r.Close() })
	}}, nil
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

type limitedReader struct {
	io.Reader
	close func() error
}

func (r limitedReader) Close() error { return r.close() }

type limitedUpload struct {
	target *limitedTarget
	upload Upload
	// buf is a copy of the current part, which an abandoned Append may still read.
	buf []byte
}

func (u *limitedUpload) Append(ctx context.Context, part []byte) error {
	if err := u.target.abandoned.Load(); err != nil {
		return *err
	}
	u.buf = append(u.buf[:0], part...)
	return u.target.do(ctx, "upload", func(ctx context.Context) error { return u.upload.Append(ctx, u.buf) })
}

func (u *limitedUpload) Commit(ctx context.Context) error {
	return u.target.do(ctx, "upload", u.upload.Commit)
}

func (u *limitedUpload) Abort(ctx context.Context) error {
	return u.target.do(ctx, "abort", u.upload.Abort)
}

// dump runs the Dumper and cancels it if it stops producing output. Time spent
// waiting for targets does not count.
func (j Job) dump(ctx context.Context, to io.Writer) (Content, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	limit := dumpStallFactor * cmp.Or(j.Stall, defaultStall)
	timer := time.AfterFunc(limit, func() {
		cancel(fmt.Errorf("dump %w: no output for %s; check the database for long-held locks", ErrStalled, limit))
	})
	defer timer.Stop()
	content, err := j.Dumper.Dump(ctx, writer(func(p []byte) (int, error) {
		timer.Stop()
		defer timer.Reset(limit)
		return to.Write(p)
	}))
	if cause := context.Cause(ctx); err != nil && cause != nil {
		err = cause
	}
	return content, err
}
