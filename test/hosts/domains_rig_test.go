//go:build hosts

package hosts_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

const (
	teamSite   = "app.team.test"
	listPath   = "/internal/domains"
	relayImage = "127.0.0.1:9/supervisord-test-relay:1"
	domainWait = 3 * time.Minute
)

// saas is a cluster whose application lists its customers' domains, with a name server and a CA.
type saas struct {
	*scene
	app   *customerApp
	zone  *testZone
	ca    *slowCA
	trust *x509.CertPool
}

func startSaaS(s *scene) *saas {
	c := &saas{scene: s, app: &customerApp{}, zone: &testZone{hosts: s.Hosts}}
	c.loadRelay()
	s.installDaemon()
	c.startResolvers()
	c.startCA()
	l, err := s.Hosts[0].Listen(s.Context(), c.appAddress())
	s.must(err)
	app := &httptest.Server{Listener: l, Config: &http.Server{Handler: c.app}}
	app.Start()
	s.Cleanup(app.Close)
	join := strings.Fields(s.exec(s.Hosts[0], "supervisord", "init", "--token-hosts", "2"))
	for _, h := range s.Hosts[1:] {
		s.exec(h, join...)
	}
	s.eventually("three voters", domainWait, s.voters(3))
	c.deploy(teamSite)
	c.awaitServed(s.Hosts, teamSite)
	return c
}

func (c *saas) appAddress() string { return c.Hosts[0].IP + ":8099" }

func (c *saas) loadRelay() {
	c.build("./testdata/relay", "relay", "")
	c.must(os.WriteFile(filepath.Join(c.dir, "Dockerfile"), []byte("FROM scratch\nCOPY relay /relay\nENTRYPOINT [\"/relay\"]\n"), 0o644))
	archive := filepath.Join(c.dir, "relay.tar")
	c.command("docker", "build", "-q", "-t", relayImage, c.dir)
	c.command("docker", "save", "-o", archive, relayImage)
	c.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Load(ctx, archive) })
}

func (c *saas) deploy(sites ...string) {
	c.Helper()
	h := c.Hosts[0]
	roots := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.ca.front.Certificate().Raw})
	c.must(h.Write(c.Context(), "/root/saas/ca.pem", string(roots)))
	c.must(h.Write(c.Context(), "/root/saas/docker-compose.prod.yml", fmt.Sprintf(`x-supervisor:
  tls: {email: ops@team.test, ca: %q, staging: %[1]q, ca_root: ca.pem}
services:
  web:
    image: %s
    environment: {UPSTREAM: "http://%s"}
    deploy: {replicas: 3, update_config: {monitor: 1s}}
    x-ingress:
      hosts: [%s]
      port: 4000
      tls: auto
      domains: {path: %s}
      timeouts: {read: 30m}
      health: {path: /health, every: 5s, timeout: 10s}
`, c.ca.front.URL+"/dir", relayImage, c.appAddress(), strings.Join(sites, ", "), listPath)))
	c.exec(h, "sh", "-ec", "cd /root/saas; supervisord up")
}

// customerApp responds for the instances. It greets each hostname, echoes on a WebSocket, and has the list.
type customerApp struct {
	mu    sync.Mutex
	names []string
	// broken replaces the list unless it is nil.
	broken http.HandlerFunc
}

func (a *customerApp) add(names ...string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.names = append(a.names, names...)
}

func (a *customerApp) remove(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.names = slices.DeleteFunc(a.names, func(n string) bool { return n == name })
}

func (a *customerApp) breakList(with http.HandlerFunc) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.broken = with
}

// ServeHTTP ignores write errors, which the client reports.
func (a *customerApp) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	list, broken := strings.Join(a.names, "\r\n"), a.broken
	a.mu.Unlock()
	switch {
	case r.URL.Path == listPath && broken != nil:
		broken(w, r)
	case r.URL.Path == listPath:
		fmt.Fprint(w, list)
	case r.Header.Get("Upgrade") == "":
		fmt.Fprint(w, "hello ", r.Host)
	default:
		conn, data, err := http.NewResponseController(w).Hijack()
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		_, _ = io.Copy(conn, data)
	}
}

// testZone resolves the names below "test" to all hosts, and no other name.
type testZone struct {
	hosts []*hosts.Host
	// missing has the names that have no record.
	missing sync.Map
}

func (z *testZone) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	reply, q := new(dns.Msg).SetReply(query), query.Question[0]
	reply.Authoritative, reply.RecursionAvailable = true, true
	name, ours := strings.CutSuffix(q.Name, ".test.")
	if _, missing := z.missing.Load(name + ".test"); missing || !ours {
		reply.Rcode = dns.RcodeNameError
	} else if q.Qtype == dns.TypeA {
		// The CA uses the first address, so that one differs between names.
		first := int(crc32.ChecksumIEEE([]byte(name)) >> 8)
		for n := range z.hosts {
			header := dns.RR_Header{Name: q.Name, Rrtype: dns.TypeA, Class: dns.ClassINET}
			reply.Answer = append(reply.Answer, &dns.A{Hdr: header, A: net.ParseIP(z.hosts[(first+n)%len(z.hosts)].IP)})
		}
	}
	// The client reports a lost reply.
	_ = w.WriteMsg(reply)
}

func (c *saas) serveZone(l net.Listener) {
	started, ended := make(chan struct{}), make(chan error, 1)
	server := &dns.Server{Listener: l, Handler: c.zone, ReadTimeout: time.Minute, NotifyStartedFunc: func() { close(started) }}
	go func() { ended <- server.ActivateAndServe() }()
	select {
	case <-started:
	case err := <-ended:
		c.Fatal(err)
	}
	c.Cleanup(func() {
		if err := errors.Join(server.Shutdown(), <-ended); err != nil {
			c.Error(err)
		}
	})
}

// startResolvers makes the zone each host's only name server, over TCP.
func (c *saas) startResolvers() {
	for _, h := range c.Hosts {
		l, err := h.Listen(c.Context(), "127.0.53.1:53")
		c.must(err)
		c.serveZone(l)
		c.must(h.Write(c.Context(), "/etc/resolv.conf", "nameserver 127.0.53.1\noptions use-vc\n"))
	}
}

// slowCA is Pebble behind a proxy that can prolong orders, by reporting valid authorizations as pending.
type slowCA struct {
	*certstest.Pebble
	front *httptest.Server
	// ordered and fetched are the times of the last order and the last download of a certificate.
	ordered, fetched atomic.Pointer[time.Time]

	mu sync.Mutex
	// suffix selects the names whose orders are prolonged, and held has those that have been.
	suffix string
	held   map[string]bool
}

// startCA starts a CA that each host reaches on its loopback interface, and that validates on the hosts' port 80.
func (c *saas) startCA() {
	// The CA ends with the thread that starts it, and Host.Listen ends the threads that it uses.
	runtime.LockOSThread()
	names, err := net.Listen("tcp", "127.0.0.1:0")
	c.must(err)
	c.serveZone(names)
	c.ca = &slowCA{Pebble: certstest.Start(c.T, certstest.Options{HTTPPort: 80, DNS: names.Addr().String()})}
	c.trust = c.ca.Trust()
	directory, err := url.Parse(c.ca.Directory)
	c.must(err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.ca.Roots))
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: directory.Host})
	proxy.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, MaxIdleConnsPerHost: 16}
	proxy.ModifyResponse = c.ca.observe
	c.ca.front = httptest.NewTLSServer(proxy)
	c.Cleanup(c.ca.front.Close)
	address := c.ca.front.Listener.Addr().String()
	for _, h := range c.Hosts {
		l, err := h.Listen(c.Context(), address)
		c.must(err)
		c.relayTo(l, address)
	}
}

// hold prolongs the orders for the names with a suffix until release is called.
func (ca *slowCA) hold(suffix string) {
	ca.mu.Lock()
	defer ca.mu.Unlock()
	ca.suffix, ca.held = suffix, map[string]bool{}
}

func (ca *slowCA) release() { ca.hold("") }

// holds returns a check that at least n orders are being prolonged.
func (ca *slowCA) holds(n int) func() string {
	return func() string {
		ca.mu.Lock()
		defer ca.mu.Unlock()
		if len(ca.held) < n {
			return fmt.Sprintf("%d of %d orders are in progress", len(ca.held), n)
		}
		return ""
	}
}

func (ca *slowCA) observe(r *http.Response) error {
	switch path := r.Request.URL.Path; {
	case path == "/order-plz":
		ca.ordered.Store(new(time.Now()))
	case strings.HasPrefix(path, "/certZ/"):
		ca.fetched.Store(new(time.Now()))
	case strings.HasPrefix(path, "/authZ/"):
		return ca.prolong(r)
	}
	return nil
}

func (ca *slowCA) prolong(r *http.Response) error {
	body, err := io.ReadAll(r.Body)
	var authorization struct{ Identifier struct{ Value string } }
	if err := errors.Join(err, r.Body.Close(), json.Unmarshal(body, &authorization)); err != nil {
		return err
	}
	ca.mu.Lock()
	defer ca.mu.Unlock()
	valid := []byte(`"valid"`)
	if name := authorization.Identifier.Value; ca.suffix != "" && strings.HasSuffix(name, ca.suffix) && bytes.Contains(body, valid) {
		body, ca.held[name] = bytes.ReplaceAll(body, valid, []byte(`"pending"`)), true
		r.Header.Set("Retry-After", "1")
	}
	r.Header.Del("Content-Length")
	r.Body, r.ContentLength = io.NopCloser(bytes.NewReader(body)), -1
	return nil
}

// send sends a request to a host, whichever hostname the URL has.
func (c *saas) send(h *hosts.Host, config *tls.Config, address string, header http.Header) (*http.Response, error) {
	r, err := http.NewRequestWithContext(c.Context(), http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	r.Header = header
	return (&http.Transport{
		TLSClientConfig: config, DisableKeepAlives: true, TLSHandshakeTimeout: time.Minute, ResponseHeaderTimeout: time.Minute,
		DialContext: func(ctx context.Context, network, to string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, h.IP+to[strings.LastIndex(to, ":"):])
		},
	}).RoundTrip(r)
}

// expect returns an error unless a response has a status and contains a text.
func (c *saas) expect(h *hosts.Host, config *tls.Config, address string, status int, text string) error {
	response, err := c.send(h, config, address, http.Header{})
	if err != nil {
		return fmt.Errorf("%s on %s: %w", address, h.Name, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode != status || !strings.Contains(string(body), text) {
		return fmt.Errorf("%s on %s: %s, %.100q, error %v", address, h.Name, response.Status, body, err)
	}
	return nil
}

func (c *saas) trusting() *tls.Config { return &tls.Config{RootCAs: c.trust} }

// served returns an error unless the hosts serve the application under each name, with a trusted certificate.
func (c *saas) served(on []*hosts.Host, names ...string) error {
	for _, name := range names {
		for _, h := range on {
			if err := c.expect(h, c.trusting(), "https://"+name+"/", http.StatusOK, "hello "+name); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitServed waits for served. Its limit starts again with each name.
func (c *saas) awaitServed(on []*hosts.Host, names ...string) {
	c.Helper()
	for _, name := range names {
		c.eventually(name+" is served", domainWait, func() string {
			if err := c.served(on, name); err != nil {
				return err.Error()
			}
			return ""
		})
	}
}

// awaitDomains waits until the domains in the output of "certs" meet a condition.
func (c *saas) awaitDomains(what string, holds func(api.Domains) bool) (d api.Domains) {
	c.Helper()
	c.eventually(what, domainWait, func() string {
		var certs api.Certs
		out, err := c.Hosts[0].Exec(c.Context(), "supervisord", "certs", "--json")
		if err := errors.Join(err, json.Unmarshal([]byte(out), &certs)); err != nil || certs.Domains == nil {
			return fmt.Sprintf("%.500s, error %v", out, err)
		}
		if d = *certs.Domains; holds(d) {
			return ""
		}
		blocked := slices.DeleteFunc(d.Names, func(n api.Domain) bool { return n.Reason == "" })
		return fmt.Sprintf("%v, %d held, error %q, %+v", d.Counts, d.Held, d.Error, blocked[:min(len(blocked), 5)])
	})
	return d
}
