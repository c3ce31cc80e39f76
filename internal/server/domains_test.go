package server_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestCustomerDomains(t *testing.T) {
	d := newDaemon(t, upgraded())
	d.Certify()
	d.ListDomains()
	reader := d.token("app", state.APIRead)
	for _, k := range []struct {
		key, request string
		status       int
		has, lacks   string
	}{
		{"", "GET /v1/certs", 200, `"counts":{"ordering":1,"serving":1,"skipped":1,"waiting_for_dns":1}`, "waiting.test"},
		{"", "GET /v1/status", 200, "domains_shrank", "waiting.test"},
		{"", "GET /metrics/cluster", 200, "certificate_state", "served.test"},
		{reader, "GET /v1/certs", 200, `{"name":"waiting.test","state":"waiting_for_dns","reason":"it has no A`, "chain"},
		{reader, "GET /v1/domains/B%C3%BCcher.test.", 200, `"state":"ordering"`, "reason"},
		{reader, "GET /v1/domains/*.test", 200, `"state":"skipped"`, "not_after"},
		{reader, "GET /v1/domains/other.test", 404, "does not list", "state"},
		{fileToken, "POST /v1/certs/waiting.test/renew", 200, `"service":"shop"`, "error"},
		{fileToken, "POST /v1/certs/other.test/renew", 404, "no hostname", "state"},
		{fileToken, "POST /v1/domains/acknowledge", 200, `"held":3`, "names"},
	} {
		method, path, _ := strings.Cut(k.request, " ")
		w := respond(d.tcp, request(t, method, path, map[string]string{http.MethodPost: "{}"}[method], k.key, false))
		if body := w.Body.String(); w.Code != k.status || !strings.Contains(body, k.has) || strings.Contains(body, k.lacks) {
			t.Errorf("%s: got %d %.600s, want %d with %q and without %q", k.request, w.Code, body, k.status, k.has, k.lacks)
		}
	}
	c, _ := d.Current()
	if waiting, _ := c.Domains.Get("waiting.test"); !waiting.Order.Demanded || c.DomainList.Acknowledged != 3 {
		t.Errorf("got %+v and %+v", waiting, c.DomainList)
	}
}

func TestDomainThatNoHostServesIsFailing(t *testing.T) {
	d := newDaemon(t, upgraded())
	d.Certify()
	d.ListDomains()
	wants := func(path, text string) {
		t.Helper()
		if body := respond(d.tcp, request(t, http.MethodGet, path, "", fileToken, false)).Body.String(); !strings.Contains(body, text) {
			t.Errorf("%s lacks %s: %.300s", path, text, body)
		}
	}
	d.Report(api.HealthReport{At: d.Now(), Components: []api.Component{{Name: "domains_offline", Status: api.Degraded, Detail: "no Lua"}}})
	d.Must(state.RegisterHost{Name: "other", Format: state.Format})
	wants("/v1/status", `"key":"domains_offline","severity":"error"`)
	wants("/v1/domains/served.test", `"state":"serving"`)

	c, _ := d.Current()
	d.SetLocal(func(l *api.Local) {
		l.Facts = map[string]problems.Facts{}
		for name := range c.Hosts.All() {
			l.Facts[name] = problems.Facts{Checks: []problems.Check{{Name: "domains_offline"}}}
		}
	})
	wants("/v1/domains/served.test", `"state":"failing"`)
	wants("/v1/certs", `"failing":1`)
}
