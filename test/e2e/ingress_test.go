package e2e_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// manyParts is a realistic site: several services with different settings on
// one hostname, a gRPC service, and static pages.
const manyParts = `services:
  part-web:
    <<: &app
      image: %[1]s
      stop_grace_period: 1s
      deploy: {replicas: 1, resources: {limits: {memory: 64M}}}
    x-ingress:
      <<: &site {hosts: [shop.test, www.shop.test], port: 4000, health: {path: /up, every: 1s}}
      canonical_host: shop.test
      response_headers: {X-Robots-Tag: noindex, X-Instance: ""}
      files: [{path: /media/, dir: media, max_age: 1h}]
      nginx: own.conf
      error_pages: {"502": broken.html}
      maintenance: {page: closed.html, on: false}
  part-api:
    <<: *app
    x-ingress: {<<: *site, paths: [/api], strip_prefix: true, request_headers: {X-Tenant: acme}}
  part-deep:
    <<: *app
    x-ingress: {<<: *site, paths: [/api/deep], allow: [127.0.0.5]}
  part-admin:
    <<: *app
    x-ingress: {<<: *site, paths: [/admin], basic_auth: %[2]s/users}
  part-calls:
    <<: *app
    x-ingress: {hosts: [calls.test], port: 4000, tls: manual, protocol: grpc}
  part-pages:
    image: %[1]s
    deploy: {replicas: 0}
    x-ingress: {hosts: [docs.test], port: 4000, files: [{path: /, dir: media, fallback: index.html}]}
volumes:
  media: {driver_opts: {type: none, o: bind, device: %[2]s/media}}
`

// Exercise every feature of x-ingress through nginx.
func TestIngressFeatures(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, _ := build(t)
	s := &sites{newSite(t, binary, "1s"), ""}
	for name, text := range map[string]string{
		"own.conf":         "location = /robots.txt { return 200 none; }\n",
		"broken.html":      "we are sorry",
		"closed.html":      "back at 4",
		"users":            "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n", // "secret"
		"media/index.html": "<p>docs",
		"media/a.js":       "js",
	} {
		s.put(name, text)
	}
	text := fmt.Sprintf(manyParts, buildApp(t), s.Dir)
	if err := s.WriteCompose(text); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.ready(5)
	// An instance appears in nginx shortly after it is ready.
	s.says("shop.test /", "200 ")
	s.says("shop.test /api", "200 ")
	s.says("shop.test /admin", "401 ")
	// nginx rejects unauthorized clients before it looks for an instance.
	for line, header := range map[string]string{"shop.test /admin/": ann, "shop.test /api/deep": "from: 127.0.0.5"} {
		s.eventually(line+" answers", func() string {
			if said, _ := s.got(line, header); !strings.HasPrefix(said, "200 ") {
				return said
			}
			return ""
		})
	}
	for _, part := range []struct {
		name string
		run  func(*testing.T, *sites)
	}{
		{"paths, redirects, access, headers and files", answersOfParts},
		{"own directives", ownDirectives},
		{"a WebSocket", aWebSocket},
		{"gRPC", aStreamOfGRPC},
	} {
		t.Run(part.name, func(t *testing.T) { part.run(t, s) })
	}
	t.Run("maintenance", func(t *testing.T) {
		if err := s.WriteCompose(strings.Replace(text, "on: false", "on: true", 1)); err != nil {
			t.Fatal(err)
		}
		s.says("shop.test /", "503 back at 4")
		s.says("shop.test /api", "\nURI=/")
		if err := s.WriteCompose(text); err != nil {
			t.Fatal(err)
		}
		s.says("shop.test /", "\nURI=/")
	})
}

// put writes a file next to the compose file.
func (s *sites) put(name, text string) {
	s.t.Helper()
	path := filepath.Join(s.Dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		s.t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		s.t.Fatal(err)
	}
}

// got requests "HOST /PATH" and returns the status and the body.
func (s *sites) got(line string, headers ...string) (said string, a answer) {
	s.t.Helper()
	host, path, _ := strings.Cut(line, " ")
	a, err := s.ask(host, path, headers...)
	if err != nil {
		s.t.Errorf("%s: %v", line, err)
	}
	return fmt.Sprint(a.status, " ", a.body), a
}

// says waits until a response contains want.
func (s *sites) says(line, want string) {
	s.t.Helper()
	s.eventually(line+" gives "+want, func() string {
		if said, _ := s.got(line); !strings.Contains(said, want) {
			return said
		}
		return ""
	})
}

// ann is the authorization header for the user in the file "users".
const ann = "Authorization: Basic YW5uOnNlY3JldA=="

func answersOfParts(t *testing.T, s *sites) {
	for _, tc := range []struct{ ask, with, want string }{
		{"shop.test /a?b=c", "", "200 Host=shop.test\n"},
		{"shop.test /a?b=c", "", "\nURI=/a?b=c"},
		{"shop.test /apis", "", "\nURI=/apis"},
		{"shop.test /api/a%20b?c=d", "", "\nURI=/a%20b?c=d"},
		{"shop.test /api/deeper", "", "\nURI=/deeper"},
		{"shop.test /api", "X-Tenant: other", "\nX-Tenant=acme"},
		{"shop.test /api/deep/x", "from: 127.0.0.5", "\nURI=/api/deep/x"},
		{"shop.test /api/deep/x", "from: 127.0.0.6", "403 "},
		{"www.shop.test /a?b=c", "", "308 "},
		{"shop.test /admin/", "", "401 "},
		{"shop.test /admin/", "Authorization: Basic YW5uOndyb25n", "401 "},
		{"shop.test /admin/", ann, "\nURI=/admin/"},
		{"shop.test /media/a.js", "", "200 js"},
		{"shop.test /robots.txt", "", "200 none"},
		{"shop.test /abort", "", "502 we are sorry"},
		{"shop.test /status/502", "", "502 "},
		{"docs.test /", "", "200 <p>docs"},
		{"docs.test /guide/7", "", "200 <p>docs"},
		{"docs.test /a.js", "", "200 js"},
	} {
		var more []string
		if tc.with != "" {
			more = []string{tc.with}
		}
		if said, _ := s.got(tc.ask, more...); !strings.Contains(said, tc.want) {
			t.Errorf("%s with %q: %q, want %q", tc.ask, tc.with, said, tc.want)
		}
	}
	_, a := s.got("shop.test /")
	if a.header.Get("X-Robots-Tag") != "noindex" || a.header.Get("X-Instance") != "" {
		t.Errorf("the answer has the headers %v", a.header)
	}
	if _, a := s.got("www.shop.test /a?b=c"); a.header.Get("Location") != "http://shop.test/a?b=c" {
		t.Errorf("clients are sent to %q", a.header.Get("Location"))
	}
}

// ownDirectives replaces the file of custom directives with one that nginx
// rejects, and then with a valid one.
func ownDirectives(t *testing.T, s *sites) {
	s.put("own.conf", "location = /robots.txt { return 200 all; }\nnonsense on;\n")
	s.event(state.EventSiteRejected, `unknown directive "nonsense" in own.conf:2`)
	if said, _ := s.got("shop.test /robots.txt"); said != "200 none" {
		t.Errorf("the last good file is not in force: %q", said)
	}
	s.put("own.conf", "location = /robots.txt { return 200 some; }\n")
	s.says("shop.test /robots.txt", "200 some")
}

func aWebSocket(t *testing.T, s *sites) {
	conn, err := net.Dial("tcp", s.Public)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "GET /socket HTTP/1.1\r\nHost: shop.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
	in := bufio.NewReader(conn)
	resp, err := http.ReadResponse(in, nil)
	if err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("%+v %v", resp, err)
	}
	for _, message := range []string{"ping", "pong"} {
		fmt.Fprint(conn, message)
		echo := make([]byte, 4)
		if _, err := io.ReadFull(in, echo); err != nil || string(echo) != message {
			t.Errorf("%q comes back as %q: %v", message, echo, err)
		}
	}
}

func aStreamOfGRPC(t *testing.T, s *sites) {
	own := certstest.NewAuthority(t)
	cert, key := own.Issue(t, "calls.test")
	if _, err := s.Client.ImportCert(s.ctx, "calls.test", api.ImportCert{Cert: cert, Key: key}); err != nil {
		t.Fatal(err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{ServerName: "calls.test", RootCAs: own.Pool()}, ForceAttemptHTTP2: true}
	transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, s.Secure)
	}
	defer transport.CloseIdleConnections()
	s.eventually("a message comes back", func() string {
		in, out := io.Pipe()
		defer out.Close()
		req, err := http.NewRequestWithContext(s.ctx, http.MethodPost, "https://calls.test/chat.Chat/Talk", in)
		if err != nil {
			return err.Error()
		}
		req.Header.Set("Content-Type", "application/grpc")
		go func() { _, _ = io.WriteString(out, "ping") }()
		resp, err := transport.RoundTrip(req)
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		// The stream is still open when the response arrives.
		echo := make([]byte, 4)
		if _, err := io.ReadFull(resp.Body, echo); err != nil || string(echo) != "ping" {
			return fmt.Sprintf("%s %q %v", resp.Status, echo, err)
		}
		_ = out.Close()
		if _, err := io.Copy(io.Discard, resp.Body); err != nil || resp.Trailer.Get("Grpc-Status") != "0" {
			return fmt.Sprintf("it ends with %v %v", resp.Trailer, err)
		}
		return ""
	})
}
