package customers

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/lbconfig"
)

func testSite() lbconfig.Ingress {
	return lbconfig.Ingress{Hosts: []string{"app.test"}, Domains: &lbconfig.Domains{Path: "/internal/domains"}}
}

func TestReadAcceptsOnlyACompleteResponse(t *testing.T) {
	for response, want := range map[string]string{
		"HTTP/1.1 200 OK\r\nContent-Length: 6\r\n\r\na.test":                            "",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n6\r\na.test\r\n0\r\n\r\n": "",
		"HTTP/1.1 200 OK\r\nContent-Length: 60\r\n\r\na.test":                           "incomplete",
		"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n6\r\na.test\r\n":          "incomplete",
		"HTTP/1.0 200 OK\r\n\r\na.test\n":                                               "may be truncated",
		"HTTP/1.1 302 Found\r\nLocation: /login\r\nContent-Length: 0\r\n\r\n":           "status 302",
		"HTTP/1.1 200 OK\r\n\r\n" + strings.Repeat("a", maxList+1):                      "larger than",
		"secret.test\r\n": "invalid HTTP response",
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			conn, _, err := http.NewResponseController(w).Hijack()
			if err != nil || r.Host != "app.test" || r.URL.Path != "/internal/domains" {
				t.Errorf("request for %s%s: %v", r.Host, r.URL, err)
				return
			}
			defer conn.Close()
			if _, err := io.WriteString(conn, response); err != nil {
				t.Log(err)
			}
		}))
		body, err := HTTP{}.Read(t.Context(), server.Listener.Addr().String(), testSite())
		if (want == "" && (err != nil || body != "a.test")) || (want != "" && !strings.Contains(fmt.Sprint(err), want)) {
			t.Errorf("%.60q: got %q, %v, want %q", response, body, err, want)
		}
		server.Close()
	}
}

func TestCheckNeedsEveryAddressToLeadToTheCluster(t *testing.T) {
	const ours, clone, down, private = "127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4"
	port := "0"
	for _, host := range [][2]string{{ours, "c1"}, {clone, "c2"}, {private, ""}} {
		on, err := net.Listen("tcp", net.JoinHostPort(host[0], port))
		if err != nil {
			t.Fatal(err)
		}
		_, port, _ = net.SplitHostPort(on.Addr().String())
		server := &httptest.Server{Listener: on, Config: &http.Server{Handler: WithChecks(http.NotFoundHandler(), func() string {
			if host[0] == private {
				t.Error("a customer has made the leader connect to a private address")
			}
			return host[1]
		})}}
		server.Start()
		defer server.Close()
	}
	for want, addresses := range map[string][]string{
		"": {ours, down}, "no A, AAAA or CNAME": nil, "another server responds": {ours, clone}, "does not respond": {down},
		"not a public address": {ours, private},
	} {
		h := HTTP{Port: netip.MustParseAddrPort(ours + ":" + port).Port()}
		h.Resolve = func(_ context.Context, _, name string) (all []netip.Addr, err error) {
			for _, a := range map[string][]string{"app.test.": {ours, clone, down}, "shop.test.": addresses}[name] {
				all = append(all, netip.MustParseAddr(a))
			}
			if all == nil {
				err = &net.DNSError{IsNotFound: true}
			}
			return all, err
		}
		if got := h.Check(t.Context(), "c1", testSite(), "shop.test"); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%v: got %q, want %q", addresses, got, want)
		}
	}
	for address, want := range map[string]bool{
		"192.0.2.1": true, "2001:db8::1": true, "10.0.0.1": false, "169.254.0.1": false, "100.64.0.1": false, "fd00::1": false,
	} {
		if isPublic(netip.MustParseAddr(address)) != want {
			t.Errorf("isPublic(%s) is not %v", address, want)
		}
	}
}

func TestReadSendsTheSitesHeaders(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header["X-Tenant"], r.Header["X-Secret"], r.Header["Cookie"], r.Header["Accept"])
	}))
	defer server.Close()
	site := testSite()
	site.RequestHeaders = map[string]string{"X-Tenant": "acme", "X-Secret": "", "Cookie": ""}
	site.Health.Headers = map[string]string{"x-secret": "s3cret", "Accept": "application/json"}
	got, err := HTTP{}.Read(t.Context(), server.Listener.Addr().String(), site)
	if err != nil || got != "[acme] [s3cret] [] [text/plain]" {
		t.Errorf("got %q, %v", got, err)
	}
}
