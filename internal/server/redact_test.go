package server_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
)

// The state may hold text that an earlier version recorded without redacting it.
func TestResponsesAreRedacted(t *testing.T) {
	d := newDaemon(t, upgraded())
	c, _ := d.Current()
	_, first, _ := c.Instances.First()
	d.Must(
		state.Fail{ID: first.ID, Reason: "GET /health: 503: " + text.Quote("stack trace with "+apitest.Secret)},
		state.ReportSpecError{Host: "alpha", Problem: `url "http://u:other-password@host" is invalid`},
	)
	d.Say(first.ID, "2026-03-01T12:00:59Z key is "+apitest.Secret)
	read, shown := d.token("a", state.APIRead), 0
	for _, route := range documented(t) {
		if route.Method != http.MethodGet {
			continue
		}
		path := route.Fill(map[string]string{"services": "backend", "logs": "backend", "instances": first.Name, "hosts": "alpha"})
		if route.Streams() {
			path += "?after=0"
		}
		for _, key := range []string{"", read} {
			body := respond(d.tcp, request(t, route.Method, path, "", key, route.Streams())).Body.String()
			if strings.Contains(body, apitest.Secret) || strings.Contains(body, "other-password") || (key == "" && strings.Contains(body, "stack trace")) {
				t.Errorf("%s with token %q reveals too much: %s", route, key, body)
			}
			if strings.Contains(body, "503: «stack trace with [redacted]»") {
				shown++
			}
		}
	}
	if shown < 3 {
		t.Errorf("%d routes show the output to the read role, want at least the events, their stream and the instance", shown)
	}
	for key, want := range map[string]string{read: "key is [redacted]", fileToken: "key is " + apitest.Secret} {
		if body := respond(d.tcp, request(t, http.MethodGet, "/v1/logs/backend", "", key, false)).Body.String(); !strings.Contains(body, want) {
			t.Errorf("the log lacks %q:\n%s", want, body)
		}
	}
}

func TestRedactionDoesNotConfirmAGuess(t *testing.T) {
	d := newDaemon(t, upgraded())
	for _, path := range []string{"/v1/services/", "/nothing/", "/v1/series?service=", "/v1/events?limit=", "/v1/backups?service="} {
		if body := ask(d.tcp, http.MethodGet, path+apitest.Secret, "").Body.String(); strings.Contains(body, "[redacted]") {
			t.Errorf("%s: %s", path, body)
		}
	}
	if body := ask(d.tcp, http.MethodPost, "/v1/sign-in", `{"`+apitest.Secret+`": 1}`).Body.String(); strings.Contains(body, "[redacted]") {
		t.Errorf("a body: %s", body)
	}
}
