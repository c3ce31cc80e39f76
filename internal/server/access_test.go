package server_test

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/server/auth"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/supervisor/api"
)

const (
	fileToken   = "the-token-in-the-file"
	deployImage = `{"images": {"backend": "acme/backend:1.5"}}`
)

// daemon is a host's two handlers.
type daemon struct {
	*apitest.Backend
	t           *testing.T
	socket, tcp http.Handler
	trail       *auth.Trail
}

// upgraded returns the example with a host that supports the current format.
func upgraded() *apitest.Backend {
	b := apitest.Example()
	b.Must(state.RegisterHost{
		Name: "alpha", Server: "s1", Address: "10.0.0.1", CPUs: 8, Memory: 16 << 30, Version: "1.0.0", Format: state.Format,
	})
	return b
}

func newDaemon(t *testing.T, b *apitest.Backend, change ...func(*server.Options)) daemon {
	d, desk := daemon{Backend: b, t: t, trail: auth.NewTrail(b, quiet())}, &auth.SignInDesk{}
	shared := func(o *server.Options) { o.SignIns, o.Page, o.Audit = desk, "http://127.0.0.1:9370/", d.trail }
	d.socket = handler(b, shared)
	d.tcp = handler(b, append(change, shared, func(o *server.Options) { o.Trusted, o.Token = false, fileToken })...)
	return d
}

func (d daemon) token(name string, role state.APIRole) string {
	d.t.Helper()
	body := fmt.Sprintf(`{"name": %q, "role": %q, "ttl_seconds": 86400}`, name, role)
	return decoded[api.AccessToken](d.t, ask(d.socket, http.MethodPost, "/v1/api-tokens", body)).Token
}

// session signs a browser in with a link that key has requested.
func (d daemon) session(key string) string {
	d.t.Helper()
	code := decoded[api.SignInCode](d.t, respond(d.tcp, request(d.t, http.MethodPost, "/v1/sign-in/code", "", key, false)))
	return decoded[api.SignedIn](d.t, ask(d.tcp, http.MethodPost, "/v1/sign-in", `{"code": "`+code.Code+`"}`)).Key
}

// expect sends a request over TCP and checks its status.
func (d daemon) expect(want int, key, method, path, body string) {
	d.t.Helper()
	if w := respond(d.tcp, request(d.t, method, path, body, key, false)); w.Code != want {
		d.t.Errorf("%s %s %s: got %d %s, want %d", method, path, body, w.Code, w.Body, want)
	}
}

func TestEveryRouteAgainstEveryRole(t *testing.T) {
	routes := documented(t)
	// These are the only changes that do not require the admin role.
	exceptions := map[string]string{
		"POST /v1/sign-in": "none", "POST /v1/sign-in/code": "read", "DELETE /v1/sign-in": "read",
		"POST /v1/deploy": "deploy", "POST /v1/deploy/dry-run": "deploy",
		"POST /v1/deploy/rehearse": "rehearse", "POST /v1/images": "rehearse", "POST /v1/images/check": "rehearse",
	}
	for _, r := range routes {
		if r.Method != http.MethodGet && r.Role != "admin" && r.Role != exceptions[r.String()] {
			t.Errorf("%s requires only the %s role", r, r.Role)
		}
		if r.Role == "none" && strings.HasPrefix(r.Path, "/v1/") &&
			!slices.Contains([]string{"/v1/sign-in", "/v1/whoami", "/v1/openapi.json"}, r.Path) {
			t.Errorf("%s ignores --require-token", r)
		}
	}
	ranks := []string{"none", "view", "read", "rehearse", "deploy", "admin"}
	for _, requireToken := range []bool{false, true} {
		anonymous := map[bool]string{false: "view", true: "none"}[requireToken]
		for _, c := range []struct {
			name, role string
			key        func(daemon) string
		}{
			{"anonymous", anonymous, func(daemon) string { return "" }},
			{"wrong token", anonymous, func(daemon) string { return "svd_WRONG" }},
			{"expired token", anonymous, func(d daemon) string { defer d.Advance(25 * time.Hour); return d.token("a", state.APIAdmin) }},
			{"revoked token", anonymous, func(d daemon) string {
				defer d.Must(state.RevokeAPIToken{Name: "a"})
				return d.token("a", state.APIAdmin)
			}},
			{"read", "read", func(d daemon) string { return d.token("a", state.APIRead) }},
			{"rehearse", anonymous, func(d daemon) string { return d.token("a", state.APIRehearse) }},
			{"deploy", "deploy", func(d daemon) string { return d.token("a", state.APIDeploy) }},
			{"admin", "admin", func(d daemon) string { return d.token("a", state.APIAdmin) }},
			{"token file", "admin", func(daemon) string { return fileToken }},
			{"read session", "read", func(d daemon) string { return d.session(d.token("a", state.APIRead)) }},
			{"deploy session", "deploy", func(d daemon) string { return d.session(d.token("a", state.APIDeploy)) }},
			{"admin session", "admin", func(d daemon) string { return d.session(fileToken) }},
		} {
			t.Run(fmt.Sprintf("%s, require-token=%v", c.name, requireToken), func(t *testing.T) {
				d := newDaemon(t, upgraded(), func(o *server.Options) { o.RequireToken = requireToken })
				for _, route := range routes {
					// A request can revoke its credential, so each gets a new one after the last has expired.
					d.Advance(25 * time.Hour)
					w := respond(d.tcp, request(t, route.Method, route.Fill(nil), deployImage, c.key(d), true))
					allowed := slices.Index(ranks, c.role) >= slices.Index(ranks, route.Role)
					// The rehearse role has no rank.
					allowed = allowed || c.name == route.Role
					if strings.HasSuffix(c.name, "session") && (route.String() == "POST /v1/sign-in/code" || route.String() == "POST /v1/api-tokens") {
						allowed = false
					}
					if (w.Code != http.StatusForbidden) != allowed {
						t.Errorf("%s requires %s: got %d %.200s", route, route.Role, w.Code, w.Body)
					}
				}
			})
		}
	}
}

func TestDeployRoleChangesOnlyImages(t *testing.T) {
	d := newDaemon(t, upgraded())
	key := d.token("ci", state.APIDeploy)
	before, _ := d.Current()
	for body, want := range map[string]int{
		`{}`:                       http.StatusForbidden,
		`{"text": "services: {}"}`: http.StatusForbidden,
		`{"images": {"backend": "a:2"}, "text": "services: {}"}`: http.StatusForbidden,
		`{"images": {"backend": "a:2"}, "no_backup": true}`:      http.StatusForbidden,
		`{"images": {"backend": "a:2"}, "confirm": {}}`:          http.StatusForbidden,
		`{"images": {"backend": "a:${API_KEY}"}}`:                http.StatusBadRequest,
		`{"images": {"backend": "a:2\n    privileged: true"}}`:   http.StatusBadRequest,
	} {
		d.expect(want, key, http.MethodPost, "/v1/deploy", body)
	}
	if after, _ := d.Current(); after.Spec.Revision != before.Spec.Revision {
		t.Errorf("a denied deploy created revision %d", after.Spec.Revision)
	}
	d.expect(http.StatusOK, key, http.MethodPost, "/v1/deploy",
		`{"images": {"backend": "registry.example.com:5000/acme/backend:1.5"}, "only": true, "pull": true}`)
}

func TestTokensAreStoredHashed(t *testing.T) {
	d := newDaemon(t, upgraded())
	key := d.token("ci", state.APIRead)
	c, _ := d.Current()
	var snapshot bytes.Buffer
	if _, err := c.WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	list := ask(d.socket, http.MethodGet, "/v1/api-tokens", "").Body.String()
	if strings.Contains(snapshot.String()+list, strings.TrimPrefix(key, "svd_")) {
		t.Error("the state or the list contains the token")
	}
	stored, _ := c.Access.Tokens.Get("ci")
	d.expect(http.StatusForbidden, stored.Hash, http.MethodGet, "/v1/volumes", "")
	d.expect(http.StatusOK, key, http.MethodGet, "/v1/volumes", "")
}

func TestTokensWaitForOlderHosts(t *testing.T) {
	b := apitest.Example()
	b.Must(state.RegisterHost{Name: "old", Server: "s9", Version: "0.24.0", Format: stateformat.Floor - 1})
	w := ask(handler(b), http.MethodPost, "/v1/api-tokens", `{"name": "ci", "role": "read"}`)
	if w.Code != http.StatusConflict || !strings.Contains(w.Body.String(), "old runs 0.24.0") {
		t.Errorf("got %d %s", w.Code, w.Body)
	}
}

func TestStreamsEndWithTheirCredential(t *testing.T) {
	revoke := func(d daemon, _ string) { d.Must(state.RevokeAPIToken{Name: "a"}) }
	partition := func(d daemon, _ string) { d.SetLocal(func(l *api.Local) { l.Connected = false }) }
	for _, c := range []struct {
		name    string
		session bool
		end     func(d daemon, key string)
		status  int
	}{
		{"token revoked", false, revoke, http.StatusForbidden},
		{"token expired", false, func(d daemon, _ string) { d.Advance(24 * time.Hour) }, http.StatusForbidden},
		{"token replaced", false, func(d daemon, key string) { revoke(d, key); d.token("a", state.APIRead) }, http.StatusForbidden},
		{"token on a partitioned host", false, partition, http.StatusServiceUnavailable},
		{"session's token revoked", true, revoke, http.StatusForbidden},
		{"session's token on a partitioned host", true, partition, http.StatusServiceUnavailable},
		{"session expired", true, func(d daemon, _ string) { d.Advance(auth.KeyTTL) }, http.StatusForbidden},
		{
			"signed out", true, func(d daemon, key string) { d.expect(http.StatusOK, key, http.MethodDelete, "/v1/sign-in", "") },
			http.StatusForbidden,
		},
		{
			"signed out on another host", true,
			func(d daemon, _ string) { ask(handler(d.Backend), http.MethodDelete, "/v1/sign-ins", "") }, http.StatusForbidden,
		},
	} {
		for _, path := range []string{"/v1/logs/backend?follow=true", "/v1/events/stream"} {
			t.Run(c.name+" "+path, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					d := newDaemon(t, upgraded())
					key := d.token("a", state.APIRead)
					if c.session {
						key = d.session(key)
					}
					ended := make(chan int, 1)
					go func() { ended <- respond(d.tcp, request(t, http.MethodGet, path, "", key, false)).Code }()
					if time.Sleep(time.Minute); len(ended) > 0 {
						t.Fatalf("the stream ended early with status %d", <-ended)
					}
					c.end(d, key)
					if time.Sleep(11 * time.Second); len(ended) == 0 {
						t.Error("the stream is still open")
					}
					d.expect(c.status, key, http.MethodGet, "/v1/volumes", "")
				})
			})
		}
	}
}

func TestFollowingALogFailsIfTheTokenIsRevoked(t *testing.T) {
	d := newDaemon(t, upgraded())
	c := client(t, api.Target{URL: serve(t, d.tcp).URL, Token: d.token("a", state.APIRead)})
	lines, out := io.Pipe()
	go func() { out.CloseWithError(c.Logs(t.Context(), "backend", api.LogsQuery{Follow: true}, out)) }()
	if _, err := lines.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	d.Must(state.RevokeAPIToken{Name: "a"})
	if rest, err := io.ReadAll(lines); err == nil || !strings.Contains(err.Error(), "incomplete") ||
		!strings.Contains(string(rest), "was revoked") {
		t.Errorf("the log ended with %v:\n%s", err, rest)
	}
}

func TestPartitionedHostAcceptsLocalCredentials(t *testing.T) {
	d := newDaemon(t, upgraded())
	d.SetLocal(func(l *api.Local) { l.Connected = false })
	d.LoseLeader()
	d.expect(http.StatusOK, fileToken, http.MethodGet, "/v1/logs", "")
	key := d.session(fileToken)
	d.expect(http.StatusOK, key, http.MethodGet, "/v1/logs", "")
	d.expect(http.StatusServiceUnavailable, fileToken, http.MethodDelete, "/v1/sign-ins", "")
	d.expect(http.StatusForbidden, key, http.MethodGet, "/v1/logs", "")
}

func TestSessionDoesNotOutlastItsToken(t *testing.T) {
	d := newDaemon(t, upgraded())
	token := d.token("a", state.APIDeploy)
	d.Advance(23 * time.Hour)
	id := decoded[api.Identity](t, respond(d.tcp, request(t, http.MethodGet, "/v1/whoami", "", d.session(token), false)))
	if id.Name != "token a via the web UI" || id.Role != "deploy" || id.Kind != "session" || !id.Expires.Equal(d.Now().Add(time.Hour)) {
		t.Errorf("got %+v", id)
	}
}

func TestFailedAuthenticationIsLoggedAndLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		d := newDaemon(t, upgraded(), func(o *server.Options) { o.Log = slog.New(slog.NewTextHandler(&log, nil)) })
		named := d.token("a", state.APIRead)
		try := func(from, key string, want int, delay time.Duration) {
			t.Helper()
			r, start := request(t, http.MethodGet, "/v1/volumes", "", key, false), time.Now()
			r.RemoteAddr = from + ":1234"
			if w := respond(d.tcp, r); w.Code != want || time.Since(start) != delay {
				t.Fatalf("%s from %s: got %d after %v, want %d after %v", key, from, w.Code, time.Since(start), want, delay)
			}
		}
		for n := range 300 {
			if n < 10 {
				try("127.0.0.1", "a-guess", http.StatusForbidden, 0)
			} else {
				try("127.0.0.1", "a-guess", http.StatusTooManyRequests, time.Second)
			}
		}
		if text := log.String(); strings.Count(text, "authentication failed") != 11 ||
			!strings.Contains(text, "from=127.0.0.1") || strings.Contains(text, "a-guess") {
			t.Errorf("want 11 lines with the address and without the token:\n%s", text)
		}
		try("127.0.0.1", named, http.StatusOK, 0)
		try("127.0.0.1", fileToken, http.StatusOK, time.Second)
		try("127.0.0.2", fileToken, http.StatusOK, 0)
		d.Advance(time.Minute)
		try("127.0.0.1", "a-guess", http.StatusForbidden, 0)
	})
}
