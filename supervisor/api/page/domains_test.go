package page_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/browsertest"
	"github.com/supervisord/supervisord/supervisor/api/apitest"
	"github.com/supervisord/supervisord/supervisor/state"
)

func TestCustomerDomainsShowTheirReasons(t *testing.T) {
	d := serve(t, apitest.Example(), "")
	d.Must(state.RegisterHost{Name: "alpha", Server: "s1", Address: "10.0.0.1", CPUs: 8, Memory: 16 << 30, Format: state.Format})
	d.Certify()
	d.ListDomains()
	tab := browsertest.Open(t, d.link("read"))
	tab.Shows(".account", "Role: read")
	tab.Click("nav", "Certificates")
	tab.Shows(`[data-row="waiting.test"]`, "It has no A, AAAA or CNAME record")
	tab.Shows(`[data-row="served.test"]`, "Serving")
}
