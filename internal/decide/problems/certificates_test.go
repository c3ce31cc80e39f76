package problems

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestCertificateProblemsFollowTheMode(t *testing.T) {
	const (
		www, wildcard = "www.example.com", "*.example.com"
		auto, manual  = lbconfig.TLSAuto, lbconfig.TLSManual
		expiring      = "the certificate for www.example.com expires on 2026-01-06"
		importHint    = " | supervisord certs import www.example.com --cert FILE --key FILE"
	)
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	imported := func(name string, daysLeft int) state.Certificate {
		return state.Certificate{Name: name, NotBefore: now.AddDate(0, 0, daysLeft-90), NotAfter: now.AddDate(0, 0, daysLeft)}
	}
	ordered := imported(www, 5)
	ordered.CA, ordered.RenewAt = "https://ca.test", now.AddDate(0, 0, -25)
	for name, tc := range map[string]struct {
		mode, hosts string
		cert        state.Certificate
		failures    int
		want        string
	}{
		"imported, manual":        {manual, www, imported(www, 5), 0, expiring + importHint},
		"imported, order pending": {auto, www, imported(www, 5), 0, expiring + " | run supervisord certs to see the next attempt"},
		"imported, order failed": {auto, www, imported(www, 5), 1,
			expiring + ": http-01 failed: 404 | run supervisord certs to see the next attempt"},
		"ordered, then manual":     {manual, www, ordered, 1, expiring + importHint},
		"covered by a wildcard":    {manual, www + " " + wildcard, imported(wildcard, 60), 0, ""},
		"unlisted wildcard":        {manual, www, imported(wildcard, 60), 0, ""},
		"unlisted wildcard is old": {manual, www, imported(wildcard, 5), 0, expiring + importHint},
		"listed wildcard is old": {manual, www + " " + wildcard, imported(wildcard, 5), 0,
			"the certificate for *.example.com expires on 2026-01-06 | supervisord certs import '*.example.com' --cert FILE --key FILE"},
	} {
		c := state.New()
		c.Spec.Services = map[string]state.Service{"web": {Ingress: &lbconfig.Ingress{Hosts: strings.Fields(tc.hosts), TLS: tc.mode}}}
		c.Certificates = c.Certificates.Put(tc.cert.Name, tc.cert)
		c.CertOrders = c.CertOrders.Put(www, state.CertOrder{Name: www, Failures: tc.failures, Challenge: "http-01", Error: "404"})
		var got []string
		for _, p := range (View{Now: now, Cluster: c}).certificates() {
			got = append(got, p.Summary+" | "+p.Hint)
		}
		if strings.Join(got, "\n") != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
