package session

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"
)

// Request is the server side of a session.
type Request struct {
	Order   Order
	w       http.ResponseWriter
	r       *http.Request
	control *http.ResponseController
}

// NewRequest wraps an HTTP request that starts a session. The caller must call
// Close.
func NewRequest(w http.ResponseWriter, r *http.Request) *Request {
	return &Request{w: w, r: r, control: http.NewResponseController(w)}
}

// Accept reads the session's order into q.Order.
func (q *Request) Accept() error {
	if err := ifSupported(q.control.EnableFullDuplex()); err != nil {
		return fmt.Errorf("start a session: %w", err)
	}
	f, err := ReadFrame(q.r.Body)
	if err == nil && f.Kind != FrameOrder {
		err = fmt.Errorf("it starts with a frame of kind %d", f.Kind)
	}
	if err == nil {
		err = json.Unmarshal(f.Data, &q.Order)
	}
	if err != nil {
		return fmt.Errorf("read the session request: %w", err)
	}
	return nil
}

// Close stops reading the request. Otherwise the server would wait for the
// caller's next input.
func (q *Request) Close() {
	// This fails only if the connection is already closed.
	_ = q.control.SetReadDeadline(time.Unix(1, 0))
}

// Run serves the session by calling do, which receives the caller's frames from
// in and writes to out. If the caller disconnects, in is closed and the context
// is canceled.
func (q *Request) Run(ctx context.Context, do func(ctx context.Context, in <-chan Frame, out *Writer) (code int, err error)) error {
	if err := errors.Join(ifSupported(q.control.SetReadDeadline(time.Time{})), ifSupported(q.control.SetWriteDeadline(time.Time{}))); err != nil {
		return fmt.Errorf("start a session: %w", err)
	}
	q.w.Header().Set("Content-Type", "application/octet-stream")
	q.w.WriteHeader(http.StatusOK)
	if err := q.control.Flush(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	in := make(chan Frame)
	var reading sync.WaitGroup
	reading.Go(func() {
		defer cancel()
		defer close(in)
		for {
			f, err := ReadFrame(q.r.Body)
			if err != nil {
				return
			}
			select {
			case in <- f:
			case <-ctx.Done():
				return
			}
		}
	})
	out := NewWriter(q.w, q.control.Flush)
	end := End{}
	code, err := do(ctx, in, out)
	if end.Code = code; err != nil {
		end.Error = err.Error()
	}
	err = out.Value(FrameEnd, end)
	cancel()
	q.Close()
	reading.Wait()
	return err
}

// ifSupported ignores the error for a setting that the connection does not
// support.
func ifSupported(err error) error {
	if errors.Is(err, http.ErrNotSupported) {
		return nil
	}
	return err
}
