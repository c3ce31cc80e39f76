package nginx_test

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

func TestPathsOfSeveralServices(t *testing.T) { bothWays(t, testPathsOfSeveralServices) }

func testPathsOfSeveralServices(t *testing.T, p *private) {
	says := func(name string) string {
		return backend(t, "", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, name, " ", r.URL.RequestURI()) })
	}
	users := p.path("users")
	if err := os.WriteFile(users, []byte("ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	part := func(name string, strip bool, paths ...string) lbconfig.Site {
		// The first instance refuses connections, so the second responds.
		s := site(name, freeAddress(t), says(name))
		s.Ingress.Hosts = []string{"shop.test", "www.shop.test"}
		s.Ingress.Part = lbconfig.Part{Paths: paths, StripPrefix: strip}
		return s
	}
	web := part("web", false)
	web.Ingress.CORS = &lbconfig.CORS{Origins: []string{"https://a.test"}}
	admin := part("admin", false, "/admin")
	admin.Ingress.BasicAuth = users
	sites := []lbconfig.Site{web, part("api", true, "/api", "/v1.0/"), part("deep", false, "/api/deep/"), admin}
	p.serve(sites...)
	for line, want := range map[string]string{
		"shop.test /":               "200 web /",
		"www.shop.test /apis?a=b":   "200 web /apis?a=b",
		"shop.test /api":            "200 api /",
		"shop.test /api/a%20b?c=d":  "200 api /a%20b?c=d",
		"shop.test /v1.0/x":         "200 api /x",
		"shop.test /v1X0/x":         "200 web /v1X0/x",
		"shop.test /api/deep/x":     "200 deep /api/deep/x",
		"www.shop.test /api/deeper": "200 api /deeper",
	} {
		host, path, _ := strings.Cut(line, " ")
		for range 4 { // cover either instance being first
			if a := p.do("GET "+path, "Host: "+host); fmt.Sprint(a.StatusCode, " ", a.body) != want {
				t.Errorf("%s: %d %q, want %s", line, a.StatusCode, a.body, want)
			}
		}
	}
	for range 4 {
		if a := p.do("GET /admin/", "Host: shop.test"); a.StatusCode != 401 {
			t.Errorf("a stranger gets %d of /admin/", a.StatusCode)
		}
		if a := p.do("GET /admin/", "Host: shop.test", "Authorization: Basic YW5uOnNlY3JldA=="); a.body != "admin /admin/" {
			t.Errorf("ann gets %d %q", a.StatusCode, a.body)
		}
	}
	preflight := []string{"Host: shop.test", "Origin: https://a.test", "Access-Control-Request-Method: GET"}
	if a := p.do("OPTIONS /", preflight...); a.StatusCode != 204 {
		t.Errorf("the preflight of web gets %d", a.StatusCode)
	}
	if a := p.do("OPTIONS /api/x", preflight...); a.StatusCode != 200 || a.Header.Get("Access-Control-Allow-Origin") != "" {
		t.Errorf("the preflight of api gets %d and %v", a.StatusCode, a.Header)
	}

	// A service without instances affects only its own paths, not the entire
	// site.
	sites[1].Servers = nil
	p.serve(sites...)
	if a := p.do("GET /api/x", "Host: shop.test"); a.StatusCode != 503 {
		t.Errorf("without instances: %d %q", a.StatusCode, a.body)
	}
	if a := p.do("GET /x", "Host: shop.test"); a.body != "web /x" {
		t.Errorf("the rest of the site: %d %q", a.StatusCode, a.body)
	}
}

func TestStripPrefixRemovesOnlyThePrefix(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		echo := func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/download" {
				w.Header().Set("X-Accel-Redirect", "/tool/file")
			}
			fmt.Fprint(w, r.Header.Get("X-Forwarded-Prefix"), " ", r.RequestURI)
		}
		whole := site("a", backend(t, "whole"))
		whole.Ingress.Directives = text("a.conf", "rewrite ^/tool/old$ /tool/new;\n")
		part := site("tool", backend(t, "", echo), backend(t, "", echo))
		part.Servers[1].Definition = "next"
		part.Ingress.Hosts = whole.Ingress.Hosts
		part.Ingress.Part = lbconfig.Part{Paths: []string{"/tool", "/tool/v2/"}, StripPrefix: true}
		part.Ingress.Timeouts.WebSocket = time.Hour
		// Requests are retried, because this instance refuses connections.
		retried := withServers(part, part.Servers[0], lbconfig.Server{Instance: "gone", Address: freeAddress(t)})
		for _, part := range []lbconfig.Site{part, retried} {
			cfg := p.config(whole, part)
			cfg.Frontend.TrustedProxies = []string{"127.0.0.1"}
			p.apply(cfg)
			for _, tc := range []struct{ path, header, want string }{
				{"/tool/packages/@acme%2Fwidgets", "", "/tool /packages/@acme%2Fwidgets"},
				{"/tool/a//b%3Bc%2b%0A?d=%2F..%2F", "", "/tool /a//b%3Bc%2b%0A?d=%2F..%2F"},
				{"/tool/a%2Fb.js", "", "/tool /a%2Fb.js"},
				{"/tool/a%2Fb", "Upgrade: websocket\r\n", "/tool /a%2Fb"},
				{"/tool/tool/v2/x", "", "/tool /tool/v2/x"},
				{"/tool/v2/%2F", "", "/tool/v2 /%2F"},
				{"/tool?a=b", "", "/tool /?a=b"},
				{"/t%6Fol/x", "", "/tool /x"},
				{"/tool/v2/../x", "", "/tool /x"},
				{"/tool/v2%2F%2e%2E/x", "", "/tool /x"},
				{"/tool//host/v2/x", "", "/tool /host/v2/x"},
				{`/tool/a\..\v2`, "", "/tool /a%5C..%5Cv2"},
				{"/tool/old", "", "/tool /new"},
				{"/tool/download", "", "/tool /file"},
				{"/tool/x", "X-Forwarded-Prefix: /outer/\r\n", "/outer/tool /x"},
				{"/tool/x", "X-Forwarded-Prefix: /outer/tool\r\n", "/outer/tool /x"},
				{"/tool/x", "X-Forwarded-Prefix: /\r\n", "/tool /x"},
			} {
				for range 2 {
					a := p.send("127.0.0.1", "GET "+tc.path+" HTTP/1.1\r\nHost: a.test\r\n"+tc.header+"\r\n")
					if a.body != tc.want {
						t.Errorf("%s with %q: %d %q, want %q", tc.path, tc.header, a.StatusCode, a.body, tc.want)
					}
				}
			}
		}
	})
}

// nginx shares variables between a request and its subrequests.
func TestStripPrefixIsUnaffectedBySubrequests(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	echo := backend(t, "", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Get("X-Forwarded-Prefix"), " ", r.RequestURI)
	})
	login := backend(t, "", func(w http.ResponseWriter, r *http.Request) {
		if r.RequestURI != "/check" {
			w.WriteHeader(http.StatusForbidden)
		}
	})
	sites := []lbconfig.Site{site("a", echo)}
	sites[0].Ingress.Directives = text("a.conf", "auth_request /login/check;\n")
	for _, part := range []lbconfig.Site{site("login", login), site("tool", echo)} {
		part.Ingress.Hosts = []string{"a.test"}
		part.Ingress.Part = lbconfig.Part{Paths: []string{"/" + part.Service}, StripPrefix: true}
		sites = append(sites, part)
	}
	p.serve(sites...)
	if a := p.do("GET /tool/a%2Fb", "Host: a.test"); a.body != "/tool /a%2Fb" {
		t.Errorf("%d %q", a.StatusCode, a.body)
	}
}
