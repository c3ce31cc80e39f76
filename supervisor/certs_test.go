package supervisor

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io/fs"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/ingress/certs"
	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// edge is a test host with its own nginx on its own address.
type edge struct {
	*testHost
	ip            string
	plain, secure string
	status        string
	nginxDir      string

	// mu is held during Apply, and guards applied.
	mu      sync.Mutex
	applied int64
}

// edges returns three hosts on different addresses with the same two ports.
func edges(t *testing.T) (all []*edge, port int) {
	t.Helper()
	testenv.CI(t)
	_, plain, _ := net.SplitHostPort(certstest.FreeAddress(t))
	_, secure, _ := net.SplitHostPort(certstest.FreeAddress(t))
	for n, name := range []string{"a", "b", "c"} {
		// Use unique addresses so that concurrent runs do not collide.
		ip := fmt.Sprintf("127.%d.%d.%d", 10+os.Getpid()%200, os.Getpid()/200%250, n+1)
		e := &edge{testHost: newTestHost(t, name), ip: ip, plain: ip + ":" + plain, secure: ip + ":" + secure}
		// nginx binds this seconds later, by which time a free port on
		// 127.0.0.1 may have been taken.
		e.status = ip + ":10081"
		e.equip = e.parts
		e.startNginx()
		all = append(all, e)
	}
	port, err := strconv.Atoi(plain)
	if err != nil {
		t.Fatal(err)
	}
	return all, port
}

func (e *edge) startNginx() {
	e.t.Helper()
	e.nginxDir = e.t.TempDir()
	base := lbconfig.BaseOptions{
		WorkerProcesses: "1", PIDFile: e.path("nginx.pid"), ErrorLog: e.path("error.log"), MimeTypes: "/etc/nginx/mime.types",
		Root: e.path("root"), CacheDir: e.path("cache"), TempDir: e.path("temp"),
	}
	if os.Geteuid() == 0 {
		base.User = "root"
	}
	for _, dir := range []string{"root", "cache", "temp"} {
		if err := os.Mkdir(e.path(dir), 0o755); err != nil {
			e.t.Fatal(err)
		}
	}
	if err := os.WriteFile(e.path("nginx.conf"), lbconfig.Base(base), 0o644); err != nil {
		e.t.Fatal(err)
	}
	cmd := exec.Command("nginx", "-e", e.path("error.log"), "-c", e.path("nginx.conf"), "-g", "daemon off;")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGTERM}
	if err := cmd.Start(); err != nil {
		e.t.Fatal(err)
	}
	e.t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
		if e.t.Failed() {
			text, err := os.ReadFile(e.path("error.log"))
			e.t.Logf("the end of nginx's log on %s (%v):\n%s", e.name, err, text[max(0, len(text)-2000):])
		}
	})
	eventually(e.t, "nginx of "+e.name, func() string {
		if _, err := os.Stat(e.path("nginx.pid")); err != nil {
			return err.Error()
		}
		return ""
	})
}

func (e *edge) path(name string) string { return filepath.Join(e.nginxDir, name) }

// Apply applies cfg and counts the reloads.
func (e *edge) Apply(ctx context.Context, cfg lbconfig.Config) (lbconfig.Outcome, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	a := nginx.NewApplier(nginx.Options{Root: e.path("root"), Conf: e.path("nginx.conf"), ErrorLog: e.path("error.log"), AnswerWithin: time.Minute},
		nginx.Host{PIDFile: e.path("nginx.pid"), Status: e.status}, slog.New(slog.DiscardHandler))
	out, err := a.Apply(ctx, cfg)
	if out.Changed {
		e.applied++
	}
	return out, err
}

// reloads returns the number of reloads. It waits for one that is in progress, because nginx
// serves a new certificate before Apply returns.
func (e *edge) reloads() int64 {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.applied
}

// parts gives a daemon a real nginx and certificates.
func (e *edge) parts(p *node.Parts) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		e.t.Fatal(err)
	}
	p.Listen, p.Status, p.Balance = []string{e.plain}, e.status, e
	p.Self.Address = e.ip
	if testing.Verbose() {
		p.Logger = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("host", e.name)
	}
	p.Certs = &certs.CertifierOptions{Keys: seal.New(e.dir), NginxDir: e.path("root"), ListenTLS: []string{e.secure}, Challenges: l}
}

// secureSpec returns a spec with TLS sites for the given hostnames.
func secureSpec(hash string, p *certstest.Pebble, hosts ...string) state.Spec {
	return state.Spec{
		Hash: hash, Project: "shop",
		Services: map[string]state.Service{"shop": {
			Name: "shop", Hash: "s", Replicas: 0,
			Ingress: &lbconfig.Ingress{Hosts: hosts, Port: 80, TLS: lbconfig.TLSAuto, HSTS: &lbconfig.HSTS{MaxAge: time.Hour}},
		}},
		TLS: &state.TLS{Email: "ops@example.com", CA: p.Directory, Staging: p.Directory, Roots: p.Roots},
	}
}

// handshake performs a TLS handshake on a new connection.
func handshake(ctx context.Context, address, name string, trust *x509.CertPool) (tls.ConnectionState, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	d := tls.Dialer{Config: &tls.Config{ServerName: name, RootCAs: trust, InsecureSkipVerify: trust == nil, NextProtos: []string{"h2", "http/1.1"}}}
	c, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return tls.ConnectionState{}, err
	}
	defer c.Close()
	return c.(*tls.Conn).ConnectionState(), nil
}

// serves waits until a host serves a trusted certificate for name, and returns
// it.
func (e *edge) serves(name string, trust *x509.CertPool) *x509.Certificate {
	e.t.Helper()
	var leaf *x509.Certificate
	eventually(e.t, e.name+" serves "+name, func() string {
		s, err := handshake(e.t.Context(), e.secure, name, trust)
		if err != nil {
			return err.Error()
		}
		leaf = s.PeerCertificates[0]
		if s.NegotiatedProtocol != "h2" || s.Version != tls.VersionTLS13 || len(s.VerifiedChains[0]) < 3 {
			return fmt.Sprintf("protocol %q, version %x, a chain of %d", s.NegotiatedProtocol, s.Version, len(s.VerifiedChains[0]))
		}
		return ""
	})
	return leaf
}

func (h *testHost) hasEvent(kind state.EventKind, text string) string {
	c, _ := h.node.Cluster.Current()
	for e := range c.Events.Values() {
		if e.Kind == kind && strings.Contains(wording.Event(e), text) {
			return ""
		}
	}
	return fmt.Sprintf("no %s with %q", kind, text)
}

func TestCertificatesOnThreeHosts(t *testing.T) {
	t.Parallel()
	all, port := edges(t)
	p := certstest.Start(t, certstest.Options{HTTPPort: port, NonceReject: 10, AuthzReuse: 0})
	hosts := formOf(t, all[0].testHost, all[1].testHost, all[2].testHost)
	p.Point("www.example.com", all[0].ip, all[1].ip, all[2].ip)
	for n, name := range []string{"a.example.com", "b.example.com", "c.example.com"} {
		p.Point(name, all[n].ip) // so that non-leaders also get challenges
	}

	// The cluster clock is ten minutes ahead of the CA's.
	leader, _ := leading(t, hosts)
	early, err := state.Encode(state.Proposal{At: time.Now().Add(10 * time.Minute), Commands: []state.Command{state.Note{Event: state.Event{Kind: state.EventClockSkew, Message: "ahead"}}}})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := leader.store.Propose(t.Context(), early); err != nil {
		t.Fatal(err)
	}

	p.Stop()
	names := []string{"www.example.com", "a.example.com", "b.example.com", "c.example.com"}
	propose(t, hosts[0], state.SetSpec{Spec: secureSpec("1", p, names...), Host: "a"})
	for _, e := range all {
		eventually(t, "before there is a certificate, one of our own on "+e.name, func() string {
			s, err := handshake(t.Context(), e.secure, "www.example.com", nil)
			if err != nil {
				c, _ := e.node.Cluster.Current()
				h, _ := c.Hosts.Get(e.name)
				return fmt.Sprintf("%v; revision %d, %+v, %+v", err, c.Spec.Revision, h, e.store.Stats())
			}
			if cert := s.PeerCertificates[0]; cert.Subject.CommonName != "no certificate yet" || cert.VerifyHostname("www.example.com") != nil {
				return cert.Subject.String()
			}
			return ""
		})
	}
	eventually(t, "a CA that is away is told of", func() string {
		return hosts[1].hasEvent(state.EventCertFailed, "the CA cannot be reached")
	})
	p.Resume()
	for _, name := range names {
		propose(t, hosts[2], state.DemandCertificate{Name: name})
	}
	trust := p.Trust()
	for _, e := range all {
		for _, name := range names {
			e.serves(name, trust)
		}
		e.redirects("www.example.com")
		e.keepsKeysToItself()
	}
	t.Run("nothing is left of the orders", func(t *testing.T) {
		eventually(t, "no lock, no answer", func() string {
			c, _ := hosts[0].node.Cluster.Current()
			for key := range c.Blobs.All() {
				if strings.Contains(key, "challenge") {
					return key
				}
			}
			if c.Locks.Len() > 0 {
				return "a lock is held"
			}
			return ""
		})
	})
	t.Run("a renewal costs each nginx one reload and no client anything", func(t *testing.T) { renewUnderLoad(t, all, trust) })
	t.Run("a wrong name says what failed on which host", func(t *testing.T) {
		p.Point("gone.example.com", all[1].ip)
		// Point a name at an address that does not belong to the cluster.
		wrong := all[1].ip[:strings.LastIndex(all[1].ip, ".")] + ".99"
		p.Point("gone.example.com", wrong)
		spec := secureSpec("2", p, append(names, "gone.example.com")...)
		c, _ := hosts[0].node.Cluster.Current()
		propose(t, hosts[0], state.SetSpec{Spec: spec, Base: c.Spec.Revision, Host: "a"})
		eventually(t, "it is told", func() string {
			return hosts[0].hasEvent(state.EventCertFailed, "no certificate for gone.example.com: http-01 failed (ordered by ")
		})
		all[2].serves("www.example.com", trust)
	})
	t.Run("the next leader finishes the order of one that died", func(t *testing.T) { killMidOrder(t, all, hosts, p) })
}

func (e *edge) redirects(name string) {
	e.t.Helper()
	req, err := http.NewRequestWithContext(e.t.Context(), http.MethodGet, "http://"+e.plain+"/x?y=z", nil)
	if err != nil {
		e.t.Fatal(err)
	}
	req.Host = name
	resp, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		e.t.Fatal(err)
	}
	defer resp.Body.Close()
	_, port, _ := net.SplitHostPort(e.secure)
	if want := "https://" + name + ":" + port + "/x?y=z"; resp.StatusCode != http.StatusPermanentRedirect || resp.Header.Get("Location") != want {
		e.t.Errorf("%s sends on with %d to %q, want %q", e.name, resp.StatusCode, resp.Header.Get("Location"), want)
	}
}

// keepsKeysToItself checks that the private keys in nginx's files appear
// nowhere in this host's replicated state.
func (e *edge) keepsKeysToItself() {
	e.t.Helper()
	files, err := filepath.Glob(e.path("root/tls/*.key"))
	if err != nil || len(files) == 0 {
		e.t.Fatalf("no keys: %v", err)
	}
	var secrets []string
	for _, f := range files {
		data, err := os.ReadFile(f)
		if err != nil {
			e.t.Fatal(err)
		}
		if info, err := os.Stat(f); err != nil || info.Mode().Perm() != 0o600 {
			e.t.Errorf("%s has mode %v: %v", f, info.Mode(), err)
		}
		secrets = append(secrets, strings.Split(string(data), "\n")[2])
	}
	c, _ := e.node.Cluster.Current()
	if !seal.New(e.dir).Has(c.SealKey) {
		e.t.Errorf("%s does not have the key that seals", e.name)
	}
	var snapshot bytes.Buffer
	if _, err := c.WriteTo(&snapshot); err != nil {
		e.t.Fatal(err)
	}
	look := func(where string, data []byte) {
		for _, s := range secrets {
			if bytes.Contains(data, []byte(s)) {
				e.t.Errorf("a private key is in %s", where)
			}
		}
	}
	look("the snapshot", snapshot.Bytes())
	err = filepath.WalkDir(e.dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		data, err := os.ReadFile(path)
		look(path, data)
		return err
	})
	if err != nil {
		e.t.Fatal(err)
	}
}

// renewUnderLoad renews while clients keep reconnecting. The clients are
// throttled, or they would starve Raft on a small machine.
func renewUnderLoad(t *testing.T, all []*edge, trust *x509.CertPool) {
	var before []*x509.Certificate
	var reloads []int64
	for _, e := range all {
		before = append(before, e.serves("www.example.com", trust))
		reloads = append(reloads, e.reloads())
	}
	ctx, stop := context.WithCancel(t.Context())
	var load sync.WaitGroup
	var made, failed atomic.Int64
	for _, e := range all {
		for range 2 {
			load.Go(func() {
				for ctx.Err() == nil {
					_, err := handshake(t.Context(), e.secure, "www.example.com", trust)
					made.Add(1)
					if err != nil {
						failed.Add(1)
						t.Log(err)
					}
					time.Sleep(3 * time.Millisecond)
				}
			})
		}
	}
	propose(t, all[1].testHost, state.DemandCertificate{Name: "www.example.com"})
	for n, e := range all {
		eventually(t, e.name+" serves the renewed one", func() string {
			if now := e.serves("www.example.com", trust); now.SerialNumber.Cmp(before[n].SerialNumber) == 0 {
				return "the old one"
			}
			return ""
		})
	}
	stop()
	load.Wait()
	t.Logf("%d fresh handshakes during the renewal, %d failed", made.Load(), failed.Load())
	if failed.Load() > 0 {
		t.Errorf("%d of %d handshakes failed", failed.Load(), made.Load())
	}
	for n, e := range all {
		if got := e.reloads() - reloads[n]; got != 1 {
			t.Errorf("nginx of %s was reloaded %d times, want once", e.name, got)
		}
	}
}

// demandUntilAsked requests renewals until the CA validates the name, and
// returns the certificate and the order count from before that order. Even with
// authorization reuse disabled, Pebble reuses one in a hundred and then skips
// validation.
func demandUntilAsked(t *testing.T, h *testHost, p *certstest.Pebble, name string, asked <-chan struct{}) (before state.Certificate, orders int) {
	t.Helper()
	eventually(t, "the CA validates "+name, func() string {
		if len(asked) > 0 {
			return ""
		}
		c := h.state()
		order, _ := c.CertOrders.Get(name)
		if cert, _ := c.Certificates.Get(name); cert.Fingerprint != before.Fingerprint && !order.Ended.IsZero() {
			before, orders = cert, p.Orders()
			propose(t, h, state.DemandCertificate{Name: name})
		}
		return fmt.Sprintf("not asked, the last order is %+v", order)
	})
	return before, orders
}

// killMidOrder kills the leader during the CA's validation, and checks that the
// next leader orders again, but only after the dead leader's lock has expired.
func killMidOrder(t *testing.T, all []*edge, hosts []*testHost, p *certstest.Pebble) {
	leader, others := leading(t, hosts)
	slow := all[0].ip[:strings.LastIndex(all[0].ip, ".")] + ".50"
	_, port, _ := net.SplitHostPort(all[0].plain)
	l, err := net.Listen("tcp", net.JoinHostPort(slow, port))
	if err != nil {
		t.Fatal(err)
	}
	asked, release := make(chan struct{}, 10), make(chan struct{})
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked <- struct{}{}
		<-release
		w.WriteHeader(http.StatusNotFound)
	})}
	go func() { _ = server.Serve(l) }()
	defer server.Close()
	// An operator requests renewal of a valid certificate, so only the
	// unfinished order shows the next leader that there is work to do.
	const name = "www.example.com"
	p.Point(name, slow)
	before, orders := demandUntilAsked(t, leader, p, name, asked)
	leader.stop()
	killed := time.Now()
	// A host whose daemon is down cannot answer challenges, even though its
	// nginx runs.
	var alive []string
	for _, e := range all {
		if e.testHost != leader {
			alive = append(alive, e.ip)
		}
	}
	p.Point(name, alive...)
	close(release)
	next, _ := leading(t, others)
	eventually(t, "the next leader begins", func() string {
		c, _ := next.node.Cluster.Current()
		if o, _ := c.CertOrders.Get(name); o.Host != next.name {
			return "ordered by " + o.Host
		}
		return ""
	})
	if now := p.Orders(); now != orders+1 {
		t.Errorf("%d orders while the dead leader's lock is in force, want 1", now-orders)
	}
	trust := p.Trust()
	eventually(t, "the order is gone on with", func() string {
		c, _ := next.node.Cluster.Current()
		if now, _ := c.Certificates.Get(name); now.Fingerprint == before.Fingerprint {
			return "it has the old one"
		}
		return ""
	})
	t.Logf("the next leader had the certificate %s after the kill, with %d orders", time.Since(killed).Round(time.Second), p.Orders()-orders)
	for _, e := range all {
		if e.testHost != leader {
			e.serves(name, trust)
		}
	}
	// The dead leader's nginx kept serving its old certificate meanwhile.
	leader.start()
	for _, e := range all {
		e.serves(name, trust)
	}
}
