package server

import (
	"context"
	"encoding/json"
	"sync"
	"time"
)

// logEntry is one line of a response to GET /v1/logs?format=json. It is a log line, a
// notice, or the mark after the existing lines.
type logEntry struct {
	At time.Time `json:"at,omitzero"`
	// Source is the instance, or the host for nginx's logs. Failed is set if the instance
	// had failed when its log was opened.
	Source string `json:"source,omitempty"`
	Failed bool   `json:"failed,omitempty"`
	// Level is omitted if the line states none.
	Level string `json:"level,omitempty"`
	Text  string `json:"text,omitempty"`
	// Notice reports that a log could not be read.
	Notice string `json:"notice,omitempty"`
	// CaughtUp follows the existing lines. Omitted counts the earlier matching lines that
	// exceeded the limit.
	CaughtUp bool `json:"caught_up,omitempty"`
	Omitted  int  `json:"omitted,omitempty"`
}

// self is the prefix of a notice in a text response.
const self = "supervisord"

// maxHeldBytes bounds the text that a request with a limit holds in memory.
const maxHeldBytes = 4 << 20

// lineWriter filters and formats lines from several goroutines for one response. If the
// caller has disconnected, it cancels the entire response.
type lineWriter struct {
	mu      sync.Mutex
	out     *streamWriter
	cancel  context.CancelFunc
	request logRequest
	// told records the errors already reported about logs, because an
	// unreachable host would repeat the same error for each of its logs.
	told map[string]bool
	// held has the latest existing lines if the request has a limit.
	held               []logLine
	heldBytes, omitted int
}

// begin flushes the headers, so that the caller sees immediately that the
// stream is open.
func (o *lineWriter) begin() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.out.deadline()
	return o.flush()
}

// beat writes a keepalive line if the caller requested keepalives.
func (o *lineWriter) beat() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.request.alive {
		o.out.printf("\n")
		// A failure cancels the response.
		_ = o.flush()
	}
}

// line writes a line if it passes the filter.
func (o *lineWriter) line(l logLine) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.selects(&l) {
		return nil
	}
	o.print(l)
	return o.flush()
}

// existing is like line, but buffers the line. If the request has a limit, it holds the line until endExisting.
func (o *lineWriter) existing(l logLine) error {
	if l.notice {
		return o.line(l)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if !o.selects(&l) {
		return nil
	}
	if o.request.limit == 0 {
		o.print(l)
		return o.cancelAfter(o.out.err)
	}
	o.held, o.heldBytes = append(o.held, l), o.heldBytes+len(l.text)
	for len(o.held) > o.request.limit || o.heldBytes > maxHeldBytes {
		o.heldBytes -= len(o.held[0].text)
		o.held, o.omitted = o.held[1:], o.omitted+1
	}
	return nil
}

// endExisting writes the held lines and the mark that follows them.
func (o *lineWriter) endExisting() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, l := range o.held {
		o.print(l)
	}
	o.held = nil
	if o.request.json {
		o.printJSON(logEntry{CaughtUp: true, Omitted: o.omitted})
	}
	return o.flush()
}

// selects reports whether to write a line, and sets its level.
func (o *lineWriter) selects(l *logLine) (ok bool) {
	switch {
	case l.notice:
		ok = !o.told[l.text]
		o.told[l.text] = true
	case o.request.json || !o.request.filter.All():
		l.level, ok = o.request.filter.Match(l.from.name, l.text)
	default:
		ok = true
	}
	return ok
}

func (o *lineWriter) print(l logLine) {
	if o.request.json {
		entry := logEntry{At: l.at, Source: l.from.name, Failed: l.from.failed, Level: l.level.String(), Text: l.text}
		if l.notice {
			entry = logEntry{Notice: l.text}
		}
		o.printJSON(entry)
		return
	}
	name := l.from.name
	text := l.text
	if l.notice {
		name = self
	}
	if o.request.Timestamps && !l.at.IsZero() {
		text = l.at.Format(time.RFC3339Nano) + " " + text
	}
	o.out.printf("%s | %s\n", name, text)
}

func (o *lineWriter) printJSON(e logEntry) {
	text, err := json.Marshal(e)
	if err != nil {
		o.out.err = err
		return
	}
	o.out.printf("%s\n", text)
}

func (o *lineWriter) flush() error { return o.cancelAfter(o.out.flush()) }

// cancelAfter cancels the response if a write has failed, and returns the error.
func (o *lineWriter) cancelAfter(err error) error {
	if err != nil {
		o.cancel()
	}
	return err
}
