package dump

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
)

// session is a database client that stays connected, so that all its queries
// can run in one transaction.
type session struct {
	in   *typed
	out  *bufio.Reader
	mark string
	done chan struct{}
	// stop kills the client, even in the middle of a response.
	stop   context.CancelFunc
	closed sync.Once
}

// open runs a script that starts a client, which reads SQL and prints results
// line by line.
func (t tools) open(ctx context.Context, script string, args ...string) *session {
	r, w := io.Pipe()
	ctx, stop := context.WithCancel(ctx)
	s := &session{
		in: &typed{text: make(chan string)}, out: bufio.NewReader(r), mark: "svd " + rand.Text(), done: make(chan struct{}), stop: stop,
	}
	go func() {
		defer close(s.done)
		defer stop()
		err := t.run(ctx, script, s.in, w, args...)
		if err == nil {
			err = io.ErrUnexpectedEOF
		}
		w.CloseWithError(err)
	}()
	return s
}

// ask runs statements and returns the lines that they print.
func (s *session) ask(ctx context.Context, sql string) ([]string, error) {
	return s.say(ctx, sql+"\nSELECT '"+s.mark+"';\n")
}

// send writes text to the client. If the client has exited, reading its output returns the reason.
func (s *session) send(ctx context.Context, text string) error {
	select {
	case s.in.text <- text:
	case <-s.done:
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}

// say writes text, which must make the client print the marker on a separate
// line, and returns the lines before the marker.
func (s *session) say(ctx context.Context, text string) ([]string, error) {
	if err := s.send(ctx, text); err != nil {
		return nil, err
	}
	var lines []string
	for size := 0; ; {
		line, err := s.out.ReadString('\n')
		if err != nil {
			if ctx.Err() != nil {
				err = context.Cause(ctx)
			}
			return nil, err
		}
		line = strings.TrimSuffix(line, "\n")
		if line == s.mark {
			return lines, nil
		}
		if size += len(line); size > maxMember {
			return nil, fmt.Errorf("the response from the database exceeds %d bytes", maxMember)
		}
		lines = append(lines, line)
	}
}

// one is like ask but expects exactly one line.
func (s *session) one(ctx context.Context, sql string) (string, error) {
	lines, err := s.ask(ctx, sql)
	if err == nil && len(lines) != 1 {
		err = fmt.Errorf("expected one line from the database, got %d", len(lines))
	}
	if err != nil {
		return "", err
	}
	return lines[0], nil
}

// decode parses each line as JSON.
func decode[T any](lines []string) ([]T, error) {
	all := make([]T, len(lines))
	for i, line := range lines {
		if err := json.Unmarshal([]byte(line), &all[i]); err != nil {
			return nil, fmt.Errorf("unexpected response from the database: %q: %w", line, err)
		}
	}
	return all, nil
}

func (s *session) exited() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// close closes the client's input and waits for it to exit. It is idempotent.
func (s *session) close() {
	s.closed.Do(func() {
		close(s.in.text)
		// Any error was already returned with the responses.
		_, _ = io.Copy(io.Discard, s.out)
	})
	<-s.done
}

// abort kills the client and waits for it to exit. No other goroutine may be
// waiting for a response.
func (s *session) abort() {
	s.stop()
	s.close()
}

// typed is the standard input of a session.
type typed struct {
	text chan string
	rest string
	// idle counts the empty lines since the last text.
	idle int
}

// keepaliveDelay returns the delay before the nth empty line that an idle client is sent. The goroutine
// copying the input detects that the client has exited only when it writes, and most clients that fail do so
// just after a statement.
func keepaliveDelay(n int) time.Duration { return ctxtime.Backoff(n, 20*time.Millisecond, time.Second) }

// Read implements io.Reader.
func (t *typed) Read(p []byte) (int, error) {
	if t.rest == "" {
		t.idle++
		wait := time.NewTimer(keepaliveDelay(t.idle))
		defer wait.Stop()
		select {
		case text, ok := <-t.text:
			if !ok {
				return 0, io.EOF
			}
			t.rest, t.idle = text, 0
		case <-wait.C:
			t.rest = "\n"
		}
	}
	n := copy(p, t.rest)
	t.rest = t.rest[n:]
	return n, nil
}

// marked forwards a tool's output except for the trailing marker, which the
// script prints if the tool succeeded. Truncated output has no marker.
type marked struct {
	tail
	mark string
}

var errNoEndMark = errors.New("the dump is truncated, although the dump tool reported success")

func newMarked(to io.Writer) *marked {
	mark := "svd end " + rand.Text()
	return &marked{tail{to: to, size: len(mark)}, mark}
}

func (m *marked) end() error {
	if string(m.held) != m.mark {
		return errNoEndMark
	}
	return nil
}

// tail forwards writes but holds back the last size bytes.
type tail struct {
	to   io.Writer
	size int
	held []byte
}

// Write implements io.Writer.
func (t *tail) Write(p []byte) (int, error) {
	// Forward all but the last size bytes of held followed by p.
	over := len(t.held) + len(p) - t.size
	if n := min(over, len(t.held)); n > 0 {
		if _, err := t.to.Write(t.held[:n]); err != nil {
			return 0, err
		}
		t.held = append(t.held[:0], t.held[n:]...)
		over -= n
	}
	if over > 0 {
		if _, err := t.to.Write(p[:over]); err != nil {
			return 0, err
		}
		t.held = append(t.held, p[over:]...)
		return len(p), nil
	}
	t.held = append(t.held, p...)
	return len(p), nil
}
