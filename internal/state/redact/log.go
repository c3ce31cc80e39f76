package redact

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// Logger returns a logger that removes the secrets of the current state from messages
// and attributes before it passes them to log.
func Logger(log *slog.Logger, current func() (state.Cluster, <-chan struct{})) *slog.Logger {
	var cache Cache
	return slog.New(handler{log.Handler(), func() Secrets {
		c, _ := current()
		return cache.Of(c)
	}})
}

type handler struct {
	slog.Handler
	secrets func() Secrets
}

func (h handler) Handle(ctx context.Context, r slog.Record) error {
	s := h.secrets()
	clean := slog.NewRecord(r.Time, r.Level, s.Truncated(r.Message), r.PC)
	for a := range r.Attrs {
		clean.AddAttrs(s.attr(a))
	}
	return h.Handler.Handle(ctx, clean)
}

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(h.secrets().attrs(attrs)), h.secrets}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.secrets}
}

func (s Secrets) attrs(attrs []slog.Attr) []slog.Attr {
	attrs = slices.Clone(attrs)
	for i, a := range attrs {
		attrs[i] = s.attr(a)
	}
	return attrs
}

// attr replaces a value only if its text has a secret, so other values keep their type.
func (s Secrets) attr(a slog.Attr) slog.Attr {
	switch a.Value = a.Value.Resolve(); a.Value.Kind() {
	case slog.KindGroup:
		a.Value = slog.GroupValue(s.attrs(a.Value.Group())...)
	case slog.KindString, slog.KindAny:
		text := fmt.Sprintf("%+v", a.Value.Any())
		if clean := s.Truncated(text); clean != text {
			a.Value = slog.StringValue(clean)
		}
	}
	return a
}

// maxLine is the length at which LineWriter passes on a line that has not ended.
const maxLine = 1 << 20

// LineWriter removes secrets from the lines that are written to it. Call Flush at the end.
type LineWriter struct {
	To io.Writer
	// Secrets returns the current secrets, which change while a log is followed.
	Secrets func() Secrets
	partial []byte
}

// Write implements io.Writer.
func (w *LineWriter) Write(p []byte) (int, error) {
	complete := bytes.LastIndexByte(p, '\n') + 1
	if len(w.partial)+len(p) > maxLine && complete == 0 {
		complete = len(p)
	}
	if complete > 0 {
		w.partial = append(w.partial, p[:complete]...)
		if err := w.Flush(); err != nil {
			return 0, err
		}
	}
	w.partial = append(w.partial, p[complete:]...)
	return len(p), nil
}

// Flush writes the line that has not ended.
func (w *LineWriter) Flush() error {
	if len(w.partial) == 0 {
		return nil
	}
	text := w.Secrets().Text(string(w.partial))
	w.partial = w.partial[:0]
	_, err := io.WriteString(w.To, text)
	return err
}
