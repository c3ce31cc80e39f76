package server_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/supervisord/supervisord/internal/observe/health"
	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/supervisor/api"
)

func certified() *apitest.Backend {
	b := apitest.Example()
	b.Certify()
	return b
}

func TestCertificatesEndpoint(t *testing.T) {
	for name, b := range map[string]*apitest.Backend{"certs": certified(), "certs_none": apitest.Example(), "certs_empty": apitest.New()} {
		w := ask(handler(b), http.MethodGet, "/v1/certs", "")
		golden(t, name+".json", fmt.Appendf(nil, "/v1/certs → %d\n%s", w.Code, pretty(t, w.Body.Bytes())))
		if strings.Contains(w.Body.String(), "null") {
			t.Errorf("%s: %s", name, w.Body)
		}
	}
}

func TestCertificatesAfterAChangeOfMode(t *testing.T) {
	b := certified()
	c, _ := b.Current()
	c.Spec.Services["shop"].Ingress.TLS, c.Spec.Services["office"].Ingress.TLS = "manual", "auto"
	byName := map[string]api.Cert{}
	var all api.Certs
	if err := json.Unmarshal(ask(handler(b), http.MethodGet, "/v1/certs", "").Body.Bytes(), &all); err != nil {
		t.Fatal(err)
	}
	for _, cert := range all.Certs {
		byName[cert.Name] = cert
	}
	own := byName["own.example.com"]
	if want := own.NotBefore.Add(own.NotAfter.Sub(own.NotBefore) / 3 * 2); !own.Imported || !own.NextAttempt.Equal(want) || !own.RenewAt.Equal(want) {
		t.Errorf("imported, then auto: %+v, want an order at %s", own, want)
	}
	if old := byName["old.example.com"]; !old.RenewAt.IsZero() || !old.NextAttempt.IsZero() || old.Error != "" || old.Failures != 0 {
		t.Errorf("ordered, then manual: %+v, want no renewal and no failed order", old)
	}
	if _, detail, _ := health.CertsHealth(c, b.Now(), nil); strings.Contains(detail, "unauthorized") {
		t.Errorf("the health shows an order of a manual hostname: %s", detail)
	}
}

func TestResponsesOmitSealedSecrets(t *testing.T) {
	h := handler(certified())
	paths := []string{"/v1/certs", "/metrics", "/metrics/cluster"}
	for _, path := range answers() {
		paths = append(paths, path)
	}
	for _, path := range paths {
		body := ask(h, http.MethodGet, path, "").Body.String()
		// The example seals its secret without a key, so check both encodings.
		if strings.Contains(body, apitest.Secret) || strings.Contains(body, "Y29ycmVjdC1ob3JzZS") {
			t.Errorf("%s shows a sealed text", path)
		}
	}
}

func TestMetricsOfCertificates(t *testing.T) {
	text := scrape(t, handler(certified()))
	var out []byte
	for line := range bytes.Lines(own(text)) {
		if bytes.Contains(line, []byte("certificate")) {
			out = append(out, line...)
		}
	}
	golden(t, "metrics_certs.txt", out)
	problems, err := promlint.New(bytes.NewReader(text)).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		if strings.Contains(p.Metric, "certificate") {
			t.Errorf("%s: %s", p.Metric, p.Text)
		}
	}
}

func TestChangesOfCertificates(t *testing.T) {
	b := certified()
	trusted := handler(b, func(o *server.Options) { o.Trusted = true })
	for name, tc := range map[string]struct {
		path, body string
		code       int
		want       string
	}{
		"renew":                 {"/v1/certs/WWW.example.com/renew", "{}", http.StatusOK, `"next_attempt":`},
		"renew a stranger":      {"/v1/certs/x.example.com/renew", "{}", http.StatusNotFound, `no hostname \"x.example.com\" with tls`},
		"renew what is brought": {"/v1/certs/own.example.com/renew", "{}", http.StatusConflict, "must be imported"},
		"import":                {"/v1/certs/missing.example.com/import", `{"cert":"PEM","key":"` + apitest.Secret + `"}`, http.StatusOK, `"issuer":"Own CA"`},
		"import what is wrong":  {"/v1/certs/own.example.com/import", `{"cert":"wrong","key":"` + apitest.Secret + `"}`, http.StatusUnprocessableEntity, "not for own.example.com"},
		"import a wildcard":     {"/v1/certs/*.preview.test/import", `{"cert":"PEM","key":"x"}`, http.StatusOK, `"issuer":"Own CA"`},
		"import for a stranger": {"/v1/certs/x.example.com/import", `{"cert":"PEM","key":"x"}`, http.StatusNotFound, "with tls"},
		"rehearse":              {"/v1/certs/rehearse", `{"names":["www.example.com"]}`, http.StatusOK, `"ca":"https://staging.ca.example.com/directory"`},
		"rehearse all":          {"/v1/certs/rehearse", `{}`, http.StatusOK, `"name":"wrong.example.com","error":"dns: NXDOMAIN`},
		"rehearse a stranger":   {"/v1/certs/rehearse", `{"names":["x"]}`, http.StatusNotFound, "with tls"},
	} {
		t.Run(name, func(t *testing.T) {
			w := ask(trusted, http.MethodPost, tc.path, tc.body)
			body := strings.ReplaceAll(w.Body.String(), "\n", "")
			if w.Code != tc.code || !strings.Contains(strings.ReplaceAll(body, `": "`, `":"`), tc.want) {
				t.Errorf("%d %s, want %d %s", w.Code, body, tc.code, tc.want)
			}
			if strings.Contains(body, apitest.Secret) {
				t.Error("the key is in the answer")
			}
			if w := ask(handler(b, func(o *server.Options) { o.Trusted = false }), http.MethodPost, tc.path, tc.body); w.Code != http.StatusForbidden && w.Code != http.StatusUnauthorized {
				t.Errorf("over TCP without a token: %d", w.Code)
			}
		})
	}
	none := handler(apitest.Example(), func(o *server.Options) { o.Trusted = true })
	if w := ask(none, http.MethodPost, "/v1/certs/rehearse", "{}"); w.Code != http.StatusConflict || !strings.Contains(w.Body.String(), "no x-supervisor.tls") {
		t.Errorf("without TLS: %d %s", w.Code, w.Body)
	}
}
