package ui_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/server/auth"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/browsertest"
	"github.com/supervisord/supervisord/supervisor/api"
)

// daemon serves the real API and web UI for a fake backend. The tests with a real daemon
// are in test/e2e.
type daemon struct {
	*apitest.Backend
	url  string
	desk *auth.SignInDesk
}

// serve serves the web UI under a path prefix, as a remote browser sees it behind a proxy.
func serve(t *testing.T, b *apitest.Backend, prefix string, change ...func(*server.Options)) daemon {
	t.Helper()
	stopping := make(chan struct{})
	o := server.Options{Log: slog.New(slog.DiscardHandler), Now: b.Now, Heartbeat: 200 * time.Millisecond, SignIns: &auth.SignInDesk{}, Stopping: stopping}
	for _, c := range change {
		c(&o)
	}
	h, err := server.Handler(b.API(), o)
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(http.StripPrefix(prefix, h))
	t.Cleanup(func() {
		close(stopping)
		s.Close()
	})
	return daemon{b, s.URL + prefix + "/", o.SignIns}
}

// withReleases deploys revisions 2 and 3 of the example, which have release records.
func withReleases(t *testing.T, b *apitest.Backend) *apitest.Backend {
	t.Helper()
	b.Must(state.RegisterHost{Name: "alpha", Server: "s1", Address: "10.0.0.1", CPUs: 8, Memory: 16 << 30, Version: "1.0.0", Format: state.Format})
	for _, text := range []string{"name: first\n", "name: second\n"} {
		if _, err := b.Deploy(t.Context(), api.Deploy{Text: text, By: "tester"}); err != nil {
			t.Fatal(err)
		}
	}
	return b
}

// link returns a sign-in link for a role.
func (d daemon) link(role string) string {
	code, _ := d.desk.CodeFor(auth.Grant{Name: "tester", Role: role}, d.Now())
	return d.url + "#sign-in=" + code
}

func TestBrowserTestsCatchViolations(t *testing.T) {
	tab := browsertest.Open(t, serve(t, apitest.Example(), "").url)
	tab.Settle()
	for script, want := range map[string]string{
		`document.body.setAttribute("style", "width: 1px")`:          "Content Security Policy",
		`setTimeout(() => { document.body.innerHTML = "<b>x</b>" })`: "TrustedHTML",
		`Promise.reject(new Error("unhandled"))`:                     "unhandled",
		`fetch("v1/nothing")`:                                        "404",
	} {
		browsertest.Call[bool](tab, "() => { "+script+"; return true; }")
		got := ""
		wait.Until(t, "a complaint about "+want, func(context.Context) error {
			got += strings.Join(tab.TakeComplaints(), "\n")
			return wait.Expect(strings.Contains(got, want), "got %q", got)
		})
	}
	// The browser may report one violation twice.
	tab.Expect("Content Security Policy", "TrustedHTML")
	tab.TakeComplaints()
}

func TestPureModules(t *testing.T) {
	tab := browsertest.Open(t, serve(t, apitest.Example(), "").url)
	for _, c := range []struct{ module, call, want string }{
		{"core/format", `[undefined, 0, 0.0004, 0.0123, 0.5, 0.999, 1].map(m.percent)`, `["–","0%","<0.1%","1.2%","50%",">99%","100%"]`},
		{"core/format", `[null, 0.004, 0.256, 12.34, 1234.5, 123456].map(m.rate)`, `["–","<0.01/s","0.26/s","12.3/s","1,235/s","123K/s"]`},
		{"core/format", `[0, 1023, 1536, 2 ** 30].map(m.bytes)`, `["0 B","1023 B","1.5 KiB","1 GiB"]`},
		{"core/format", `[59.6, 61, 7200, 90000].map(m.duration)`, `["1m","1m 1s","2h","1d 1h"]`},
		{"core/format", `await import("./ui/core/clock.js").then((c) => [257400, -630].map((s) => m.relative(c.now() + s * 1000)))`,
			`["in 2d 23h","10m ago"]`},
		{"core/format", `["r:5000/a", "r:5000/a:1.2", "a@sha256:0123456789abcdef"].map(m.version)`, `["latest","1.2","0123456789ab"]`},
		{"core/format", `m.localTimes("at 2026-03-01T12:00:30Z: exit") === "at " + m.time("2026-03-01T12:00:30Z") + ": exit"`, `true`},
		{"parts/ansi", `m.spans("a\x1b[1;31mb\x1b[39mc\x1b[0md").map((s) => s.text + ":" + s.classes)`, `["a:","b:ansi-1 ansi-bold","c:ansi-bold","d:"]`},
		{"parts/ansi", `m.spans("\x1b[48;5;1;38;2;0;200;0mx\x1b[38;5;21my").map((s) => s.classes)`, `["ansi-2","ansi-4"]`},
		{"parts/ansi", `m.stripEscapes("\x1b[2J\x1b]8;;javascript:x\x07link\x1b]8;;\x1b\\\b\u202e")`, "\"link\ufffd\ufffd\""},
		{"parts/diff", `m.diffLines([..."abcde"], [..."aXcYYe"]).map(([sign, text]) => sign + text).join("")`, `" a-b+X c-d+Y+Y e"`},
		{"parts/diff", `m.diffLines([..."aa"], [..."aaa"]).map(([sign]) => sign).join("")`, `"  +"`},
		{"parts/chart", `[m.latest([1, 2, null], 10), m.latest([1, null, null], 10)]`, `[2,null]`},
	} {
		got := browsertest.Call[string](tab, `async (name) => { const m = await import("./ui/" + name + ".js"); return JSON.stringify(`+c.call+`); }`, c.module)
		if got != c.want {
			t.Errorf("%s: got %s, want %s", c.call, got, c.want)
		}
	}
}
