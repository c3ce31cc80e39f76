package nginx_test

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

// respondAsAsked responds with the headers in Respond-With, which "|" separates, and with a unique body.
func respondAsAsked(w http.ResponseWriter, r *http.Request) {
	for line := range strings.SplitSeq(r.Header.Get("Respond-With"), "|") {
		if name, value, ok := strings.Cut(line, ": "); ok {
			w.Header().Add(name, value)
		}
	}
	fmt.Fprint(w, r.Header.Get("X-Request-ID"))
}

func TestCacheSharesNoPersonalResponse(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	s := site("a", backend(t, "", respondAsAsked))
	s.Ingress.Static = []lbconfig.Static{{Path: "/", MaxAge: time.Hour, IgnoreCookies: true}}
	p.serve(s)
	for n, tc := range []struct {
		request, response string
		shared            bool
	}{
		{"X-Api-Key: secret", "", false},
		{"X-Api-Key: 0", "", false},
		{"X_Auth_Token: secret", "", false},
		{"Private-Token: secret", "", false},
		{"X-HTTP-Method-Override: HEAD", "", false},
		{"X-Customer: 7", "Vary: X-Customer|Vary: Accept-Encoding", false},
		{"Cookie: sid=1", "Vary: Cookie|Vary: Accept-Encoding", false},
		{"X-Trace: 1", "Vary: Accept, X-Real-IP", false},
		{"X-Trace: 1", "Vary: Accept-Encoding, Origin, Cookie", true},
		{"Cookie: sid=1", "", true},
		{"X-Trace: 1", "Vary: Accept, Authorization", true},
		{"Authorization: Bearer secret", "Vary: Accept, Authorization", false},
		{"X-Trace: 1", "Vary: Accept, DPR, Viewport-Width, Width", true},
	} {
		line := fmt.Sprint("GET /", n)
		first := p.do(line, "Host: a.test", tc.request, "Respond-With: "+tc.response)
		shared := p.do(line, "Host: a.test").body == first.body
		if control := first.Header.Get("Cache-Control"); shared != tc.shared || (control != "") != tc.shared {
			t.Errorf("invariant: the response %q to %q has Cache-Control %q, and is shared: %v", tc.response, tc.request, control, shared)
		}
	}
}

func TestCacheDoesNotFollowAHostnameToAnotherService(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	for _, service := range []string{"preview", "web"} {
		s := site(service, backend(t, service))
		s.Ingress.Hosts = []string{"a.test"}
		s.Ingress.Static = []lbconfig.Static{{Path: "/", MaxAge: time.Hour}}
		p.serve(s)
		if a := p.do("GET /app.js", "Host: a.test"); a.body != service {
			t.Errorf("invariant: %s responds with %q", service, a.body)
		}
	}
}

func TestHSTSIsSentOnce(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	cert, _ := p.certificate("one", "a.test")
	whole, part := secureSite("a", cert, backend(t, "", respondAsAsked)), site("b", backend(t, "", respondAsAsked))
	part.Ingress.Hosts, part.Ingress.Paths = cert.Hosts, []string{"/part"}
	whole.Ingress.HSTS = &lbconfig.HSTS{MaxAge: time.Hour}
	cfg := p.config(whole, part)
	cfg.ListenTLS, cfg.Fallback = []string{freeAddress(t)}, cert
	cfg.Frontend.TrustedProxies = []string{"127.0.0.1"}
	p.apply(cfg)
	for want, sent := range map[string]string{"max-age=3600": "X-Other: 1", "max-age=5": "Strict-Transport-Security: max-age=5"} {
		for _, path := range []string{"/", "/part"} {
			a := p.do("GET "+path, "Host: a.test", "X-Forwarded-Proto: https", "Respond-With: "+sent)
			if got := a.Header.Values("Strict-Transport-Security"); !slices.Equal(got, []string{want}) {
				t.Errorf("%s: got %q, want %s", path, got, want)
			}
		}
	}
}

// One proxy_hide_header in a block cancels all that the block would inherit.
func TestHSTSKeepsHiddenHeadersHidden(t *testing.T) {
	t.Parallel()
	p := startNginx(t, func(base string) string {
		return strings.Replace(base, "http {", "http {\nproxy_hide_header X-Internal;\nproxy_hide_header Strict-Transport-Security;", 1)
	})
	cert, _ := p.certificate("one", "a.test")
	s := secureSite("a", cert, backend(t, "", respondAsAsked))
	s.Ingress.HSTS = &lbconfig.HSTS{MaxAge: time.Hour}
	cfg := p.config(s)
	cfg.ListenTLS, cfg.Fallback = []string{freeAddress(t)}, cert
	cfg.Frontend.TrustedProxies = []string{"127.0.0.1"}
	p.apply(cfg)
	a := p.do("GET /", "Host: a.test", "X-Forwarded-Proto: https", "Respond-With: X-Internal: 1|Strict-Transport-Security: max-age=5")
	if a.Header.Get("X-Internal") != "" || a.Header.Get("Strict-Transport-Security") != "max-age=3600" {
		t.Errorf("got %v", a.Header)
	}
}
