package peer

import (
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// Stream is the name of a call whose response is two streams, like the output of a program.
type Stream[In any] string

// streamHandler is the function behind a Stream.
type streamHandler[In any] func(ctx context.Context, in In, stdout, stderr io.Writer) error

// Serve is like [Call.Serve].
func (k Stream[In]) Serve(s *Server, f streamHandler[In]) {
	limit := int64(maxBody)
	if k == Stream[In](Data) {
		limit += int64(base64.StdEncoding.EncodedLen(exchange.MaxIndexSize))
	}
	s.add(string(k), f, func(w http.ResponseWriter, r *http.Request) {
		var in In
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, limit)).Decode(&in); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		out := &frameWriter{out: w, rc: http.NewResponseController(w)}
		if k == Stream[In](Migrations) {
			out.timeout = rehearsalWriteTimeout
		}
		err := f(r.Context(), in, out.of(frameOut), out.of(frameErr))
		if r.Context().Err() == nil {
			out.end(err)
		}
	})
}

// rehearsalWriteTimeout ends the rehearsal of a caller that has stopped reading.
const rehearsalWriteTimeout = time.Minute

// Call calls the host at address.
func (k Stream[In]) Call(ctx context.Context, c *Client, address string, in In, stdout, stderr io.Writer) error {
	if c.link != nil {
		return c.deliver(ctx, address, string(k), func(ctx context.Context, f streamHandler[In]) error { return f(ctx, in, stdout, stderr) })
	}
	response, err := c.post(ctx, address, string(k), encodingJSON, in)
	if err == nil {
		err = readStreams(address, response, stdout, stderr)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", k, err)
	}
	return nil
}

// The streams are sent as frames: a one-byte kind, a four-byte
// big-endian length, and the payload. The last frame is frameEnd, whose payload
// is an error message or empty. A stream without it was truncated.
const (
	frameOut byte = iota + 1
	frameErr
	frameEnd
)

// maxFrame is the maximum payload size of a frame.
const maxFrame = 1 << 20

// frameWriter writes frames and flushes each immediately.
type frameWriter struct {
	mu  sync.Mutex
	out io.Writer
	rc  *http.ResponseController
	// timeout limits the writing of each frame, unless it is 0.
	timeout time.Duration
}

func (w *frameWriter) frame(kind byte, p []byte) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.timeout > 0 {
		if err := w.rc.SetWriteDeadline(time.Now().Add(w.timeout)); err != nil && !errors.Is(err, http.ErrNotSupported) {
			return err
		}
	}
	var head [5]byte
	head[0] = kind
	binary.BigEndian.PutUint32(head[1:], uint32(len(p)))
	if _, err := w.out.Write(head[:]); err != nil {
		return err
	}
	if _, err := w.out.Write(p); err != nil {
		return err
	}
	return w.rc.Flush()
}

// of returns a writer for one of the two streams.
func (w *frameWriter) of(kind byte) io.Writer { return half{w, kind} }

type half struct {
	*frameWriter
	kind byte
}

// Write implements io.Writer.
func (s half) Write(p []byte) (n int, err error) {
	for n < len(p) {
		part := p[n:min(len(p), n+maxFrame)]
		if err := s.frame(s.kind, part); err != nil {
			return n, err
		}
		n += len(part)
	}
	return n, nil
}

// end sends the last frame.
func (w *frameWriter) end(err error) {
	text := ""
	if err != nil {
		text = err.Error()
	}
	// If this fails, the caller reports a truncated stream.
	_ = w.frame(frameEnd, []byte(text))
}

// readStreams copies and closes a response.
func readStreams(address string, response *http.Response, stdout, stderr io.Writer) (err error) {
	defer func() { err = errors.Join(err, response.Body.Close()) }()
	if response.StatusCode != http.StatusOK {
		return &exchange.RemoteError{Address: address, Message: "answers " + response.Status}
	}
	for {
		kind, p, err := readFrame(response.Body)
		if err != nil {
			return fmt.Errorf("the response from %s was truncated: %w", address, err)
		}
		switch kind {
		case frameOut:
			_, err = stdout.Write(p)
		case frameErr:
			_, err = stderr.Write(p)
		case frameEnd:
			if len(p) > 0 {
				return &exchange.RemoteError{Address: address, Message: string(p)}
			}
			return nil
		default:
			return fmt.Errorf("invalid response from %s: unexpected frame kind %d", address, kind)
		}
		if err != nil {
			return err
		}
	}
}

func readFrame(r io.Reader) (kind byte, p []byte, err error) {
	var head [5]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return 0, nil, err
	}
	length := binary.BigEndian.Uint32(head[1:])
	if length > maxFrame {
		return 0, nil, fmt.Errorf("a frame of %d bytes", length)
	}
	p = make([]byte, length)
	_, err = io.ReadFull(r, p)
	return head[0], p, err
}
