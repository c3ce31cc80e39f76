package nginx_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
)

// apply applies a config and expects no errors.
func (p *private) apply(c lbconfig.Config) {
	p.Helper()
	out, err := p.applier().Apply(p.Context(), c)
	if err != nil || len(out.Rejected) > 0 {
		p.Fatalf("rejected %v: %v", out.Rejected, err)
	}
}

// Each backend sends a line, waits until the file named by the parameter "gate"
// exists, and sends another line.
const (
	phpStream = `<?php header("Content-Type: " . $_GET["type"]); echo "first\n"; flush();
while (!file_exists($_GET["gate"])) usleep(2000);
echo "last\n";`
	wsgiStream = `import os, time, urllib.parse
def application(env, start):
    query = dict(urllib.parse.parse_qsl(env["QUERY_STRING"]))
    start("200 OK", [("Content-Type", query["type"])])
    yield b"first\n"
    while not os.path.exists(query["gate"]):
        time.sleep(0.002)
    yield b"last\n"
`
)

func httpStream(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", r.FormValue("type"))
	switch r.Host {
	case "sized.example.test":
		w.Header().Set("Content-Length", "11")
	case "closing.example.test":
		w.Header().Set("Transfer-Encoding", "identity")
	case "buffered.example.test":
		w.Header().Set("X-Accel-Buffering", "no")
	}
	fmt.Fprintln(w, "first")
	_ = http.NewResponseController(w).Flush()
	err := wait.Poll(r.Context(), "the gate opens", func(context.Context) error {
		_, err := os.Stat(r.FormValue("gate"))
		return err
	}, wait.Every(2*time.Millisecond))
	if err != nil {
		fmt.Fprintln(w, err)
	}
	fmt.Fprintln(w, "last")
}

func TestStreamsArriveAsTheyAreSent(t *testing.T) {
	t.Parallel()
	bothWays(t, testStreamsArriveAsTheyAreSent)
}

func testStreamsArriveAsTheyAreSent(t *testing.T, p *private) {
	root := t.TempDir()
	testenv.WriteFiles(t, root, map[string]string{"index.php": phpStream})
	plain := backend(t, "", httpStream)
	servers := map[string]string{
		"chunked": plain, "sized": plain, "closing": plain, "buffered": plain,
		lbconfig.ProtocolFastCGI: testenv.PHP(t, ""), lbconfig.ProtocolUWSGI: testenv.UWSGI(t, wsgiStream),
	}
	cert, pool := p.certificate("all", "*.example.test")
	c := p.config()
	c.ListenTLS, c.Fallback, c.Frontend.TrustedProxies = []string{freeAddress(t)}, cert, []string{"127.0.0.1"}
	for name, server := range servers {
		cert.Hosts = []string{name + ".example.test"}
		s := secureSite(name, cert, freeAddress(t), server) // retries must stream too
		s.Ingress.BufferResponses = name == "buffered"
		if server != plain {
			s.Ingress.Protocol = name
		}
		if name == lbconfig.ProtocolFastCGI {
			s.Ingress.FastCGI.Root = root
		}
		c.Sites = append(c.Sites, s)
	}
	p.apply(c)
	for name := range servers {
		for _, client := range []string{"http 1", "https 1", "https 2"} {
			for _, kind := range []string{"text/event-stream", "application/json", "text/html", "application/octet-stream"} {
				host := name + ".example.test"
				transport := &http.Transport{TLSClientConfig: &tls.Config{ServerName: host, RootCAs: pool}, ForceAttemptHTTP2: client == "https 2"}
				base := "https://" + c.ListenTLS[0]
				if client == "http 1" {
					base = "http://" + p.public
				}
				if err := readStream(t, transport, base+"/?type="+kind, host); err != nil {
					t.Fatalf("%s, %s, %s: %v", name, client, kind, err)
				}
			}
		}
	}
}

// readStream lets the backend send its last line only after the first has
// arrived. The transport accepts gzip.
func readStream(t *testing.T, transport *http.Transport, url, host string) error {
	defer transport.CloseIdleConnections()
	gate := filepath.Join(t.TempDir(), "gate")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"&gate="+gate, nil)
	if err != nil {
		return err
	}
	req.Host = host
	req.Header.Set("X-Forwarded-Proto", "https")
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	body := bufio.NewReader(resp.Body)
	first, err := body.ReadString('\n')
	if err != nil {
		return err
	}
	if err := os.WriteFile(gate, nil, 0o644); err != nil {
		return err
	}
	if last, err := io.ReadAll(body); err != nil || first+string(last) != "first\nlast\n" {
		return fmt.Errorf("%s: got %q and %q: %v", resp.Status, first, last, err)
	}
	return nil
}

// The instance finishes a response that is larger than all socket buffers,
// although the client reads none of it.
func TestBufferedResponsesReleaseTheInstance(t *testing.T) {
	t.Parallel()
	p, sent := startNginx(t), make(chan error, 1)
	s := site("a", backend(t, "", func(w http.ResponseWriter, _ *http.Request) {
		_, err := io.WriteString(w, strings.Repeat("x", 48<<20))
		sent <- err
	}))
	s.Ingress.BufferResponses = true
	p.serve(s)
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+p.public, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Host = "a.test"
	resp, err := (&http.Transport{DisableKeepAlives: true, DisableCompression: true}).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if err := <-sent; err != nil {
		t.Errorf("the instance waited until nginx gave up on the client: %v", err)
	}
}

func TestTLSTerminatedByAProxy(t *testing.T) { t.Parallel(); bothWays(t, testTLSTerminatedByAProxy) }

func testTLSTerminatedByAProxy(t *testing.T, p *private) {
	cert, _ := p.certificate("shop", "shop.test", "www.shop.test")
	app := backend(t, "", func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Header.Get("X-Forwarded-Proto"), " ", r.Header.Get("X-Forwarded-Port"))
	})
	shop, api, ca, secure := secureSite("shop", cert, app), site("api", app), backend(t, "token"), freeAddress(t)
	shop.Ingress.Canonical = "shop.test"
	api.Ingress.Hosts, api.Ingress.Paths = cert.Hosts, []string{"/api"}
	_, port, _ := strings.Cut(secure, ":")
	redirect := "308 https://shop.test:" + port
	const challenge = "/.well-known/acme-challenge/a"
	for trusted, cases := range map[string]map[string]string{
		"127.0.0.0/8": {
			"https shop.test /a": "200 https 443 hsts", "https shop.test /api/a": "200 https 443 hsts", "https shop.test:8443 /a": "200 https 8443 hsts",
			"https www.shop.test /a": "308 https://shop.test/a hsts", "http shop.test /a": redirect + "/a", "- shop.test /api/a": redirect + "/api/a",
			"- www.shop.test " + challenge: "200 token",
		},
		"10.0.0.0/8": {"https shop.test /a": redirect + "/a", "https shop.test /api/a": redirect + "/api/a", "- www.shop.test " + challenge: "200 token"},
	} {
		c := p.config(shop, api)
		c.ListenTLS, c.Fallback, c.Challenge, c.Frontend.TrustedProxies = []string{secure}, cert, ca, []string{trusted}
		p.apply(c)
		for request, want := range cases {
			f := strings.Fields(request)
			a := p.do("GET "+f[2], "Host: "+f[1], "X-Forwarded-Proto: "+strings.Trim(f[0], "-"))
			if a.StatusCode == http.StatusPermanentRedirect {
				a.body = a.Header.Get("Location")
			}
			if a.Header.Get("Strict-Transport-Security") != "" {
				a.body += " hsts"
			}
			if got := fmt.Sprint(a.StatusCode, " ", a.body); got != want {
				t.Errorf("trusting %s, %s: %q, want %q", trusted, request, got, want)
			}
		}
	}
}
