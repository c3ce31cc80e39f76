package customers

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

const (
	noSite    = "404 no such site\n"
	challenge = "/.well-known/acme-challenge/token"
	hsts      = "Strict-Transport-Security"
)

func withPart(h *host) {
	api := h.site("api", "app.test")
	api.Ingress.Paths = []string{"/api"}
	h.cfg.Sites = append(h.cfg.Sites, api)
}

func behindProxy(h *host) { h.cfg.Frontend.TrustedProxies = []string{"127.0.0.1"} }

func TestDomainGetsTheSite(t *testing.T) {
	h := newHost(t, withPart)
	shop := h.domain("shop.test")
	h.put(shop, state.Domain{Name: "waiting.test"})
	h.await(shop)
	for path, service := range map[string]string{"/a?b": "web", "/health": "web", "/api/a": "api"} {
		for name, policy := range map[string]string{"shop.test": "max-age=3600", "app.test": "max-age=3600; includeSubDomains"} {
			r := h.get(h.sni(strings.ToUpper(name)), name, path)
			h.expect(r, "200 "+service+" "+name+" "+path)
			if r.Header.Get(hsts) != policy || r.ProtoMajor != 2 {
				t.Errorf("%s%s: %s with %v", name, path, r.Proto, r.Header)
			}
		}
	}
	_, port, _ := strings.Cut(h.secure, ":")
	if r := h.get(nil, "shop.test", "/a?b"); r.StatusCode != 308 || r.Header.Get("Location") != "https://shop.test:"+port+"/a?b" {
		t.Errorf("redirect: %d %v", r.StatusCode, r.Header)
	}
	for _, name := range []string{"other.test", "waiting.test"} {
		r := h.get(&tls.Config{ServerName: name, InsecureSkipVerify: true}, name, "/health")
		h.expect(r, noSite)
		if r.TLS.PeerCertificates[0].DNSNames[0] != "fallback.test" || r.Header.Get(hsts) != "" || r.Header.Get("Content-Type") != "text/plain" {
			t.Errorf("%s: certificate for %v with %v", name, r.TLS.PeerCertificates[0].DNSNames, r.Header)
		}
		h.expect(h.get(h.sni("shop.test"), name, "/api/a"), noSite)
		h.expect(h.get(h.sni("app.test"), name, "/internal/domains"), noSite)
		h.expect(h.get(nil, name, "/"), noSite)
		h.expect(h.get(nil, name, "/health"), "200 ok\n")
	}
	for _, name := range []string{"app.test", "shop.test", "other.test"} {
		h.expect(h.get(nil, name, challenge), "200 daemon "+name+" "+challenge)
	}
}

func TestDomainBehindTrustedProxy(t *testing.T) {
	h := newHost(t, behindProxy, func(h *host) { h.cfg.Sites[0].Ingress.RateLimit = &lbconfig.RateLimit{PerSecond: 1. / 60} })
	shop := h.domain("shop.test")
	h.put(shop)
	h.await(shop)
	const https = "X-Forwarded-Proto: https"
	if r := h.get(nil, "shop.test", "/"); r.StatusCode != 308 || r.Header.Get(hsts) != "" {
		t.Errorf("redirect: %d %v", r.StatusCode, r.Header)
	}
	if r := h.get(nil, "shop.test", "/", https); r.text != "200 web shop.test /" || r.Header.Get(hsts) != "max-age=3600" {
		t.Errorf("%s with %v", r.text, r.Header)
	}
	if r := h.get(nil, "shop.test", "/", https); r.StatusCode != 429 {
		t.Errorf("the rate limit does not apply: %s", r.text)
	}
	h.expect(h.get(nil, "other.test", "/", https), noSite)
	h.expect(h.get(nil, "other.test", "/health"), "200 ok\n")
	for _, name := range []string{"shop.test", "other.test"} {
		h.expect(h.get(nil, name, challenge), "200 daemon "+name+" "+challenge)
	}
	h.cfg.Challenge = freeAddress()
	h.apply()
	if r := h.get(nil, "other.test", challenge); r.StatusCode != 502 {
		t.Errorf("a challenge without a daemon: %s", r.text)
	}
}

func TestChangesCauseNoReload(t *testing.T) {
	h := newHost(t)
	shop, workers := h.domain("shop.test"), h.workers()
	h.put(shop)
	h.await(shop)
	socket := must(tls.Dial("tcp", h.secure, h.sni("shop.test")))
	defer socket.Close()
	h.check(socket.SetDeadline(time.Now().Add(5 * time.Minute)))
	fmt.Fprint(socket, "GET / HTTP/1.1\r\nHost: shop.test\r\nUpgrade: websocket\r\nConnection: upgrade\r\n\r\n")
	echo := bufio.NewReader(socket)
	if r := must(http.ReadResponse(echo, nil)); r.StatusCode != 101 {
		t.Fatalf("WebSocket: %s", r.Status)
	}
	added := h.many(200)
	for _, d := range added {
		h.put(d)
	}
	h.await(added...)
	renewed := h.domain(added[0].Name)
	h.put(renewed)
	h.await(renewed)

	gone := added[1]
	client := h.sni(gone.Name)
	client.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	h.expect(h.get(client, gone.Name, "/"), "200 web "+gone.Name+" /")
	gone.Left = time.Now()
	h.put(gone)
	h.eventually("the name is removed", func() error { return wait.Expect(h.presents(gone) != nil, "it is served") })
	if r := h.get(client, gone.Name, "/"); r.text != noSite || !r.TLS.DidResume {
		t.Errorf("resumed %t: %s", r.TLS.DidResume, r.text)
	}
	if h.onDisk(gone) || h.onDisk(added[0]) || !h.onDisk(renewed) {
		t.Error("the files do not have exactly the served keys")
	}
	fmt.Fprintln(socket, "still open")
	if line, err := echo.ReadString('\n'); line != "still open\n" {
		t.Errorf("WebSocket: %q, %v", line, err)
	}
	if h.apply().Reloaded || h.workers() != workers {
		t.Error("nginx was reloaded")
	}
}

func TestSitesWinOverDomains(t *testing.T) {
	h := newHost(t, func(h *host) {
		h.cfg.Reserved = []string{"previews.test"}
		h.cfg.Sites = append(h.cfg.Sites, h.site("blog", "*.blog.test"))
	})
	blog, shop := h.domain("a.blog.test"), h.domain("shop.test")
	h.put(blog, shop, h.domain("app.test"), h.domain("a.previews.test"))
	h.await(blog, shop)
	h.expect(h.get(nil, blog.Name, "/"), "200 blog a.blog.test /")
	h.expect(h.get(h.sni("shop.test"), "a.previews.test", "/"), noSite)
	// The blog has no TLS, so only the state keeps the customer off its HTTPS port.
	h.change(func(c *state.Cluster) {
		c.Spec.Revision++
		c.Spec.Services = map[string]state.Service{"blog": {Name: "blog", Ingress: &h.cfg.Sites[1].Ingress}}
	})
	h.eventually("the site's name is removed", func() error { return wait.Expect(h.presents(blog) != nil, "it is served") })
	h.expect(h.get(h.sni("shop.test"), blog.Name, "/"), noSite)
}

func TestListIsHidden(t *testing.T) {
	h := newHost(t, behindProxy, withPart, func(h *host) {
		web := &h.cfg.Sites[0].Ingress
		web.Static, web.Timeouts.WebSocket = []lbconfig.Static{{Path: "/internal", MaxAge: time.Hour}}, time.Hour
		side := h.site("a.web", "side.test")
		side.Project, side.Ingress.Domains = "a", web.Domains
		h.cfg.Sites = append(h.cfg.Sites, side)
	})
	shop := h.domain("shop.test")
	h.put(shop)
	h.await(shop)
	for name, clients := range map[string][]*tls.Config{
		"app.test": {nil, h.sni("app.test")}, "shop.test": {nil, h.sni("shop.test")}, "side.test": {nil},
	} {
		for _, c := range clients {
			for path := range strings.FieldsSeq(`/internal/domains /internal/domains?a /internal/domains/ /internal/domains/a
				/INTERNAL/Domains /%69nternal%2fdomain%73 //internal///domains /a/../internal/./domains /a/%2e%2e/internal/domains
				/internal/domains;a /internal;a=b/domains /;a/internal/domains /a/..;/internal/domains /internal/domains.json
				/internal/domains%20 /internal\domains /internal%5Cdomains /%2569nternal/%2564omains /internal/domains/../a
				/internal/domains.%2f..%2fa /a%2fb/../internal/domains /internal/a//../../%44omains /api/../internal/domains`) {
				h.expect(h.get(c, name, path, "X-Forwarded-Proto: https"), "404 not found\n")
			}
			for path := range strings.FieldsSeq(`/internal /internal/domains-old /settings/domains /settings/domains;a /a?/internal/../domains`) {
				if r := h.get(c, name, path, "X-Forwarded-Proto: https"); r.StatusCode != 200 {
					t.Errorf("%s%s: %s", name, path, r.text)
				}
			}
		}
		h.expect(h.get(nil, name, "/internal/domains", "X-Forwarded-Proto: https", "Upgrade: websocket"), "404 not found\n")
	}
}

func TestListsOfOtherDefinitionsAreHidden(t *testing.T) {
	h := newHost(t, func(h *host) {
		h.cfg.Sites = append(h.cfg.Sites, h.site("blog", "blog.test"))
		for n := range h.cfg.Sites {
			h.cfg.Sites[n].Hidden = []string{"/new", "/old/list"}
		}
	})
	shop := h.domain("shop.test")
	h.put(shop)
	h.await(shop)
	for name, c := range map[string]*tls.Config{"app.test": h.sni("app.test"), "shop.test": h.sni("shop.test"), "blog.test": nil} {
		for _, path := range []string{"/new", "/old/list", "/a/..;/old/list"} {
			h.expect(h.get(c, name, path), "404 not found\n")
		}
	}
	h.expect(h.get(h.sni("shop.test"), "shop.test", "/internal/domains"), "404 not found\n")
	h.expect(h.get(nil, "blog.test", "/old"), "200 blog blog.test /old")
}

func TestDomainsSurviveWithoutDaemon(t *testing.T) {
	h := newHost(t)
	all := h.many(5000)
	h.put(all...)
	h.awaitAll()
	h.stopDaemon()
	workers := h.workers()
	h.check(h.nginx.Process.Signal(syscall.SIGHUP))
	h.eventually("nginx reloads", func() error { return wait.Expect(!strings.Contains(h.workers(), workers), "the old worker runs") })
	h.check(h.presents(all[0]))
	h.stopNginx()
	h.startNginx()
	for _, d := range all {
		h.expect(h.get(nil, d.Name, "/internal/domains"), "404 not found\n") // a name that is not served has no site
	}
	for n := 0; n < len(all); n += 50 {
		h.check(h.presents(all[n]))
	}
}

// awaitAll waits until the files have all domains of the state, and nginx has the files.
func (h *host) awaitAll() {
	h.eventually("nginx has all domains", func() error {
		files, names := store{dir: h.path("domains")}, 0
		h.check(files.index())
		for _, file := range files.fingerprints {
			names += len(file)
		}
		c, _ := h.Current()
		_, sums := h.ask(http.MethodGet, "", string(must(os.ReadFile(h.path("domains/secret")))))
		return wait.Expect(names == c.Domains.Len() && "["+sums+"]" == fmt.Sprint(files.sums), "the files have %d names", names)
	})
}

func (s *store) index() (err error) {
	for n := 0; n < fileCount && err == nil; n++ {
		_, _, err = s.read(n)
	}
	return err
}

// ask sends a request without a body to the status server.
func (h *host) ask(method, query, secret string) (int, string) {
	req := must(http.NewRequest(method, "http://"+h.status+"/domains?"+query, nil))
	req.Header.Set("Authorization", secret)
	req.Close = true
	resp := must((&http.Client{Timeout: time.Minute}).Do(req))
	defer resp.Body.Close()
	return resp.StatusCode, string(must(io.ReadAll(resp.Body)))
}

func fileOf(d state.Domain) int { return int(crc32.ChecksumIEEE([]byte(d.Name)) % fileCount) }

func TestHostThatLagsRemovesNothing(t *testing.T) {
	h := newHost(t)
	shop := h.domain("shop.test")
	h.put(shop)
	h.await(shop)
	h.stopDaemon()
	h.partitioned.Store(true)
	h.change(func(c *state.Cluster) { *c = state.Cluster{DomainList: state.DomainList{Version: 7}} })
	// A kill has left a temporary file, and a file that nginx has not received.
	leftover := h.path("domains/.0a123")
	h.check(os.WriteFile(leftover, shop.Certificate.Key.Data, 0o600))
	h.ask(http.MethodPost, fmt.Sprint("file=", fileOf(shop)), h.server.secret)
	if h.presents(shop) == nil {
		t.Fatal("nginx still has the file")
	}
	h.startDaemon()
	h.await(shop)
	if _, err := os.Stat(leftover); !errors.Is(err, os.ErrNotExist) || !h.onDisk(shop) {
		t.Errorf("temporary file: %v; key on disk: %t", err, h.onDisk(shop))
	}
	h.partitioned.Store(false)
	h.eventually("the name is removed", func() error { return wait.Expect(h.presents(shop) != nil && !h.onDisk(shop), "it is there") })
}

func TestDamagedFileIsRepaired(t *testing.T) {
	h := newHost(t)
	shop, other := h.domain("shop.test"), h.domain("other.test")
	h.put(shop, other)
	h.await(shop, other)
	untouched := must(os.Stat(h.server.store.path(fileOf(other))))
	h.stopNginx()
	h.check(os.Truncate(h.server.store.path(fileOf(shop)), 200))
	h.startNginx()
	h.check(h.presents(other))
	h.await(shop)
	if !os.SameFile(untouched, must(os.Stat(h.server.store.path(fileOf(other))))) {
		t.Error("another file was rewritten")
	}
}

func TestBadCertificateReplacesNoGoodOne(t *testing.T) {
	h := newHost(t)
	good, bad, other := h.domain("shop.test"), h.domain("shop.test"), h.domain("other.test")
	h.put(good)
	h.await(good)
	bad.Certificate.Key = good.Certificate.Key
	h.put(bad, other)
	h.problem("shop.test: tls: private key does not match")
	h.await(good, other)
	h.put(good)
	h.problem("")
}

func TestLocalUsersGetNothing(t *testing.T) {
	h := newHost(t)
	shop := h.domain("shop.test")
	h.put(shop)
	h.await(shop)
	for _, secret := range []string{"", "wrong"} {
		for _, method := range []string{http.MethodGet, http.MethodPost} {
			if status, text := h.ask(method, fmt.Sprint("file=", fileOf(shop)), secret); status != 403 {
				t.Errorf("%s with %q: %d %s", method, secret, status, text)
			}
		}
	}
	h.check(h.presents(shop))
	for _, path := range append(must(filepath.Glob(h.path("domains/*"))), h.path("domains")) {
		if mode := must(os.Stat(path)).Mode(); mode&0o077 != 0 {
			t.Errorf("%s has mode %s", path, mode)
		}
	}
	h.stopNginx()
	defer h.startNginx()
	other := &httptest.Server{Listener: must(net.Listen("tcp", h.status)), Config: &http.Server{
		Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Authorization") != "" || r.ContentLength != 0 {
				t.Errorf("another server has received %s %s", r.Method, r.URL)
			}
		}),
	}}
	other.Start()
	defer other.Close()
	h.stopDaemon()
	h.startDaemon()
	h.problem("lacks the secret")
}

func TestNginxWithoutLua(t *testing.T) {
	h := newHost(t, func(h *host) { h.lua = false })
	h.put(h.domain("shop.test"))
	h.problem("nginx does not serve the customers' domains: they require its Lua module")
	if h.server.Offline() == "" {
		t.Error("the domains are not reported as offline")
	}
	h.expect(h.get(h.sni("app.test"), "app.test", "/"), "200 web app.test /")
	h.expect(h.get(h.sni("app.test"), "app.test", "/internal/domains"), "404 not found\n")
	h.expect(h.get(h.sni("app.test"), "shop.test", "/"), noSite)
}

func TestStaleSiteLoadsWithoutDomains(t *testing.T) {
	h := newHost(t)
	shop := h.domain("shop.test")
	h.put(shop)
	h.await(shop)
	h.stopDaemon()
	h.stopNginx()
	h.cfg.Instances = h.path("sites/instances")
	h.check(os.WriteFile(h.path("sites/current/"+lbconfig.CommonFile), must(lbconfig.Render(h.cfg))[0].Data, 0o644))
	h.startNginx()
	h.expect(h.get(h.sni("app.test"), "app.test", "/"), "200 web app.test /")
	h.expect(h.get(&tls.Config{ServerName: "shop.test", InsecureSkipVerify: true}, "shop.test", "/"), noSite)
}
