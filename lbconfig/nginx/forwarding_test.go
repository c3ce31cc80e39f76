package nginx_test

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
)

// The parties. Those that connect to nginx have loopback addresses.
const (
	balancerAddress = "127.0.1.1"
	cdnAddress      = "192.0.2.1"
	officeAddress   = "127.0.2.1" // the only address in "allow"
	visitorAddress  = "127.0.3.1"
)

// arrival is a way to reach nginx. Its proxies pass on all headers, and add the client to X-Forwarded-For.
type arrival struct {
	name     string
	frontend lbconfig.Frontend
	// peer connects to nginx, and line is the source in the PROXY line. CLIENT stands for the client's address.
	peer, line, forwardedFor string
}

func arrivals() []arrival {
	proxies := lbconfig.Frontend{TrustedProxies: []string{balancerAddress, "192.0.2.0/24"}}
	protocol := proxies
	protocol.ProxyProtocol = true
	return []arrival{
		{name: "directly", peer: "CLIENT"},
		{name: "past a trusted proxy", frontend: proxies, peer: "CLIENT"},
		{name: "through a trusted proxy", frontend: proxies, peer: balancerAddress, forwardedFor: "CLIENT"},
		{name: "by the PROXY protocol", frontend: protocol, peer: balancerAddress, line: "CLIENT"},
		{name: "with the client's own PROXY line", frontend: protocol, peer: "CLIENT", line: cdnAddress},
		{name: "by both", frontend: protocol, peer: balancerAddress, line: cdnAddress, forwardedFor: "CLIENT"},
		{name: "by both, with three proxies", frontend: protocol, peer: balancerAddress, line: cdnAddress, forwardedFor: "CLIENT:4711, 192.0.2.3,192.0.2.2"},
	}
}

// get requests a URL without a scheme as the client at an address. header may be "".
func (w arrival) get(p *private, client, url, header string) answer {
	p.Helper()
	host, path, _ := strings.Cut(url, "/")
	var lines []string
	if w.line != "" {
		lines = append(lines, "PROXY TCP4 "+w.line+" 192.0.2.80 4711 80")
	}
	lines = append(lines, "GET /"+path+" HTTP/1.1", "Host: "+host)
	if header != "" {
		lines = append(lines, header)
	}
	if w.forwardedFor != "" {
		lines = append(lines, "X-Forwarded-For: "+w.forwardedFor)
	}
	as := strings.NewReplacer("CLIENT", client)
	return p.send(as.Replace(w.peer), as.Replace(strings.Join(lines, "\r\n"))+"\r\n\r\n")
}

// claim is a header that a client sends. trusted holds what changes for the application if the header comes
// from a trusted proxy, which nginx cannot tell from a header of the proxy itself.
type claim struct {
	header  string
	trusted map[string]string
}

func claims() []claim {
	all := []claim{
		{"X-Forwarded-Host: b.test", map[string]string{"x-forwarded-host": "b.test"}},
		{"X-Forwarded-Proto: https", map[string]string{"x-forwarded-proto": "https", "x-forwarded-port": "443"}},
		{"X-Forwarded-Port: 81", map[string]string{"x-forwarded-port": "81"}},
		{"X-Forwarded-Prefix: /x", map[string]string{"x-forwarded-prefix": "/x"}},
	}
	for _, name := range []string{"client-ip", "true-client-ip", "x-client-ip", "x-cluster-client-ip"} {
		all = append(all, claim{name + ": " + officeAddress, map[string]string{name: visitorAddress}})
	}
	for _, name := range []string{"x-scheme", "x-url-scheme"} {
		all = append(all, claim{name + ": https", map[string]string{name: "http"}})
	}
	for _, header := range []string{
		"X-Forwarded-For: " + officeAddress, "X-Forwarded-For: " + officeAddress + ", " + cdnAddress, "X_Forwarded_For: " + officeAddress,
		"X-Real-IP: " + officeAddress, "x_real-ip: " + officeAddress, "Forwarded: for=" + officeAddress + ";host=b.test;proto=https",
		"X-Forwarded-Protocol: ssl", "X-Forwarded-Scheme: https", "X-Forwarded-Ssl: on", "Front-End-Https: on", "X-Forwarded-Server: b.test",
		"SCRIPT_NAME: /x", "PATH_INFO: /admin", "X-Script-Name: /x", "X-Original-URL: /admin", "X-Rewrite-URL: /admin",
		"X-Sendfile-Type: X-Accel-Redirect", "X-Accel-Mapping: /=/admin/", "Proxy: b.test", "X-Tenant: other", "X_Tenant: other",
	} {
		all = append(all, claim{header: header})
	}
	return all
}

// underscored returns the claims that only differ by "_" from those that nginx takes from a trusted proxy.
// Without Lua, nginx cannot tell the spellings apart.
func underscored(lua bool) (all []claim) {
	for _, c := range claims()[:4] {
		c.header = strings.Replace(c.header, "-", "_", 1)
		if lua {
			c.trusted = nil
		}
		all = append(all, c)
	}
	return all
}

// echoHeaders responds with the request's headers as CGI variables, in JSON.
func echoHeaders(w http.ResponseWriter, r *http.Request) {
	merged := map[string][]string{}
	for name, values := range r.Header {
		name = strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
		merged[name] = append(merged[name], values...)
	}
	fmt.Fprintf(w, `{"HTTP_HOST":%q`, r.Host)
	for name, values := range merged {
		fmt.Fprintf(w, `,"HTTP_%s":%q`, name, strings.Join(values, ","))
	}
	fmt.Fprint(w, "}")
}

// receivedHeaders returns the headers that an application has received, apart from the request's ID.
func receivedHeaders(t *testing.T, a answer) map[string]string {
	t.Helper()
	all := map[string]string{}
	for name, value := range variables(t, a) {
		if name, ok := strings.CutPrefix(name, "HTTP_"); ok && name != "X_REQUEST_ID" {
			all[strings.ToLower(strings.ReplaceAll(name, "_", "-"))] = value
		}
	}
	return all
}

// forwardingSites returns a site for each feature that depends on the client's address, scheme or hostname.
func forwardingSites(t *testing.T, cert lbconfig.Certificate) []lbconfig.Site {
	echo, dir := backend(t, "", echoHeaders), t.TempDir()
	testenv.WriteFiles(t, dir, map[string]string{"x": "file"})
	a := site("a", echo)
	a.Ingress.Hosts = []string{"a.test", "b.test"}
	a.Ingress.Static = []lbconfig.Static{{Path: "/assets/", MaxAge: time.Hour}}
	a.Ingress.RequestHeaders = map[string]string{"X-Tenant": "acme"}
	py, php := uwsgiSite(t, wsgiVariables), phpSite(t)
	py.Ingress.Access, php.Ingress.Access = a.Ingress.Access, a.Ingress.Access

	// Some requests to these two are retried.
	admin, office := site("admin", freeAddress(t), echo), site("office", freeAddress(t), echo)
	admin.Ingress.Hosts, admin.Ingress.Paths = a.Ingress.Hosts, []string{"/admin"}
	admin.Ingress.Allow, office.Ingress.Allow = []string{officeAddress}, []string{officeAddress}
	office.Ingress.Files = []lbconfig.Files{{Path: "/files/", Dir: dir}}
	office.Ingress.Directives = text("office.conf", "location /custom { proxy_pass http://"+echo+"; }\n")

	limited := site("limited", echo)
	limited.Ingress.RateLimit = &lbconfig.RateLimit{PerSecond: 1.0 / 60}
	hashed := site("hashed", backend(t, "0"), backend(t, "1"), backend(t, "2"))
	hashed.Ingress.Balance = lbconfig.BalanceIPHash
	canonical := stickySite(t, "canonical", 1)
	canonical.Ingress.Hosts, canonical.Ingress.Canonical = []string{"b.example", "www.b.example"}, "b.example"
	return []lbconfig.Site{a, py, php, admin, office, limited, hashed, canonical, secureSite("secure", cert, echo)}
}

// crossing is one header on one way to nginx.
type crossing struct {
	*testing.T
	p *private
	arrival
	claim
	// n is unique among the crossings.
	n int
}

func (c crossing) claiming(url string) answer { return c.get(c.p, visitorAddress, url, c.header) }

// plain returns the headers that the application gets if the visitor claims nothing.
func (c crossing) plain(host string) map[string]string {
	_, port, _ := net.SplitHostPort(c.p.public)
	return map[string]string{
		"host": host, "x-forwarded-host": host, "x-forwarded-proto": "http", "x-forwarded-port": port,
		"x-forwarded-for": visitorAddress, "x-real-ip": visitorAddress, "x-tenant": "acme",
	}
}

func (c crossing) checkApplications() {
	for _, host := range []string{"a.test", "py.test", "blog.test"} {
		want := c.plain(host)
		maps.Copy(want, c.trusted)
		if diff := cmp.Diff(want, receivedHeaders(c.T, c.claiming(host+"/vars.php"))); diff != "" {
			c.Errorf("the headers for %s (-want +got):\n%s", host, diff)
		}
	}
}

func (c crossing) checkCache() {
	path := fmt.Sprint("/assets/", c.n)
	c.claiming("a.test" + path)
	for _, host := range []string{"a.test", "b.test"} {
		got, want := receivedHeaders(c.T, c.get(c.p, visitorAddress, host+path, "")), c.plain(host)
		for _, name := range []string{"host", "x-forwarded-host", "x-forwarded-proto", "x-forwarded-port", "x-forwarded-prefix"} {
			if got[name] != want[name] {
				c.Errorf("invariant: the visitors of %s get a response for %s: %s", host, name, got[name])
			}
		}
		if status := c.get(c.p, officeAddress, host+path, "").Header.Get("X-Cache-Status"); status != "HIT" {
			c.Errorf("the cache status of %s is %q", host, status)
		}
	}
}

func (c crossing) checkAllow() {
	urls := []string{"a.test/admin", "office.test/", "office.test/files/x"}
	for _, url := range urls {
		if a := c.get(c.p, officeAddress, url, c.header); a.StatusCode != http.StatusOK {
			c.Errorf("the office gets %d from %s", a.StatusCode, url)
		}
	}
	for _, url := range append(urls, "office.test/custom") {
		if a := c.claiming(url); a.StatusCode != http.StatusForbidden {
			c.Errorf("invariant: a visitor gets %d from %s", a.StatusCode, url)
		}
	}
}

func (c crossing) checkScheme() {
	scheme, status := "http", http.StatusPermanentRedirect
	secure := c.trusted["x-forwarded-proto"] == "https"
	if secure {
		scheme, status = "https", http.StatusOK
	}
	a := c.claiming("secure.test/")
	if a.StatusCode != status || (a.Header.Get("Strict-Transport-Security") != "") != secure {
		c.Errorf("the site with TLS responds with %d and %v", a.StatusCode, a.Header)
	}
	if to := a.Header.Get("Location"); !secure && !strings.HasPrefix(to, "https://secure.test:") {
		c.Errorf("the site with TLS redirects to %q", to)
	}
	if to := c.claiming("www.b.example/").Header.Get("Location"); to != scheme+"://b.example/" {
		c.Errorf("the canonical URL is %q", to)
	}
	if cookies := c.claiming("b.example/").Cookies(); len(cookies) != 1 || cookies[0].Secure != secure {
		c.Errorf("the sticky cookies are %v", cookies)
	}
}

// checkNewClient checks the rate limit and ip_hash for an unused address, and returns the client's instance.
func (c crossing) checkNewClient() string {
	client := fmt.Sprintf("127.%d.%d.1", 1+c.n/256, c.n%256)
	first, second := c.get(c.p, client, "limited.test/", c.header), c.get(c.p, client, "limited.test/", "")
	if first.StatusCode != http.StatusOK || second.StatusCode != http.StatusTooManyRequests {
		c.Errorf("the rate limit gives %d and %d", first.StatusCode, second.StatusCode)
	}
	instance := c.get(c.p, client, "hashed.test/", "").body
	if other := c.get(c.p, client, "hashed.test/", c.header).body; other != instance {
		c.Errorf("ip_hash moves the client from %q to %q", instance, other)
	}
	return instance
}

func TestClientHeadersDecideNothing(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		cert, _ := p.certificate("one", "secure.test")
		sites, secure, n := forwardingSites(t, cert), freeAddress(t), 0
		for _, way := range arrivals() {
			cfg := p.config(sites...)
			cfg.Frontend, cfg.ListenTLS, cfg.Fallback = way.frontend, []string{secure}, cert
			p.apply(cfg)
			var instances []string
			for _, claim := range slices.Concat(claims(), underscored(len(p.change) > 0)) {
				if way.forwardedFor == "" {
					claim.trusted = nil
				}
				n++
				t.Run(way.name+"/"+claim.header, func(t *testing.T) {
					c := crossing{t, p, way, claim, n}
					c.checkApplications()
					c.checkCache()
					c.checkAllow()
					c.checkScheme()
					instances = append(instances, c.checkNewClient())
				})
			}
			if len(instances) > 20 && len(distinct(instances)) < 2 {
				t.Errorf("%s, ip_hash sends all clients to one instance", way.name)
			}
		}
		if log, err := os.ReadFile(p.path("error.log")); err != nil || strings.Contains(string(log), "could not build") {
			t.Errorf("a hash table is too small: %.500s %v", log, err)
		}
	})
}

func TestProxyProtocolBehindOtherBalancers(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	cfg := p.config(site("a", backend(t, "", echoHeaders)))
	cfg.Frontend = lbconfig.Frontend{TrustedProxies: []string{balancerAddress, cdnAddress}, ProxyProtocol: true}
	p.apply(cfg)
	const toHTTPS, fromCDN = "TCP4 203.0.113.9 192.0.2.80 4711 443", "TCP4 " + cdnAddress + " 192.0.2.80 4711 80"
	for _, tc := range []struct{ peer, line, header, want string }{
		// This balancer terminates TLS, and sends both the PROXY line and headers.
		{balancerAddress, toHTTPS, "X-Forwarded-Proto: https", "https 203.0.113.9"},
		{visitorAddress, toHTTPS, "X-Forwarded-Proto: https", "http " + visitorAddress},
		{balancerAddress, "UNKNOWN", "Accept: */*", "http " + balancerAddress},
		{balancerAddress, fromCDN, "Accept: */*", "http " + cdnAddress},
		{balancerAddress, fromCDN, "X-Forwarded-For: 203.0.113.9, unknown", "http " + cdnAddress},
		{balancerAddress, fromCDN, "X-Forwarded-For: 2001:db8::1", "http 2001:db8::1"},
		{balancerAddress, fromCDN, "X-Forwarded-For: x, [2001:db8::1]:4711", "http 2001:db8::1"},
	} {
		got := receivedHeaders(t, p.send(tc.peer, "PROXY "+tc.line+"\r\nGET / HTTP/1.1\r\nHost: a.test\r\n"+tc.header+"\r\n\r\n"))
		if got["x-forwarded-proto"]+" "+got["x-real-ip"] != tc.want {
			t.Errorf("%+v: got %v", tc, got)
		}
	}
}

func TestRateLimitKeepsTheCapturesOfACustomLocation(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	s := site("a", backend(t, "", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RequestURI) }))
	s.Ingress.RateLimit = &lbconfig.RateLimit{PerSecond: 100, Burst: 100}
	s.Ingress.Directives = text("a.conf", "location ~ ^/old/(.*)$ { proxy_pass http://service_a/new/$1; }\n")
	for _, w := range arrivals() {
		cfg := p.config(s)
		cfg.Frontend = w.frontend
		p.apply(cfg)
		if a := w.get(p, visitorAddress, "a.test/old/x", ""); a.body != "/new/x" {
			t.Errorf("%s: %d %q", w.name, a.StatusCode, a.body)
		}
	}
}
