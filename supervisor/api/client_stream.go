package api

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// ErrStreamEnded means that the daemon closed the stream, usually because it is
// shutting down. Resuming after the last event's sequence number loses no
// events.
var ErrStreamEnded = errors.New("the event stream ended")

// maxEvent limits the length of a line in the event stream.
const maxEvent = 1 << 20

// Follow returns an iterator over the events after a sequence number, streamed
// over one connection as they occur. The iteration ends with one error: the
// context's error, ErrUnreachable, an *Error, or ErrStreamEnded. Events that
// are no longer retained are skipped.
func (c *Client) Follow(ctx context.Context, after uint64) iter.Seq2[state.Event, error] {
	return func(yield func(state.Event, error) bool) {
		r, err := c.request(ctx, http.MethodGet, "v1/events/stream", url.Values{"after": {strconv.FormatUint(after, 10)}}, nil)
		if err != nil {
			yield(state.Event{}, err)
			return
		}
		response, err := c.do(r)
		if err != nil {
			yield(state.Event{}, err)
			return
		}
		defer response.Body.Close()
		left, err := readEvents(response.Body, func(e state.Event) bool { return yield(e, nil) })
		switch {
		case left:
			return
		case ctx.Err() != nil:
			err = context.Cause(ctx)
		case err == nil || errors.Is(err, io.ErrUnexpectedEOF):
			err = ErrStreamEnded
		default:
			err = fmt.Errorf("%w: %w", ErrStreamEnded, err)
		}
		yield(state.Event{}, err)
	}
}

// readEvents reads server-sent events in this package's format until the stream
// ends or f returns false.
func readEvents(from io.Reader, f func(state.Event) bool) (left bool, err error) {
	lines := bufio.NewScanner(from)
	lines.Buffer(nil, maxEvent)
	name := ""
	data := ""
	for lines.Scan() {
		field, value, _ := strings.Cut(lines.Text(), ":")
		value = strings.TrimPrefix(value, " ")
		switch field {
		case "event":
			name = value
		case "data":
			data = value
		case "":
			if lines.Text() != "" {
				// A comment line is a heartbeat.
				continue
			}
			if name == "" && data != "" {
				var e state.Event
				if err := json.Unmarshal([]byte(data), &e); err != nil {
					return false, fmt.Errorf("read event: %w", err)
				}
				if !f(e) {
					return true, nil
				}
			}
			name = ""
			data = ""
		}
	}
	return false, lines.Err()
}

// LogsQuery selects lines from a service's log. See LogQuery.
type LogsQuery struct {
	Follow     bool
	Since      time.Time
	Tail       int
	Timestamps bool
	// Nginx selects the service's entries in the hosts' nginx logs instead.
	Nginx bool
}

// Logs writes the log lines of all instances of a service to out, each prefixed
// with "<instance> | ". An empty service selects all services. Logs returns nil
// when the logs end or the daemon stops, and the context's error if the context
// is done.
func (c *Client) Logs(ctx context.Context, service string, q LogsQuery, out io.Writer) error {
	values := url.Values{}
	if q.Follow {
		values.Set("follow", "true")
	}
	if q.Timestamps {
		values.Set("timestamps", "true")
	}
	if q.Nginx {
		values.Set("nginx", "true")
	}
	if !q.Since.IsZero() {
		values.Set("since", q.Since.Format(time.RFC3339Nano))
	}
	if q.Tail > 0 {
		values.Set("tail", strconv.Itoa(q.Tail))
	}
	path := "v1/logs"
	if service != "" {
		path += "/" + url.PathEscape(service)
	}
	r, err := c.request(ctx, http.MethodGet, path, values, nil)
	if err != nil {
		return err
	}
	response, err := c.do(r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if _, err := io.Copy(out, response.Body); err != nil {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		return fmt.Errorf("read the log of %s: %w", service, err)
	}
	if response.Trailer.Get(exchange.IncompleteTrailer) != "" {
		return errors.New("the log is incomplete; its last line has the reason")
	}
	return nil
}

// Gap is a range of requested events that are no longer retained.
type Gap struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
}
