package health

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestCertsHealth(t *testing.T) {
	now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	valid := state.Certificate{NotBefore: now.Add(-time.Hour), NotAfter: now.AddDate(0, 0, 89), RenewAt: now.AddDate(0, 0, 59)}
	for _, tc := range []struct {
		name, mode, certName string
		cert                 state.Certificate
		unserved             map[string]string
		status, detail       string
	}{
		{"valid", "auto", "a.test", valid, nil, exchange.Healthy, "1 of 1 hostnames have a valid certificate"},
		{"expired", "auto", "a.test", state.Certificate{NotAfter: now}, nil, exchange.Unhealthy, "0 of 1 hostnames have a valid certificate; a.test: expired"},
		{"wildcard for manual TLS", "manual", "*.test", valid, nil, exchange.Healthy, "1 of 1 hostnames have a valid certificate"},
		{"wildcard for automatic TLS", "auto", "*.test", valid, nil, exchange.Degraded, "0 of 1 hostnames have a valid certificate; a.test: none"},
		{"not served", "auto", "a.test", valid, map[string]string{"a.test": "no key"}, exchange.Degraded, "a.test is not served with its certificate on this host: no key"},
	} {
		c := state.New()
		c.Spec.Services = map[string]state.Service{"web": {Name: "web", Ingress: &lbconfig.Ingress{Hosts: []string{"a.test"}, TLS: tc.mode}}}
		c.Certificates = c.Certificates.Put(tc.certName, tc.cert)
		if status, detail, ok := CertsHealth(c, now, tc.unserved); !ok || status != tc.status || detail != tc.detail {
			t.Errorf("%s: got %s %q (%v), want %s %q", tc.name, status, detail, ok, tc.status, tc.detail)
		}
	}
	if _, _, ok := CertsHealth(state.New(), now, nil); ok {
		t.Error("a cluster without TLS has a certificate status")
	}
}
