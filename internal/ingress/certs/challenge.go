package certs

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"
)

// challengePath is the path prefix of HTTP challenges (RFC 8555, section 8.3).
const challengePath = "/.well-known/acme-challenge/"

const (
	// challengeTimeout is the timeout for a challenge response to appear in the
	// Store. Another host may have just written it, and the CA's request can
	// arrive first.
	challengeTimeout = 2 * time.Second
	// maxWaitingChallenges limits the number of waiting challenge requests, because the
	// endpoint is public.
	maxWaitingChallenges = 64
)

// ServeHTTP responds to ACME challenges from the Store, so it works whichever
// host placed the order. It serves nothing else.
func (m *Manager) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	token, ok := strings.CutPrefix(r.URL.Path, challengePath)
	if !ok || token == "" || (r.Method != http.MethodGet && r.Method != http.MethodHead) {
		http.NotFound(w, r)
		return
	}
	answer := m.await(r.Context(), token)
	if answer == "" {
		m.Log.DebugContext(r.Context(), "a CA requested a challenge that belongs to no order", "host", r.Host)
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", "text/plain")
	_, err := io.WriteString(w, answer)
	m.Log.InfoContext(r.Context(), "served an ACME challenge", "host", r.Host, "err", err)
}

// await returns the challenge response for token, or "" on timeout.
func (m *Manager) await(ctx context.Context, token string) string {
	changed := m.Store.Changed()
	if answer := m.answer(ctx, token); answer != "" {
		return answer
	}
	if m.waiting.Add(1) > maxWaitingChallenges {
		m.waiting.Add(-1)
		return ""
	}
	defer m.waiting.Add(-1)
	ctx, cancel := context.WithTimeout(ctx, challengeTimeout)
	defer cancel()
	for {
		select {
		case <-ctx.Done():
			return ""
		case <-changed:
		}
		changed = m.Store.Changed()
		if answer := m.answer(ctx, token); answer != "" {
			return answer
		}
	}
}

func (m *Manager) answer(ctx context.Context, token string) string {
	for _, key := range m.Store.List("acme") {
		if !strings.Contains(key, "/challenge_tokens/") {
			continue
		}
		f, err := m.Store.Load(key)
		if err != nil {
			m.Log.InfoContext(ctx, "cannot read an ACME challenge response", "key", key, "err", err)
			continue
		}
		var c acme.Challenge
		if err := json.Unmarshal(f.Data, &c); err == nil && c.Token == token {
			return c.KeyAuthorization
		}
	}
	return ""
}
