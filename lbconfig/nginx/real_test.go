package nginx_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// private is a real nginx in a temporary directory.
type private struct {
	testing.TB
	dir            string
	public, status string
	cmd            *exec.Cmd
	generation     uint64
	// daemon is Config.Wake.
	daemon string
	// change modifies the options of each applier.
	change []func(*nginx.Options)
}

// bothWays runs a test against an nginx that reloads for each instance change,
// and against one that reads the instances with Lua.
func bothWays(t *testing.T, f func(t *testing.T, p *private)) {
	t.Run("reload", func(t *testing.T) { f(t, startNginx(t)) })
	t.Run("lua", func(t *testing.T) {
		p := startNginx(t)
		p.change = append(p.change, withLua)
		f(t, p)
	})
}

// startNginx runs nginx with the base file until the test ends.
func startNginx(t testing.TB, change ...func(base string) string) *private {
	t.Helper()
	testenv.CI(t)
	p := &private{TB: t, dir: t.TempDir(), public: freeAddress(t), status: freeAddress(t)}
	for _, dir := range []string{"cache", "temp", "supervisord.d"} {
		if err := os.Mkdir(filepath.Join(p.dir, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	options := lbconfig.BaseOptions{
		WorkerProcesses: "2",
		PIDFile:         p.path("nginx.pid"), ErrorLog: p.path("error.log"), AccessLog: p.path("access.log"),
		MimeTypes: "/etc/nginx/mime.types",
		Root:      p.path("supervisord.d"), CacheDir: p.path("cache"), TempDir: p.path("temp"),
	}
	if os.Geteuid() == 0 {
		options.User = "root" // the directory is private
	}
	base := string(lbconfig.Base(options))
	for _, f := range change {
		base = f(base)
	}
	p.writeConf(base)
	p.start()
	t.Cleanup(p.stop)
	return p
}

func (p *private) path(name string) string { return filepath.Join(p.dir, name) }

func (p *private) writeConf(text string) {
	p.Helper()
	if err := os.WriteFile(p.path("nginx.conf"), []byte(text), 0o644); err != nil {
		p.Fatal(err)
	}
}

// start starts nginx and returns when the master has written its PID.
func (p *private) start() {
	p.Helper()
	p.cmd = exec.Command("nginx", "-e", "stderr", "-c", p.path("nginx.conf"), "-g", "daemon off;")
	var output strings.Builder
	p.cmd.Stdout, p.cmd.Stderr = &output, &output
	if err := p.cmd.Start(); err != nil {
		p.Fatal(err)
	}
	err := wait.Poll(p.Context(), "nginx starts", func(context.Context) error {
		text, err := os.ReadFile(p.path("nginx.pid"))
		return wait.Expect(strings.TrimSpace(string(text)) == fmt.Sprint(p.cmd.Process.Pid), "its PID file has %q, %v", text, err)
	})
	if err != nil {
		p.stop()
		p.Fatalf("%v: %s", err, output.String())
	}
}

func (p *private) stop() {
	if p.cmd == nil {
		return
	}
	// An error means that it has already exited.
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	_ = p.cmd.Wait()
	p.cmd = nil
}

func (p *private) host() nginx.Host {
	return nginx.Host{PIDFile: p.path("nginx.pid"), Status: p.status}
}

func (p *private) applier(change ...func(*nginx.Options)) *nginx.Applier {
	o := nginx.Options{
		Root: p.path("supervisord.d"), Conf: p.path("nginx.conf"), ErrorLog: p.path("error.log"), AnswerWithin: time.Minute,
		AccessLog: p.path("access.log"), CacheDir: p.path("added"),
	}
	for _, f := range append(p.change, change...) {
		f(&o)
	}
	return nginx.NewApplier(o, p.host(), discard())
}

func withLua(o *nginx.Options) { o.Lua = true }

func ipv6(o *nginx.Options) { o.IPv6 = true }

// config returns a config for the next generation.
func (p *private) config(sites ...lbconfig.Site) lbconfig.Config {
	p.generation++
	return lbconfig.Config{Generation: p.generation, Listen: []string{p.public}, Status: p.status, Wake: p.daemon, Sites: sites}
}

// serve applies sites and expects no errors.
func (p *private) serve(sites ...lbconfig.Site) lbconfig.Outcome {
	p.Helper()
	a := p.applier()
	out, err := a.Apply(p.Context(), p.config(sites...))
	if err != nil {
		p.Fatal(err)
	}
	if m := a.Mode(); m.Reloads == (len(p.change) > 0) {
		p.Fatalf("mode %+v", m)
	}
	if len(out.Rejected) > 0 {
		p.Fatalf("rejected: %v", out.Rejected)
	}
	return out
}

// answer is a response with its body read.
type answer struct {
	*http.Response
	body string
}

// do sends a request on a new connection: "GET /path", followed by headers as
// "Name: value". A "Host" header sets the host.
func (p *private) do(line string, headers ...string) answer {
	p.Helper()
	a, err := p.try(line, headers...)
	if err != nil {
		p.Fatal(err)
	}
	return a
}

func (p *private) try(line string, headers ...string) (answer, error) {
	method, path, _ := strings.Cut(line, " ")
	base := "http://" + p.public
	if strings.HasPrefix(path, "http://") {
		base = ""
	}
	ctx, cancel := context.WithTimeout(p.Context(), time.Minute)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, base+path, nil)
	if err != nil {
		return answer{}, err
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		req.Header.Set(name, value)
		if name == "Host" {
			req.Host = value
		}
	}
	transport := &http.Transport{DisableKeepAlives: true, DisableCompression: true}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return answer{}, err
	}
	body, err := io.ReadAll(resp.Body)
	return answer{resp, string(body)}, errors.Join(err, resp.Body.Close())
}

// site returns a site with the given backends and the hostname service +
// ".test".
func site(service string, backends ...string) lbconfig.Site {
	s := lbconfig.Site{Service: service, Ingress: lbconfig.Ingress{Hosts: []string{service + ".test"}, Port: 1}}
	for i, b := range backends {
		s.Servers = append(s.Servers, lbconfig.Server{Instance: fmt.Sprintf("%s-%d", service, i+1), Address: b})
	}
	return s
}

// backend starts a server that responds with its name, or with f if given.
func backend(t testing.TB, name string, f ...http.HandlerFunc) string {
	t.Helper()
	h := func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, name) }
	if len(f) > 0 {
		h = f[0]
	}
	s := httptest.NewServer(http.HandlerFunc(h))
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// freeAddress returns an address below the ephemeral port range, so that
// another test's connection cannot take it before nginx does.
func freeAddress(t testing.TB) string {
	t.Helper()
	for range 100 {
		port := 10_000 + rand.IntN(22_000)
		if _, taken := usedPorts.LoadOrStore(port, true); taken {
			continue
		}
		l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", port))
		if err != nil {
			continue
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		return l.Addr().String()
	}
	t.Fatal("no free port")
	return ""
}

// usedPorts keeps freeAddress from giving one port to two parallel tests.
var usedPorts sync.Map
