package nginx_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// aboutTheClient echoes the headers that an application may use to identify the
// client.
func aboutTheClient(w http.ResponseWriter, r *http.Request) {
	fmt.Fprintf(w, "host=%s", r.Host)
	var said []string
	for name, values := range r.Header {
		switch known := strings.ReplaceAll(strings.ToLower(name), "_", "-"); {
		case strings.HasPrefix(known, "x-forwarded-"), known == "x-real-ip", known == "forwarded", known == "proxy", strings.HasSuffix(known, "-url"):
			said = append(said, fmt.Sprintf(" %s=%s", name, strings.Join(values, "+")))
		}
	}
	slices.Sort(said)
	fmt.Fprint(w, strings.Join(said, ""))
}

var forged = []string{
	"X-Forwarded-For: 203.0.113.9", "X-Forwarded-Proto: https", "X-Forwarded-Host: shop.test", "X-Forwarded-Port: 443", "X-Forwarded-Prefix: /shop",
	"X-Real-IP: 6.6.6.6", "Forwarded: for=6.6.6.6", "Proxy: http://evil.test", "X-Original-URL: /admin", "X-Rewrite-URL: /admin", "X-Forwarded-Ssl: on",
	"X_Forwarded_For: 6.6.6.6", "X-Forwarded_Proto: https", "x_real_ip: 6.6.6.6", "X-Forwarded-Scheme: https",
}

func TestForwardedHeadersRequireTrustedProxy(t *testing.T) {
	t.Parallel()
	bothWays(t, testOnlyTrustedProxiesSayWhoTheClientIs)
}

func testOnlyTrustedProxiesSayWhoTheClientIs(t *testing.T, p *private) {
	s := site("a", backend(t, "", aboutTheClient))
	_, port, _ := net.SplitHostPort(p.public)
	ask := func(trusted ...string) string {
		t.Helper()
		cfg := p.config(s)
		cfg.Frontend.TrustedProxies = trusted
		if _, err := p.applier().Apply(t.Context(), cfg); err != nil {
			t.Fatal(err)
		}
		return p.do("GET /", append([]string{"Host: A.test:8443"}, forged...)...).body
	}
	stranger := "host=a.test:8443 X-Forwarded-For=127.0.0.1 X-Forwarded-Host=a.test:8443 X-Forwarded-Port=" + port + " X-Forwarded-Proto=http X-Real-Ip=127.0.0.1"
	if got := ask(); got != stranger {
		t.Errorf("without trusted proxies:\n%s, want\n%s", got, stranger)
	}
	if got := ask("10.0.0.0/8"); got != stranger {
		t.Errorf("from a stranger:\n%s, want\n%s", got, stranger)
	}
	want := "host=a.test:8443 X-Forwarded-For=203.0.113.9 X-Forwarded-Host=shop.test X-Forwarded-Port=443 X-Forwarded-Prefix=/shop X-Forwarded-Proto=https X-Real-Ip=203.0.113.9"
	if got := ask("127.0.0.0/8"); got != want {
		t.Errorf("from a trusted proxy:\n%s, want\n%s", got, want)
	}
}

// Limits apply per client, not to the load balancer in front of the clients.
func TestRateLimitsAndAffinityBehindAProxy(t *testing.T) {
	t.Parallel()
	bothWays(t, testRateLimitsAndAffinityBehindAProxy)
}

func testRateLimitsAndAffinityBehindAProxy(t *testing.T, p *private) {
	limited := site("limited", backend(t, "ok"))
	limited.Ingress.RateLimit = &lbconfig.RateLimit{PerSecond: 0.1}
	hashed := site("hashed", backend(t, "0"), backend(t, "1"), backend(t, "2"))
	hashed.Ingress.Balance = lbconfig.BalanceIPHash
	cfg := p.config(limited, hashed)
	cfg.Frontend.TrustedProxies = []string{"127.0.0.1"}
	if _, err := p.applier().Apply(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for n := range 30 {
		from := fmt.Sprintf("X-Forwarded-For: 203.0.%d.9", n)
		if a := p.do("GET /", "Host: limited.test", from); a.StatusCode != 200 {
			t.Errorf("the first request of client %d: %d", n, a.StatusCode)
		}
		seen[p.do("GET /", "Host: hashed.test", from).body] = true
	}
	if len(seen) != 3 {
		t.Errorf("30 clients are sent to %v", seen)
	}
}

func TestProxyProtocol(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	cfg := p.config(site("a", backend(t, "", aboutTheClient)))
	cfg.Frontend = lbconfig.Frontend{TrustedProxies: []string{"127.0.0.1"}, ProxyProtocol: true}
	if _, err := p.applier().Apply(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("tcp", p.public)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	fmt.Fprint(conn, "PROXY TCP4 203.0.113.9 10.0.0.1 4711 443\r\nGET / HTTP/1.1\r\nHost: a.test\r\nX-Forwarded-For: 6.6.6.6\r\nConnection: close\r\n\r\n")
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil || !strings.Contains(string(body), "X-Forwarded-For=203.0.113.9 ") {
		t.Errorf("%q %v", body, err)
	}
}

// A bare port means every address of the host. If another program has the IPv6
// port, IPv4 is still served.
func TestIPv6(t *testing.T) {
	t.Parallel()
	if l, err := net.Listen("tcp6", "[::1]:0"); err != nil {
		testenv.Inapplicable(t, "this host has no IPv6")
	} else if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	for _, taken := range []bool{false, true} {
		t.Run(fmt.Sprintf("taken %v", taken), func(t *testing.T) {
			p := startNginx(t)
			_, port, _ := net.SplitHostPort(p.public)
			if taken {
				l, err := net.Listen("tcp6", "[::]:"+port)
				if err != nil {
					t.Fatal(err)
				}
				defer l.Close()
				// The applier falls back to IPv4 only after this timeout.
				p.change = append(p.change, func(o *nginx.Options) { o.AnswerWithin = 10 * time.Second })
			}
			cfg := p.config(site("a", backend(t, "ok")))
			cfg.Listen = []string{port}
			if _, err := p.applier(ipv6).Apply(t.Context(), cfg); err != nil {
				t.Fatal(err)
			}
			if a := p.do("GET /", "Host: a.test"); a.body != "ok" {
				t.Errorf("over IPv4: %d %q", a.StatusCode, a.body)
			}
			if taken {
				return
			}
			if a := p.do("GET http://[::1]:"+port+"/", "Host: a.test"); a.body != "ok" {
				t.Errorf("over IPv6: %d %q", a.StatusCode, a.body)
			}
		})
	}
}
