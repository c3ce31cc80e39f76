package e2e_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// secure enables TLS for the backend's site.
func (s *site) secure(image string, p *certstest.Pebble, hosts string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.Dir, "ca.pem"), []byte(p.Roots), 0o644); err != nil {
		s.t.Fatal(err)
	}
	text := strings.Replace(s.file(image, `WORK_MS: "1"`, "    deploy: {replicas: 2}"), "hosts: [_]", "hosts: ["+hosts+"]\n      tls: auto\n      hsts: 1h", 1)
	text += "x-supervisor:\n  tls: {email: ops@example.com, ca: \"" + p.Directory + "\", staging: \"" + p.Directory + "\", ca_root: ca.pem}\n"
	if err := s.WriteCompose(text); err != nil {
		s.t.Fatal(err)
	}
}

// get sends a request over a new TLS connection.
func (s *site) get(host string, trust *x509.CertPool) (body string, leaf *x509.Certificate, err error) {
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{ServerName: host, RootCAs: trust}, ForceAttemptHTTP2: true,
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			var d net.Dialer
			return d.DialContext(ctx, network, s.Secure)
		},
	}
	defer transport.CloseIdleConnections()
	ctx, cancel := context.WithTimeout(s.ctx, time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+host+"/", nil)
	if err != nil {
		return "", nil, err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return "", nil, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if err == nil && (resp.StatusCode != http.StatusOK || resp.ProtoMajor != 2 || resp.Header.Get("Strict-Transport-Security") != "max-age=3600") {
		err = fmt.Errorf("%s %s %v: %s", resp.Proto, resp.Status, resp.Header, data)
	}
	return string(data), resp.TLS.PeerCertificates[0], err
}

// Certificates that live for two minutes are renewed under load by the real
// daemon, and no fresh connection fails.
func TestShortLivedCertificatesUnderLoad(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	s := start(t, "    deploy: {replicas: 2}")
	image := built.image
	s.ready(2)
	_, port, err := net.SplitHostPort(s.Public)
	if err != nil {
		t.Fatal(err)
	}
	n, err := strconv.Atoi(port)
	if err != nil {
		t.Fatal(err)
	}
	// This leaves at least 40 seconds for the order and the reload, which are slow on a busy machine.
	p := certstest.Start(t, certstest.Options{HTTPPort: n, Life: 2 * time.Minute, NonceReject: 5})
	s.secure(image, p, "www.example.com")
	trust := p.Trust()
	var first *x509.Certificate
	s.eventually("wait for the first certificate", func() string {
		if _, first, err = s.get("www.example.com", trust); err != nil {
			return err.Error()
		}
		return ""
	})

	serials := sync.Map{}
	ctx, stop := context.WithCancel(s.ctx)
	var load sync.WaitGroup
	var made, failed atomic.Int64
	for range 4 {
		load.Go(func() {
			for ctx.Err() == nil {
				_, leaf, err := s.get("www.example.com", trust)
				if err != nil && strings.Contains(err.Error(), "http2: client conn could not be established") {
					// A reload closed the connection as idle between the handshake
					// and the request. net/http does not export this error.
					t.Logf("retrying once: %v", err)
					_, leaf, err = s.get("www.example.com", trust)
				}
				made.Add(1)
				if err != nil {
					failed.Add(1)
					t.Log(err)
					continue
				}
				serials.Store(leaf.SerialNumber.String(), true)
				// Throttle the clients, which would otherwise starve everything
				// else.
				time.Sleep(5 * time.Millisecond)
			}
		})
	}
	// The renewal is due after two thirds of the lifetime.
	s.event(state.EventCertRenewed, "www.example.com", wait.Within(slowTimer))
	// Continue until nginx serves the new certificate, and its old workers have exited.
	s.eventually("wait for the new certificate", func() string {
		if _, leaf, err := s.get("www.example.com", trust); err != nil || leaf.Equal(first) {
			return fmt.Sprint("it is not served: ", err)
		}
		return ""
	})
	select {
	case <-time.After(5 * time.Second):
	case <-s.ctx.Done():
	}
	stop()
	load.Wait()
	certificates := 0
	serials.Range(func(any, any) bool { certificates++; return true })
	t.Logf("%d requests on fresh connections, %d failed, %d certificates", made.Load(), failed.Load(), certificates)
	if failed.Load() > 0 || certificates < 2 {
		t.Errorf("invariant: %d of %d requests failed, %d certificates were seen", failed.Load(), made.Load(), certificates)
	}

	t.Run("a rehearsal uses up no order", func(t *testing.T) {
		before, err := s.Client.Certs(s.ctx)
		if err != nil {
			t.Fatal(err)
		}
		got, err := s.Client.Rehearse(s.ctx, nil)
		if err != nil || len(got.Results) != 1 || got.Results[0] != (api.Rehearsal{Host: "demo", Name: "www.example.com"}) {
			t.Errorf("rehearsed %+v: %v", got, err)
		}
		after, err := s.Client.Certs(s.ctx)
		if err != nil || after.OrdersToday > before.OrdersToday+1 { // one may be a renewal
			t.Errorf("%d orders after %d: %v", after.OrdersToday, before.OrdersToday, err)
		}
	})
	t.Run("what an operator brings is checked, and served", func(t *testing.T) {
		if _, err := s.Client.ImportCert(s.ctx, "www.example.com", api.ImportCert{Cert: p.Roots, Key: "no key"}); err == nil || !strings.Contains(err.Error(), "certificate and key") {
			t.Errorf("what is wrong: %v", err)
		}
		own := certstest.NewAuthority(t)
		cert, key := own.Issue(t, "www.example.com")
		if _, err := s.Client.ImportCert(s.ctx, "www.example.com", api.ImportCert{Cert: cert, Key: key}); err != nil {
			t.Fatal(err)
		}
		s.eventually("wait for the imported one", func() string {
			if _, _, err := s.get("www.example.com", own.Pool()); err != nil {
				return err.Error()
			}
			return ""
		})
		// A restart changes nothing.
		if err := s.Kill(); err != nil {
			t.Fatal(err)
		}
		if err := s.Start(s.ctx); err != nil {
			t.Fatal(err)
		}
		if _, _, err := s.get("www.example.com", own.Pool()); err != nil {
			t.Error(err)
		}
	})
}

// dnsHook sets a challenge's record on the CA's name server, whose management URL is its first argument.
const dnsHook = `[ "$2" = cleanup ] || curl -fsS --noproxy '*' -d "{\"host\": \"$3.\", \"value\": \"$4\"}" "$1/set-txt"`

func TestWildcardCertificateCoversPreviews(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	testenv.Tool(t, "curl")
	p := certstest.Start(t, certstest.Options{HTTPPort: 1})
	l := newCheckout(t, map[string]string{"ca.pem": p.Roots, "docker-compose.prod.yml": frontFile + `    image: IMAGE
    x-deploy: {ready_within: 10m}
    x-ingress: {hosts: ["${SITE}"], port: 4000, tls: auto, hsts: 1h, drain: 1s, health: {path: /admin/monitoring/health}}
x-supervisor:
  tls:
    email: ops@example.com
    ca: ${CA}
    staging: ${CA}
    ca_root: ca.pem
    dns: {exec: [/bin/sh, "${HOOK}", "${NAMES}"], wait: 1s, wildcards: ["*.preview.example.com"]}
`})
	l.save(l.dir, "hook.sh", dnsHook)
	l.environ = append(l.environ, "CA="+p.Directory, "NAMES="+p.Names(), "HOOK="+filepath.Join(l.dir, "hook.sh"))
	l.startDaemon()
	trust := p.Trust()
	deploy := func(host, certificate string, args ...string) {
		t.Helper()
		l.save(l.dir, ".env", "SITE="+host)
		l.succeeds("https://"+host, append([]string{"up"}, args...)...)
		l.eventually(host+" is served with "+certificate, func() string {
			if _, leaf, err := l.get(host, trust); err != nil {
				return err.Error()
			} else if leaf.DNSNames[0] != certificate {
				return "it has " + leaf.DNSNames[0]
			}
			return ""
		})
	}
	deploy("www.example.com", "www.example.com")
	const wildcard = "*.preview.example.com"
	for n := range 2 {
		// Parallel tests share Docker, so the name must be unique.
		name := fmt.Sprintf("pr%d-%s", n, strings.ReplaceAll(l.address, ".", "-"))
		deploy(name+".preview.example.com", wildcard, "--project", name, "--expire", "1h")
		l.succeeds(wildcard, "certs", "--project", name)
		l.succeeds(name, "projects", "remove", name, "--yes")
	}
	if got := p.Orders(); got != 2 {
		t.Errorf("the CA got %d orders, want one for the main project's site and one for the wildcard", got)
	}
}
