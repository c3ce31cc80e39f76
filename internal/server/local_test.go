package server_test

import (
	"net/http"
	"testing"

	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestOnlyLocalCallersNeedNoToken(t *testing.T) {
	for name, c := range map[string]struct {
		change    func(*http.Request)
		allowHost []string
		isLocal   bool
	}{
		"loopback":                    {change: func(*http.Request) {}, isLocal: true},
		"an SSH tunnel":               {change: func(r *http.Request) { r.Host = "localhost:8000" }, isLocal: true},
		"IPv6":                        {change: func(r *http.Request) { r.Host, r.RemoteAddr = "[::1]:9370", "[::1]:1234" }, isLocal: true},
		"another machine":             {change: func(r *http.Request) { r.RemoteAddr = "10.0.0.7:1234" }},
		"nginx's defaults":            {change: func(r *http.Request) { r.ProtoMinor = 0 }},
		"a forwarding header":         {change: func(r *http.Request) { r.Header.Set("X-Forwarded-For", "127.0.0.1") }},
		"the proxy's address":         {change: func(r *http.Request) { r.Host = "203.0.113.1" }},
		"an allowed name":             {change: func(r *http.Request) { r.Host = "ops.example.com" }, allowHost: []string{"ops.example.com"}},
		"a local name behind a proxy": {change: func(r *http.Request) { r.Host = "localhost" }, allowHost: []string{"ops.example.com"}},
	} {
		d := newDaemon(t, upgraded(), func(o *server.Options) { o.Hosts = c.allowHost })
		get := func(path, key string) *http.Request {
			r := request(t, http.MethodGet, path, "", key, true)
			c.change(r)
			return r
		}
		for _, route := range documented(t) {
			if route.Role != "view" {
				continue
			}
			if w := respond(d.tcp, get(route.Fill(nil), "")); (w.Code != http.StatusForbidden) != c.isLocal {
				t.Errorf("%s: %s: got %d", name, route, w.Code)
			}
		}
		if who := decoded[api.Identity](t, respond(d.tcp, get("/v1/whoami", ""))); who.RequireToken == c.isLocal {
			t.Errorf("%s: the web UI is told %+v", name, who)
		}
		if r := get("/v1/status", fileToken); r.RemoteAddr == "127.0.0.1:1234" && respond(d.tcp, r).Code != http.StatusOK {
			t.Errorf("%s: a token is rejected", name)
		}
	}
}
