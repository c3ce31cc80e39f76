package server

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
	"github.com/supervisord/supervisord/supervisor/api"
)

// secrets returns the secrets to remove from a caller's responses. A project token gets only its
// project's data, in which redacting other projects' secrets would confirm guesses.
func (s *server) secrets(ctx context.Context) redact.Secrets {
	c, _ := s.backend.Current()
	if who, ok := ctx.Value(callerKey{}).(*caller); ok && who.limited() {
		p, _ := c.Projects.Get(who.project)
		return who.secrets.Of(state.Cluster{Spec: p.Spec, Releases: p.Releases, Hosts: c.Hosts})
	}
	return s.known.Of(c)
}

// redacted returns a JSON response without secrets, and without container output unless
// the caller may read logs.
func (s *server) redacted(r *http.Request, document []byte) []byte {
	// A query that cannot be decoded is not repeated in decoded form either.
	query, _ := url.QueryUnescape(r.URL.RawQuery)
	sent := r.URL.Path + " " + r.URL.RawQuery + " " + query + " " + r.Header.Get("Last-Event-ID") + " " + r.Method
	return s.secrets(r.Context()).Except(sent).JSON(document, callerOf(r).has(needsRead))
}

// redactedLogs removes secrets from the logs of callers other than administrators, who
// can read the secrets anyway. It acts before lines are filtered, so that a search cannot
// find a secret either.
type redactedLogs struct {
	InstanceBackend
	secrets func(context.Context) redact.Secrets
}

func (l redactedLogs) Logs(ctx context.Context, q api.LogQuery, stdout, stderr io.Writer) error {
	if c, ok := ctx.Value(callerKey{}).(*caller); ok && c.has(needsAdmin) {
		return l.InstanceBackend.Logs(ctx, q, stdout, stderr)
	}
	secrets := func() redact.Secrets { return l.secrets(ctx) }
	out := &redact.LineWriter{To: stdout, Secrets: secrets}
	errs := &redact.LineWriter{To: stderr, Secrets: secrets}
	err := l.InstanceBackend.Logs(ctx, q, out, errs)
	return errors.Join(err, out.Flush(), errs.Flush())
}
