package session

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
)

// ErrCutOff means that a session ended without a result, because the connection
// was lost or the remote daemon stopped.
var ErrCutOff = errors.New("the session was interrupted")

// Talk runs a session over the request r and returns its result. It sends the
// frames from in until in is closed or the session ends, and passes the
// received frames to out. If the server does not accept the session, Talk
// returns the error from do unchanged.
func Talk(do func(*http.Request) (*http.Response, error), r *http.Request, o Order, in <-chan Frame, out Sink) (End, error) {
	ctx, cancel := context.WithCancel(r.Context())
	body, send := io.Pipe()
	r = r.WithContext(ctx)
	r.Body = body
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	defer body.Close()
	accepted := make(chan struct{})
	sending.Go(func() { forward(ctx, o, accepted, in, send) })
	response, err := do(r)
	if err != nil {
		return End{}, err
	}
	defer response.Body.Close()
	close(accepted)
	for {
		f, err := ReadFrame(response.Body)
		switch {
		case r.Context().Err() != nil:
			return End{}, context.Cause(r.Context())
		case err != nil:
			return End{}, fmt.Errorf("%w: %w", ErrCutOff, err)
		case f.Kind == FrameEnd:
			var end End
			if err := json.Unmarshal(f.Data, &end); err != nil {
				return End{}, fmt.Errorf("read the end of the session: %w", err)
			}
			return end, nil
		}
		if err := out.Frame(f); err != nil {
			return End{}, err
		}
	}
}

// forward sends the order and the subsequent frames. It leaves the request body
// open, because closing it would signal that the caller is gone.
func forward(ctx context.Context, o Order, accepted <-chan struct{}, in <-chan Frame, body *io.PipeWriter) {
	w := NewWriter(body, nil)
	// If sending fails, the response has the reason.
	err := w.Value(FrameOrder, o)
	if err == nil {
		// Wait for acceptance. A daemon that rejects the session closes the
		// connection, and a failed write would hide its reason.
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-accepted:
		}
	}
	for err == nil {
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case f, open := <-in:
			if !open {
				in = nil
				continue
			}
			err = w.Frame(f)
		}
	}
	_ = body.CloseWithError(err)
}
