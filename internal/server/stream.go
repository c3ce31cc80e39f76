package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// streamWriteTimeout is the timeout for each write to a stream. A slower caller is
// treated as disconnected.
const streamWriteTimeout = 10 * time.Second

// gap is the name of the event that reports events that are no longer retained.
// Its data holds the first and last missing sequence numbers.
const gap = "gap"

// stream serves GET /v1/events/stream as server-sent events. Each event has its
// sequence number as the id and a JSON-encoded state.Event as the data. The
// stream starts after the Last-Event-ID header, or else after the "after"
// parameter, or else with the next new event. If this host has not reached that
// position yet, the stream waits for it.
func (s *server) stream(w http.ResponseWriter, r *http.Request) {
	c, changed := s.backend.Current()
	last, err := position(r, c.LastEvent)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	out, err := s.beginStream(w, r)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	defer out.end()
	out.logs = s.may(r, needsRead)
	header := w.Header()
	header.Set("Content-Type", "text/event-stream; charset=utf-8")
	out.printf("retry: 1000\n\n")
	beat := time.NewTicker(s.Heartbeat)
	defer beat.Stop()
	for {
		last = out.events(c, callerOf(r).selection, last)
		if err := out.flush(); err != nil {
			s.Log.DebugContext(r.Context(), "event stream ended", "err", err)
			return
		}
		select {
		case <-r.Context().Done():
			return
		case <-s.Stopping:
			return
		case <-beat.C:
			out.printf(": alive\n\n")
		case <-changed:
			c, changed = s.backend.Current()
		}
	}
}

func position(r *http.Request, newest uint64) (uint64, error) {
	id := r.Header.Get("Last-Event-ID")
	if id == "" {
		return uintParam(r, "after", newest)
	}
	n, err := strconv.ParseUint(id, 10, 64)
	if err != nil {
		return 0, invalid("Last-Event-ID %q: expected a sequence number", id)
	}
	return n, nil
}

// streamWriter writes to a caller that may be slow or disconnected. After an
// error, it does nothing.
type streamWriter struct {
	w       http.ResponseWriter
	control *http.ResponseController
	err     error
	// logs reports whether the caller may read container output.
	logs bool
	// redact prepares a JSON document for the caller.
	redact func([]byte) []byte
	// end must be called when the stream has ended.
	end func()
}

// maxStreams limits the concurrent streams per address. Streams on the unix
// socket belong to root and are not limited.
const maxStreams = 32

// beginStream counts the stream against the quota and clears the server's read
// deadline, which would otherwise end the stream.
func (s *server) beginStream(w http.ResponseWriter, r *http.Request) (*streamWriter, error) {
	control := http.NewResponseController(w)
	if err := ifSupported(control.SetReadDeadline(time.Time{})); err != nil {
		return nil, fmt.Errorf("start stream: %w", err)
	}
	// A buffering nginx would delay events and log lines.
	w.Header().Set("X-Accel-Buffering", "no")
	out := &streamWriter{w: w, control: control, end: func() {}, redact: func(document []byte) []byte { return s.redacted(r, document) }}
	if s.Trusted {
		return out, nil
	}
	from := addressOf(r.RemoteAddr)
	if !s.open.take(from) {
		return nil, &api.Error{
			Status:  http.StatusTooManyRequests,
			Message: fmt.Sprintf("%d streams to %s are already open", maxStreams, from),
			Hint:    "close some of them, or use the unix socket",
		}
	}
	out.end = func() { s.open.leave(from) }
	return out, nil
}

func (o *streamWriter) printf(format string, args ...any) {
	if o.err == nil {
		o.deadline()
	}
	if o.err == nil {
		_, o.err = fmt.Fprintf(o.w, format, args...)
	}
}

// deadline resets the write deadline for the next write. The stream itself has
// no deadline.
func (o *streamWriter) deadline() {
	o.err = ifSupported(o.control.SetWriteDeadline(time.Now().Add(streamWriteTimeout)))
}

// ifSupported ignores the error from a connection that does not support
// deadlines.
func ifSupported(err error) error {
	if errors.Is(err, http.ErrNotSupported) {
		return nil
	}
	return err
}

func (o *streamWriter) flush() error {
	if o.err == nil {
		o.err = o.control.Flush()
	}
	return o.err
}

// events writes the selected projects' events after a position and returns the new position.
func (o *streamWriter) events(c state.Cluster, p selection, last uint64) uint64 {
	for _, e := range c.EventsAfter(last) {
		if e.Seq > last+1 {
			o.data(gap, last, api.Gap{First: last + 1, Last: e.Seq - 1})
		}
		if p.includes(e.Project) {
			o.data("", e.Seq, redactEvent(e, o.logs))
		}
		last = e.Seq
	}
	return last
}

func (o *streamWriter) data(name string, id uint64, value any) {
	text, err := json.Marshal(value)
	if err != nil {
		o.err = err
		return
	}
	if name != "" {
		o.printf("event: %s\n", name)
	}
	o.printf("id: %d\ndata: %s\n\n", id, o.redact(text))
}
