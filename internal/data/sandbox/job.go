package sandbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
)

const (
	// sampleEvery is the pause between samples. A shorter lock may be missed.
	sampleEvery = 40 * time.Millisecond
	// idleLimit is how long a job may run without a connection. It then probably waits for a service that the sandbox lacks.
	idleLimit = 5 * time.Minute
	// outputLag is how long the output may continue after a job has exited.
	outputLag = 5 * time.Second
)

var (
	errTimeout = errors.New(rehearsal.StoppedTimeout)
	errIdle    = errors.New(rehearsal.StoppedIdle)
)

// notStartedError marks Docker's errors, which quote no rows. The errors that wrap it may.
type notStartedError struct{ error }

// observe runs a job and measures its locks on the tables in base.
func (r *run) observe(
	ctx context.Context, copyID string, server Server, job rehearsal.Run, base rehearsal.Catalog, timeout time.Duration,
) (seen rehearsal.Observation, err error) {
	// The first sample opens the connection, so that the job cannot outrun the observer.
	if _, err := server.Sample(ctx); err != nil {
		return seen, err
	}
	id, err := r.Containers.StartJob(ctx, r.task, copyID, job.Container)
	if err != nil {
		return seen, notStartedError{fmt.Errorf("%s did not start: %w", job.Service, err)}
	}
	began := time.Now()
	seen.Base = base
	seen.Locks = rehearsal.NewLocks(base)
	running, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer time.AfterFunc(timeout, func() { stop(errTimeout) }).Stop()
	copying, stopCopying := context.WithCancel(ctx)
	defer stopCopying()
	var watchers sync.WaitGroup
	var unwatched error
	watchers.Go(func() { unwatched = watch(ctx, running, server, seen.Locks, stop) })
	if !r.order.Private {
		watchers.Go(func() { r.copyOutput(copying, id) })
	}
	seen.ExitCode, err = r.Containers.Wait(running, id)
	seen.Duration = time.Since(began)
	if cause := context.Cause(running); err != nil && (errors.Is(cause, errTimeout) || errors.Is(cause, errIdle)) {
		seen.ExitCode, seen.Stopped = -1, cause.Error()
		err = r.Containers.RemoveScratch(ctx, id)
	}
	stop(nil)
	defer time.AfterFunc(outputLag, stopCopying).Stop()
	watchers.Wait()
	if err == nil && seen.ExitCode == 0 {
		// Without all samples, the job could pass despite a long lock.
		err = unwatched
	}
	return seen, err
}

// watch adds samples to locks until running is canceled, and stops a job that stays idle. A query in
// progress uses ctx, because canceling it would close the connection.
func watch(ctx, running context.Context, server Server, locks *rehearsal.Locks, stop func(error)) error {
	sampled := time.Now()
	connected := time.Now()
	for running.Err() == nil {
		s, err := server.Sample(ctx)
		if err != nil {
			return err
		}
		now := time.Now()
		locks.Add(s, now.Sub(sampled))
		if sampled = now; s.Sessions > 0 {
			connected = now
		}
		if now.Sub(connected) > idleLimit {
			stop(errIdle)
		}
		// The loop's condition handles the cancellation.
		_ = ctxtime.Sleep(running, sampleEvery)
	}
	return nil
}

func (r *run) copyOutput(ctx context.Context, id string) {
	out := &lineWriter{line: func(text []byte) error {
		if len(text) == maxLine {
			// Redaction would not recognize the start of a secret.
			text = append(text[:bytes.LastIndexByte(text, ' ')+1], "..."...)
		}
		if len(text) > 0 {
			r.update(string(text))
		}
		return nil
	}, limit: maxLine}
	err := r.Containers.Output(ctx, id, out)
	if err = errors.Join(err, out.flush()); err != nil && ctx.Err() == nil {
		r.update("cannot read all of the job's output: " + err.Error())
	}
}

// maxLine limits a line of output.
const maxLine = 8 << 10

// lineWriter passes on complete lines, truncated to a limit. Redaction needs a secret in one piece.
type lineWriter struct {
	line    func([]byte) error
	limit   int
	partial []byte
}

// Write implements io.Writer.
func (w *lineWriter) Write(p []byte) (int, error) {
	for part := range bytes.Lines(p) {
		text, complete := bytes.CutSuffix(part, []byte("\n"))
		w.partial = append(w.partial, text[:min(len(text), w.limit-len(w.partial))]...)
		if complete {
			if err := w.flush(); err != nil {
				return 0, err
			}
		}
	}
	return len(p), nil
}

func (w *lineWriter) flush() error {
	text := w.partial
	w.partial = nil
	return w.line(text)
}
