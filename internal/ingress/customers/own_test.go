package customers

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/domains"
	"github.com/supervisord/supervisord/internal/state"
)

// loopbackHost starts a host on loopback, and returns a Network in which only the given names resolve to it.
func loopbackHost(t *testing.T, handler http.Handler, names ...string) HTTP {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	at, records := netip.MustParseAddrPort(server.Listener.Addr().String()), map[string][]netip.Addr{}
	for _, name := range names {
		records[name+"."] = []netip.Addr{at.Addr()}
	}
	return HTTP{Port: at.Port(), Resolve: func(_ context.Context, _, name string) ([]netip.Addr, error) { return records[name], nil }}
}

func TestCheckIgnoresTheHealthChecksHost(t *testing.T) {
	site, host := testSite(), WithChecks(http.NotFoundHandler(), func() string { return "c1" })
	site.Health.Host = "localhost"
	got := loopbackHost(t, host, "localhost", "shop.test").Check(t.Context(), "c1", site, "shop.test")
	if !strings.Contains(got, "not a public address") {
		t.Errorf("a name with the address of health.host: %q", got)
	}
	if got := loopbackHost(t, host, "app.test", "shop.test").Check(t.Context(), "c1", site, "shop.test"); got != "" {
		t.Errorf("a name with the site's address: %q", got)
	}
}

// nginx responds with 502 while its daemon is down. The CA would get the same, so the name must wait.
func TestCheckDoesNotBlameTheCustomerForADaemonThatIsDown(t *testing.T) {
	nginx := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) })
	const want = "it resolves to 127.0.0.1, which is correct, but that host responds with status 502"
	if got := loopbackHost(t, nginx, "app.test", "shop.test").Check(t.Context(), "c1", testSite(), "shop.test"); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestClosedPortOfTheClusterNeedsAnOperator(t *testing.T) {
	blocked := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	h := loopbackHost(t, blocked, "app.test", "shop.test")
	for name, want := range map[string]bool{"shop.test": true, "no-record.test": false} {
		d := state.Domain{Name: name, Astray: h.Check(t.Context(), "c1", testSite(), name)}
		status, _ := domains.Limits{}.Status(d)
		if domains.NeedsOperator(d, true) != want || (status == domains.Failing) != want {
			t.Errorf("%s is %s: %s", name, status, d.Astray)
		}
	}
}

func TestCheckFollowsOnlyARedirectToHTTPSOfTheSameName(t *testing.T) {
	secure := httptest.NewTLSServer(WithChecks(http.NotFoundHandler(), func() string { return "c1" }))
	defer secure.Close()
	for target, passes := range map[string]bool{
		"https://shop.test": true, "https://Shop.test:443": true,
		"https://other.test": false, "https://shop.test:8443": false, "https://shop.test/admin": false, "http://shop.test": false,
	} {
		h := loopbackHost(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, target+r.URL.Path, http.StatusMovedPermanently)
		}), "app.test", "shop.test")
		h.TLSPort = netip.MustParseAddrPort(secure.Listener.Addr().String()).Port()
		if got := h.Check(t.Context(), "c1", testSite(), "shop.test"); (got == "") != passes {
			t.Errorf("a redirect to %s: %q", target, got)
		}
	}
}
