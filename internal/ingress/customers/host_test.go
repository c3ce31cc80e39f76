package customers

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// host is a real nginx with a Server and its cluster.
type host struct {
	testing.TB
	dir, plain, secure, status string
	ca                         *certstest.Authority
	nginx                      *exec.Cmd
	lua                        bool
	cfg                        lbconfig.Config
	server                     *Server
	stopDaemon                 func()
	partitioned                atomic.Bool

	mu      sync.Mutex
	state   state.Cluster
	changed chan struct{}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (h *host) check(err error) {
	h.Helper()
	if err != nil {
		h.Fatal(err)
	}
}

// freeAddress returns an address below the ephemeral ports, which no other connection takes before nginx does.
func freeAddress() string {
	for {
		if l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", 10_000+rand.IntN(22_000))); err == nil && l.Close() == nil {
			return l.Addr().String()
		}
	}
}

// newHost serves app.test, whose instance responds with "web HOST URI".
func newHost(t testing.TB, change ...func(*host)) *host {
	testenv.CI(t)
	h := &host{
		TB: t, dir: t.TempDir(), plain: freeAddress(), secure: freeAddress(), status: freeAddress(),
		ca: certstest.NewAuthority(t), lua: true, changed: make(chan struct{}),
	}
	base := lbconfig.BaseOptions{
		WorkerProcesses: "1", PIDFile: h.path("nginx.pid"), ErrorLog: h.path("error.log"), AccessLog: h.path("access.log"),
		MimeTypes: "/etc/nginx/mime.types", Root: h.path("sites"), CacheDir: h.path("cache"), TempDir: h.dir,
	}
	if os.Geteuid() == 0 {
		base.User = "root" // the directory is private
	}
	h.check(errors.Join(os.Mkdir(base.Root, 0o755), os.WriteFile(h.path("nginx.conf"), lbconfig.Base(base), 0o644)))
	web := h.site("web", "app.test")
	web.Ingress.TLS, web.Certificates = lbconfig.TLSAuto, []lbconfig.Certificate{h.static("app.test")}
	web.Ingress.Domains = &lbconfig.Domains{Path: "/internal/domains"}
	web.Ingress.HSTS = &lbconfig.HSTS{MaxAge: time.Hour, IncludeSubdomains: true}
	h.cfg = lbconfig.Config{
		Listen: []string{h.plain}, ListenTLS: []string{h.secure}, Status: h.status,
		Fallback: h.static("fallback.test"), Challenge: h.backend("daemon"), Sites: []lbconfig.Site{web},
	}
	for _, f := range change {
		f(h)
	}
	h.startNginx()
	t.Cleanup(h.stopNginx)
	h.startDaemon()
	t.Cleanup(func() { h.stopDaemon() })
	h.apply()
	h.eventually("the first worker exits", func() error { return wait.Expect(len(strings.Fields(h.workers())) == 1, "it runs") })
	return h
}

func (h *host) path(name string) string { return filepath.Join(h.dir, name) }

// backend starts a server that describes each request, and echoes on a WebSocket.
func (h *host) backend(name string) string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			fmt.Fprint(w, name, " ", r.Host, " ", r.RequestURI)
			return
		}
		conn, _, err := http.NewResponseController(w).Hijack()
		if err != nil {
			h.Error(err)
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: upgrade\r\n\r\n")
		_, _ = io.Copy(conn, conn) // until the client closes
	}))
	h.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func (h *host) site(service, name string) lbconfig.Site {
	return lbconfig.Site{
		Service: service, Ingress: lbconfig.Ingress{Hosts: []string{name}, Port: 1},
		Servers: []lbconfig.Server{{Address: h.backend(service)}},
	}
}

func (h *host) static(name string) lbconfig.Certificate {
	chain, key := h.ca.Issue(h, name)
	c := lbconfig.Certificate{Hosts: []string{name}, Chain: h.path(name + ".crt"), Key: h.path(name + ".key")}
	h.check(errors.Join(os.WriteFile(c.Chain, []byte(chain), 0o600), os.WriteFile(c.Key, []byte(key), 0o600)))
	return c
}

func (h *host) eventually(what string, f func() error) {
	h.Helper()
	ctx, cancel := context.WithTimeout(h.Context(), time.Minute)
	defer cancel()
	h.check(wait.Poll(ctx, what, func(context.Context) error { return f() }))
}

func (h *host) startNginx() {
	h.nginx = exec.Command("nginx", "-e", "stderr", "-c", h.path("nginx.conf"), "-g", "daemon off;")
	h.nginx.Stderr = os.Stderr
	h.check(h.nginx.Start())
	h.eventually("nginx starts", func() error { _, err := os.Stat(h.path("nginx.pid")); return err })
}

func (h *host) stopNginx() {
	h.check(errors.Join(h.nginx.Process.Signal(syscall.SIGTERM), h.nginx.Wait()))
}

// children returns the process IDs of nginx's workers and cache processes.
func (h *host) children() []string {
	return strings.Fields(string(must(os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", h.nginx.Process.Pid)))))
}

// workers returns the process IDs of nginx's workers.
func (h *host) workers() (pids string) {
	for _, pid := range h.children() {
		if title, err := os.ReadFile("/proc/" + pid + "/cmdline"); err == nil && strings.Contains(string(title), "worker process") {
			pids += " " + pid
		}
	}
	return pids
}

// startDaemon runs a new Server. The keys in the state are not sealed.
func (h *host) startDaemon() {
	open := func(d state.Domain) ([]byte, error) {
		_, err := tls.X509KeyPair([]byte(d.Certificate.Chain), d.Certificate.Key.Data)
		return d.Certificate.Key.Data, err
	}
	s := NewServer(h.path("domains"), h, open, slog.New(slog.DiscardHandler))
	s.Configure(h.cfg)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := s.Run(ctx); !errors.Is(err, context.Canceled) {
			h.Error(err)
		}
	})
	h.server, h.stopDaemon = s, func() { cancel(); running.Wait() }
}

func (h *host) apply() lbconfig.Outcome {
	h.Helper()
	o := nginx.Options{Root: h.path("sites"), Conf: h.path("nginx.conf"), ErrorLog: h.path("error.log"), AnswerWithin: time.Minute, Lua: h.lua}
	a := nginx.NewApplier(o, nginx.Host{PIDFile: h.path("nginx.pid"), Status: h.status}, slog.New(slog.DiscardHandler))
	out, err := a.Apply(h.Context(), h.server.Configure(h.cfg))
	if err != nil || len(out.Rejected) > 0 || a.Mode().Reloads == h.lua {
		h.Fatalf("rejected %v, mode %+v: %v", out.Rejected, a.Mode(), err)
	}
	return out
}

func (h *host) Current() (state.Cluster, <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.state, h.changed
}

func (h *host) Connected() bool { return !h.partitioned.Load() }

func (h *host) change(f func(*state.Cluster)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f(&h.state)
	close(h.changed)
	h.changed = make(chan struct{})
}

func (h *host) put(domains ...state.Domain) {
	h.change(func(c *state.Cluster) {
		for _, d := range domains {
			c.Domains = c.Domains.Put(d.Name, d)
		}
		c.DomainList.Version++
	})
}

// domain returns a domain with a new certificate.
func (h *host) domain(name string) state.Domain {
	chain, key := h.ca.Issue(h, name)
	leaf := must(tls.X509KeyPair([]byte(chain), []byte(key))).Certificate[0]
	return state.Domain{Name: name, Certificate: state.Certificate{
		Name: name, Chain: chain, Key: state.Sealed{Data: []byte(key)}, Fingerprint: fmt.Sprintf("%x", sha256.Sum256(leaf)),
	}}
}

func (h *host) many(n int) (all []state.Domain) {
	for i := range n {
		all = append(all, h.domain(fmt.Sprintf("shop.customer-%d.test", i)))
	}
	return all
}

// presents returns nil if a handshake gets the domain's certificate.
func (h *host) presents(d state.Domain) error {
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: time.Minute}, "tcp", h.secure, &tls.Config{ServerName: d.Name, RootCAs: h.ca.Pool()})
	if err != nil {
		return err
	}
	defer conn.Close()
	got := fmt.Sprintf("%x", sha256.Sum256(conn.ConnectionState().PeerCertificates[0].Raw))
	return wait.Expect(got == d.Certificate.Fingerprint, "%s has another certificate", d.Name)
}

func (h *host) await(domains ...state.Domain) {
	h.Helper()
	for _, d := range domains {
		h.eventually(d.Name+" is served", func() error { return h.presents(d) })
	}
}

// response is a response whose text is "STATUS BODY".
type response struct {
	*http.Response
	text string
}

// get sends a path unchanged on a new connection. It uses HTTP/2 over TLS, or plain HTTP if c is nil.
func (h *host) get(c *tls.Config, name, path string, headers ...string) response {
	h.Helper()
	ctx, cancel := context.WithTimeout(h.Context(), time.Minute)
	defer cancel()
	req := must(http.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
	req.URL, req.Host = &url.URL{Scheme: "https", Host: h.secure, Opaque: path}, name
	if strings.HasPrefix(path, "//") {
		req.URL.Opaque, req.URL.Path = "", path
	}
	if c == nil {
		req.URL.Scheme, req.URL.Host = "http", h.plain
	}
	for _, header := range headers {
		key, value, _ := strings.Cut(header, ": ")
		req.Header.Set(key, value)
	}
	transport := &http.Transport{TLSClientConfig: c.Clone(), ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	resp, err := transport.RoundTrip(req)
	h.check(err)
	defer resp.Body.Close()
	return response{resp, fmt.Sprintf("%d %s", resp.StatusCode, must(io.ReadAll(resp.Body)))}
}

// sni returns the TLS settings of a client that expects a certificate for name.
func (h *host) sni(name string) *tls.Config {
	return &tls.Config{ServerName: name, RootCAs: h.ca.Pool()}
}

func (h *host) expect(got response, want string) {
	h.Helper()
	if got.text != want {
		h.Errorf("%s %s: got %q, want %q", got.Request.Host, got.Request.URL, got.text, want)
	}
}

// onDisk reports whether any file has a domain's key.
func (h *host) onDisk(d state.Domain) bool {
	for _, path := range must(filepath.Glob(h.path("domains/*"))) {
		text, err := os.ReadFile(path)
		if !errors.Is(err, os.ErrNotExist) && strings.Contains(string(must(text, err)), string(d.Certificate.Key.Data)) {
			return true
		}
	}
	return false
}

// problem returns what Server.Problem reports once the current failure has lasted.
func (h *host) problem(want string) {
	h.Helper()
	h.eventually("the problem is reported", func() error {
		h.server.mu.Lock()
		h.server.failingSince = time.Time{}
		h.server.mu.Unlock()
		got := h.server.Problem()
		return wait.Expect(strings.Contains(got, want) && (got == "") == (want == ""), "the problem is %q", got)
	})
}
