package ui_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/browsertest"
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
