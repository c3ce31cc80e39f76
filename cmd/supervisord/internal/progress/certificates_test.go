package progress

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/supervisor/state"
)

func TestReportCertificates(t *testing.T) {
	spec := state.Spec{Services: map[string]state.Service{"web": {Name: "web", Ingress: &lbconfig.Ingress{Hosts: []string{"shop.test"}, TLS: lbconfig.TLSAuto}}}}
	certs := func(fields string) string {
		return `{"certs": [{"name": "a.test", "service": "web", "tls": "auto", ` + fields + `}]}`
	}
	for outcome, want := range map[string]string{
		`"state": "valid"`: "",
		`"state": "none", "failures": 1, "error": "NXDOMAIN"`: "https://a.test, which has no valid certificate: the order failed (NXDOMAIN)",
	} {
		var warnings strings.Builder
		var w Watch
		w.Err = &warnings
		err := w.ReportCertificates(t.Context(), clientOf(t, certs(`"state": "none"`), certs(outcome)), spec)
		if got := warnings.String(); err != nil || !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: got %q, %v", outcome, got, err)
		}
	}
}
