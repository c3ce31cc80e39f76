//go:build hosts

package hosts_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
	"github.com/supervisord/supervisord/test/internal/stacks"
)

// protocolsFile has a service for each protocol. Each one echoes the request's body or query.
const protocolsFile = `services:
  web: &app
    image: APP
    environment: &environment {REVISION: "1"}
    stop_grace_period: 2s
    deploy: &two {replicas: 2}
    x-ingress: {hosts: [web.test], port: 4000, tls: manual, health: {path: /up, timeout: 10s}}
  calls:
    <<: *app
    x-ingress: {hosts: [calls.test], port: 4000, tls: manual, protocol: grpc}
  php:
    image: PHP
    entrypoint: [php-fpm8.2, --nodaemonize]
    environment: *environment
    configs: [{source: php, target: /app/index.php}]
    deploy: *two
    x-ingress: {hosts: [php.test], port: 9000, protocol: fastcgi, fastcgi: {root: /app}, health: {timeout: 10s}}
  python:
    image: UWSGI
    environment: *environment
    deploy: *two
    x-ingress: {hosts: [python.test], port: 4000, protocol: uwsgi, health: {timeout: 10s}}
configs:
  php: {content: '<?php echo file_get_contents("php://input");'}
`

// TestProtocols keeps clients of every protocol busy on two hosts, also during a release. One host's nginx
// reads its instances with Lua, and the other one reloads.
func TestProtocols(t *testing.T) {
	testenv.Full(t)
	s := bootWith(t, 2, false)
	s.installDaemon()
	first, second := s.Hosts[0], s.Hosts[1]
	s.exec(second, "sh", "-c", "echo SUPERVISORD_NGINX_RELOAD=true >>/etc/default/supervisord")
	text := s.loadProtocolImages().Replace(protocolsFile)
	s.exec(second, strings.Fields(s.exec(first, "supervisord", "init"))...)
	s.deployText(first, text)
	ca := certstest.NewAuthority(t)
	for _, name := range []string{"web.test", "calls.test"} {
		cert, key := ca.Issue(t, name)
		s.must(errors.Join(first.Write(t.Context(), "/root/cert", cert), first.Write(t.Context(), "/root/key", key)))
		s.exec(first, "supervisord", "certs", "import", name, "--cert", "/root/cert", "--key", "/root/key")
	}

	calls := map[string]func(context.Context) error{}
	for _, h := range s.Hosts {
		for protocol, call := range protocolClients(h, &tls.Config{RootCAs: ca.Pool()}) {
			name := protocol + " through " + h.Name
			calls[name] = call
			s.eventually(name, 3*time.Minute, func() string {
				if err := call(t.Context()); err != nil {
					return err.Error()
				}
				return ""
			})
		}
	}
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for name, call := range calls {
		clients.Go(func() { keepCalling(ctx, t, name, call) })
	}
	time.Sleep(15 * time.Second)
	s.deployText(first, strings.Replace(text, `REVISION: "1"`, `REVISION: "2"`, 1))
}

// loadProtocolImages loads the images of protocolsFile on all hosts, and returns a replacer for their placeholders.
func (s *scene) loadProtocolImages() *strings.Replacer {
	const app = "supervisord-test-app:1"
	dir := s.TempDir()
	s.must(os.Rename(s.build(module+"test/e2e/testdata/app", "app", ""), filepath.Join(dir, "app")))
	testenv.WriteFiles(s, dir, map[string]string{"Dockerfile": "FROM scratch\nCOPY app /app\nENTRYPOINT [\"/app\"]\n"})
	s.command("docker", "build", "-q", "-t", app, dir)
	php, uwsgi, archive := stacks.StandIn(s.T, "wordpress"), stacks.StandIn(s.T, "uwsgi"), filepath.Join(s.dir, "images.tar")
	s.command("docker", "save", "-o", archive, app, php, uwsgi)
	s.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Load(ctx, archive) })
	return strings.NewReplacer("APP", app, "PHP", php, "UWSGI", uwsgi)
}

// keepCalling repeats a call from four clients until ctx ends. No call may fail.
func keepCalling(ctx context.Context, t *testing.T, name string, call func(context.Context) error) {
	var mu sync.Mutex
	var failures []error
	var total int
	var clients sync.WaitGroup
	for range 4 {
		clients.Go(func() {
			for ctx.Err() == nil {
				short, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
				err := call(short)
				cancel()
				mu.Lock()
				if total++; err != nil {
					failures = append(failures, err)
				}
				mu.Unlock()
				// The hosts need CPU for the release.
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
	clients.Wait()
	t.Logf("%s: %d calls, %d failed", name, total, len(failures))
	if len(failures) > 0 {
		t.Errorf("invariant: %s lost %d of %d calls, first with: %v", name, len(failures), total, failures[0])
	}
}

// protocolClients returns a call for each protocol through a host's nginx. The HTTP/1.1 clients use new
// connections, because nginx before 1.27.4 resets idle ones when it reloads.
func protocolClients(h *hosts.Host, trust *tls.Config) map[string]func(context.Context) error {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, h.IP+address[strings.LastIndex(address, ":"):])
	}
	http1 := &http.Transport{DialContext: dial, DisableKeepAlives: true, TLSClientConfig: trust.Clone()}
	http2 := &http.Transport{DialContext: dial, ForceAttemptHTTP2: true, TLSClientConfig: trust.Clone()}
	post := func(through *http.Transport, url, contentType string) func(context.Context) error {
		return func(ctx context.Context) error {
			request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, strings.NewReader("ping"))
			if err != nil {
				return err
			}
			request.Header.Set("Content-Type", contentType)
			response, err := through.RoundTrip(request)
			if err != nil {
				return err
			}
			defer response.Body.Close()
			body, err := io.ReadAll(response.Body)
			if err != nil || response.StatusCode != http.StatusOK || !strings.Contains(string(body), "ping") {
				return fmt.Errorf("%s: %q, %v", response.Status, body, err)
			}
			return nil
		}
	}
	return map[string]func(context.Context) error{
		"HTTP/1.1":  post(http1, "https://web.test/?ping", "text/plain"),
		"HTTP/2":    post(http2, "https://web.test/?ping", "text/plain"),
		"gRPC":      post(http2, "https://calls.test/chat.Chat/Talk", "application/grpc"),
		"FastCGI":   post(http1, "http://php.test/", "text/plain"),
		"uwsgi":     post(http1, "http://python.test/", "text/plain"),
		"WebSocket": func(ctx context.Context) error { return echoOverWebSocket(ctx, h, trust) },
	}
}

func echoOverWebSocket(ctx context.Context, h *hosts.Host, trust *tls.Config) error {
	dialer := tls.Dialer{Config: &tls.Config{RootCAs: trust.RootCAs, ServerName: "web.test"}}
	conn, err := dialer.DialContext(ctx, "tcp", h.IP+":443")
	if err != nil {
		return err
	}
	defer conn.Close()
	const upgrade = "GET /socket HTTP/1.1\r\nHost: web.test\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n"
	if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, upgrade); err != nil {
		return err
	}
	in := bufio.NewReader(conn)
	if response, err := http.ReadResponse(in, nil); err != nil || response.StatusCode != http.StatusSwitchingProtocols {
		return fmt.Errorf("the upgrade got %+v, %v", response, err)
	}
	if _, err := io.WriteString(conn, "ping\n"); err != nil {
		return err
	}
	if echo, err := in.ReadString('\n'); echo != "ping\n" {
		return fmt.Errorf("the echo is %q, %v", echo, err)
	}
	return nil
}
