package e2e_test

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// The applications return errors, hang, die and drop connections, and the
// clients spoof their identity. The test covers both ways of updating nginx's
// upstreams. One client or URL must never harm another.
func TestClientsAreIsolatedFromFailures(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, _ := build(t)
	image := buildApp(t)
	for _, way := range []struct {
		name, mark, says string
		flags            []string
	}{
		{"without a reload", "-l", "instances change without a reload", nil},
		{"with a reload", "-r", "reloads when instances change", []string{"--nginx-reload"}},
	} {
		t.Run(way.name, func(t *testing.T) {
			t.Parallel()
			s := &sites{newSite(t, binary, "1s"), way.mark}
			s.Flags = way.flags
			if err := s.WriteCompose(s.file(image)); err != nil {
				t.Fatal(err)
			}
			if err := s.Start(s.ctx); err != nil {
				t.Fatal(err)
			}
			s.ready(3 + 4 + 2 + 1 + 1)
			s.routed()
			s.event(state.EventReleaseHealthy, "revision 1")
			s.eventually("the way is told", func() string {
				h, err := s.Client.Monitoring(s.ctx)
				if err != nil {
					return err.Error()
				}
				if h.Nginx == nil || !strings.Contains(h.Nginx.Detail, way.says) {
					return fmt.Sprintf("%+v", h.Nginx)
				}
				return ""
			})
			bound := s.of("bound")
			download, insist := s.download("stay.test", 30), s.insist("bound.test", "/status/502")
			for _, part := range []struct {
				name string
				run  func(*testing.T, *sites)
			}{
				{"a URL that fails costs others nothing", aURLThatFails},
				{"a request kills at most two instances", aRequestThatKills},
				{"other services are scaled", func(t *testing.T, s *sites) {
					for _, n := range []string{"3", "1"} {
						if out, code := s.command("", "scale", "other"+s.mark, n); code != 0 {
							t.Fatal(out)
						}
						s.eventually("it is scaled", func() string {
							if got := len(s.of("other")); fmt.Sprint(got) != n {
								return fmt.Sprint(got)
							}
							return ""
						})
					}
				}},
				{"who the client is", whoTheClientIs},
				{"large headers", largeHeaders},
				{"nothing personal is cached", nothingPersonalIsCached},
				{"event streams", eventStreams},
				{"the daemon can open nothing", noDescriptors},
			} {
				t.Run(part.name, func(t *testing.T) { part.run(t, s) })
			}
			if err := <-download; err != nil {
				t.Errorf("a download at an instance that stayed: %v", err)
			}
			// Keep going past the minimum age at which client errors can get an
			// instance replaced.
			if asked := insist(75 * time.Second); asked < 100 {
				t.Errorf("only %d requests were made for a URL that fails", asked)
			}
			if now := s.of("bound"); !slices.Equal(now, bound) {
				t.Errorf("one client had instances replaced: %v, now %v", bound, now)
			}
		})
	}
}

// buildApp returns the image of testdata/app, and builds it on first use.
func buildApp(t testing.TB) string {
	t.Helper()
	app.Do(func() {
		dir := t.TempDir()
		cmd := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", "-o", filepath.Join(dir, "app"), "./testdata/app")
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			app.err = fmt.Errorf("build testdata/app: %w: %s", err, out)
			return
		}
		// The label gives each run a distinct image, which it can remove without affecting others.
		app.image = "supervisord-test-app:" + strings.ToLower(rand.Text()[:12])
		recipe := fmt.Sprintf("FROM scratch\nCOPY app /app\nLABEL run=%s\nENTRYPOINT [\"/app\"]\n", app.image)
		if app.err = os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(recipe), 0o644); app.err == nil {
			_, app.err = rig.Docker(t.Context(), "build", "--quiet", "--tag", app.image, dir)
		}
	})
	if app.err != nil {
		t.Fatal(app.err)
	}
	return app.image
}

// sites is a site with several services, each with its own hostname.
type sites struct {
	*site
	// mark is a suffix for the service names, because container names must be
	// unique across sites.
	mark string
}

// balancer is the source address of the trusted proxy.
const balancer = "127.0.0.9"

func (s *sites) file(image string) string {
	_, port, err := net.SplitHostPort(s.Public)
	if err != nil {
		s.t.Fatal(err)
	}
	text := "x-supervisor: {nginx: {listen: ['" + port + "'], trusted_proxies: [" + balancer + "]}}\nservices:\n"
	for _, one := range []struct {
		name     string
		replicas int
		ingress  string
	}{
		{"shop", 3, "timeouts: {read: 5s}"},
		{"fragile", 4, "drain: 1s"},
		{"bound", 2, "balance: ip_hash"},
		{"stay", 1, "drain: 1s"},
		{"other", 1, "static: [{path: /, max_age: 1h}]"},
	} {
		text += fmt.Sprintf(`  %[1]s%[5]s:
    image: %[2]s
    environment: {OWN_HOST: %[1]s.test}
    stop_grace_period: 1s
    deploy: {replicas: %[3]d, resources: {limits: {cpus: "0.3", memory: 64M}}, update_config: {monitor: 1s}}
    x-ingress:
      hosts: [%[1]s.test]
      port: 4000
      health: {path: /up, every: 1s}
      %[4]s
`, one.name, image, one.replicas, one.ingress, s.mark)
	}
	return text
}

// serving returns the IDs of the ready instances.
func (s *sites) serving() (ids []string) {
	for _, i := range s.instances() {
		if i.Phase == state.Ready {
			ids = append(ids, i.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

// of returns the IDs of a service's ready instances.
func (s *sites) of(service string) []string {
	return slices.DeleteFunc(s.serving(), func(id string) bool { return !strings.HasPrefix(id, service+s.mark+"-") })
}

// routed waits until every site responds.
func (s *sites) routed() {
	s.t.Helper()
	for _, name := range []string{"shop", "fragile", "bound", "stay", "other"} {
		s.eventually(name+" answers", func() string {
			if a, err := s.ask(name+".test", "/up"); err != nil || a.status != http.StatusOK {
				return fmt.Sprint(a.status, err)
			}
			return ""
		})
	}
}

type answer struct {
	status int
	body   string
	header http.Header
}

// ask sends a GET on a new connection. Headers have the form "Name: value";
// "from: IP" sets the client address.
func (s *sites) ask(host, path string, headers ...string) (a answer, err error) {
	ctx, cancel := context.WithTimeout(s.ctx, 2*time.Minute)
	defer cancel()
	var d net.Dialer
	text := "GET " + path + " HTTP/1.1\r\nHost: " + host + "\r\nConnection: close\r\n"
	for _, h := range headers {
		if ip, is := strings.CutPrefix(h, "from: "); is {
			d.LocalAddr = &net.TCPAddr{IP: net.ParseIP(ip)}
			continue
		}
		text += h + "\r\n"
	}
	conn, err := d.DialContext(ctx, "tcp", s.Public)
	if err != nil {
		return a, err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	if _, err := io.WriteString(conn, text+"\r\n"); err != nil {
		return a, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return a, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return answer{resp.StatusCode, string(body), resp.Header}, err
}

// download reads a slow response to the end.
func (s *sites) download(host string, seconds int) <-chan error {
	ended := make(chan error, 1)
	go func() {
		a, err := s.ask(host, fmt.Sprintf("/long?seconds=%d", seconds))
		if err == nil && !strings.HasSuffix(a.body, "\nend") {
			err = fmt.Errorf("status %d, %d bytes without the end", a.status, len(a.body))
		}
		ended <- err
	}()
	return ended
}

// insist requests a path four times a second from one client. The returned
// function stops it once it has run for the given time, and returns the number
// of responses.
func (s *sites) insist(host, path string) func(time.Duration) int {
	ctx, cancel := context.WithCancel(s.ctx)
	begin := time.Now()
	answers := make(chan int, 1)
	go func() {
		n := 0
		for ctx.Err() == nil {
			if _, err := s.ask(host, path); err == nil {
				n++
			}
			time.Sleep(250 * time.Millisecond)
		}
		answers <- n
	}()
	return func(least time.Duration) int {
		time.Sleep(least - time.Since(begin))
		cancel()
		return <-answers
	}
}

func aURLThatFails(t *testing.T, s *sites) {
	before := s.of("shop")
	for path, want := range map[string]int{"/status/503": 503, "/status/502": 502, "/status/504": 504, "/hang": 504, "/headers?kib=80": 502, "/abort": 502} {
		var asking sync.WaitGroup
		for range 10 {
			asking.Go(func() {
				if a, err := s.ask("shop.test", path); err != nil || a.status != want {
					t.Errorf("GET %s: %d %v, want %d", path, a.status, err, want)
				}
			})
			for range 5 {
				if a, err := s.ask("shop.test", "/"); err != nil || a.status != http.StatusOK {
					t.Errorf("GET / beside %s: %d %v", path, a.status, err)
				}
			}
		}
		asking.Wait()
	}
	share := map[string]int{}
	for range 60 {
		a, err := s.ask("shop.test", "/")
		if err != nil {
			t.Fatal(err)
		}
		share[a.header.Get("X-Instance")]++
	}
	if len(share) != 3 {
		t.Errorf("not all instances get requests any more: %v", share)
	}
	if now := s.of("shop"); !slices.Equal(now, before) {
		t.Errorf("instances were replaced: %v, now %v", before, now)
	}
}

func aRequestThatKills(t *testing.T, s *sites) {
	before := s.of("fragile")
	if a, err := s.ask("fragile.test", "/die"); err != nil || a.status != http.StatusBadGateway {
		t.Errorf("GET /die: %d %v", a.status, err)
	}
	s.event(state.EventInstanceFailed, "killed for running out of memory")
	s.eventually("it is replaced", func() string {
		if now := s.of("fragile"); len(now) != len(before) {
			return fmt.Sprint(now)
		}
		return ""
	})
	gone := 0
	now := s.of("fragile")
	for _, id := range before {
		if !slices.Contains(now, id) {
			gone++
		}
	}
	if gone > 2 {
		t.Errorf("one request killed %d of %v", gone, before)
	}
}

func whoTheClientIs(t *testing.T, s *sites) {
	lies := []string{
		"X-Forwarded-For: 203.0.113.9", "X-Forwarded-Proto: https", "X-Real-IP: 6.6.6.6", "Forwarded: for=6.6.6.6", "X-Original-URL: /admin",
		"Proxy: http://evil.test", "X_Forwarded_For: 6.6.6.6",
	}
	for _, tc := range []struct {
		from           string
		wants, refuses []string
	}{
		{"127.0.0.5", []string{"Host=shop.test:8443\n", "X-Forwarded-For=127.0.0.5\n", "X-Forwarded-Proto=http\n"}, []string{"6.6.6.6", "203.0.113.9", "/admin", "evil"}},
		{balancer, []string{"Host=shop.test:8443\n", "X-Forwarded-For=203.0.113.9\n", "X-Forwarded-Proto=https\n"}, []string{"6.6.6.6", "/admin", "evil"}},
	} {
		a, err := s.ask("shop.test:8443", "/", append(lies, "from: "+tc.from)...)
		if err != nil {
			t.Fatal(err)
		}
		for _, want := range tc.wants {
			if !strings.Contains(a.body, want) {
				t.Errorf("from %s the application is not told %q:\n%s", tc.from, want, a.body)
			}
		}
		for _, refused := range tc.refuses {
			if strings.Contains(a.body, refused) {
				t.Errorf("from %s the application is told %q:\n%s", tc.from, refused, a.body)
			}
		}
	}
	_, port, _ := net.SplitHostPort(s.Public)
	conn, err := net.Dial("tcp", "[::1]:"+port)
	if err != nil {
		if _, unable := net.Listen("tcp", "[::1]:0"); unable == nil {
			t.Errorf("a port alone means IPv6, too: %v", err)
		}
		return
	}
	_ = conn.Close()
}

func largeHeaders(t *testing.T, s *sites) {
	a, err := s.ask("shop.test", "/headers?kib=40", "Cookie: "+strings.Repeat("c", 17<<10), "api_key: mine")
	if err != nil || a.status != http.StatusOK || a.body != "17408 [mine]" || len(a.header.Get("X-Large")) != 40<<10 {
		t.Errorf("%d %v %.100q", a.status, err, a.body)
	}
}

func nothingPersonalIsCached(t *testing.T, s *sites) {
	for _, who := range []string{"alice", "bob"} {
		cookie := "session=" + who
		if a, err := s.ask("other.test", "/me", "Cookie: "+cookie); err != nil || a.body != cookie {
			t.Errorf("%s gets %q, %v", who, a.body, err)
		}
	}
	if a, err := s.ask("other.test", "/me"); err != nil || a.body != "" {
		t.Errorf("a stranger gets %q, %v", a.body, err)
	}
}

// eventStreams opens more event streams than the API allows, and checks that
// the daemon still has the resources for its own work.
func eventStreams(t *testing.T, s *sites) {
	before := s.serving()
	var open, refused atomic.Int32
	var conns []net.Conn
	for range 1100 {
		conn, err := net.Dial("tcp", s.API)
		if err != nil {
			refused.Add(1)
			continue
		}
		conns = append(conns, conn)
		if _, err := io.WriteString(conn, "GET /v1/events/stream HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream\r\n\r\n"); err == nil {
			open.Add(1)
		}
	}
	time.Sleep(5 * time.Second) // several health checks
	if now := s.serving(); !slices.Equal(before, now) {
		t.Errorf("instances were replaced: %v, now %v", before, now)
	}
	for _, conn := range conns {
		_ = conn.Close()
	}
	t.Logf("%d requests for streams were sent, %d connections refused", open.Load(), refused.Load())
}

// noDescriptors temporarily prevents the daemon from opening files and
// connections. Its own failures must not be blamed on the instances.
func noDescriptors(t *testing.T, s *sites) {
	before := s.serving()
	var usual unix.Rlimit
	if err := unix.Prlimit(s.PID(), unix.RLIMIT_NOFILE, nil, &usual); err != nil {
		t.Fatal(err)
	}
	if err := unix.Prlimit(s.PID(), unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 3, Max: usual.Max}, nil); err != nil {
		t.Fatal(err)
	}
	time.Sleep(10 * time.Second) // several health checks, and several refusals in a row
	if err := unix.Prlimit(s.PID(), unix.RLIMIT_NOFILE, &usual, nil); err != nil {
		t.Fatal(err)
	}
	s.eventually("the daemon is healthy again", func() string {
		h, err := s.Client.Monitoring(s.ctx)
		if err != nil || h.Nginx == nil {
			return fmt.Sprintf("%+v %v", h, err)
		}
		for _, status := range []string{h.System.Status, h.Engine.Status, h.Nginx.Status, h.Raft.Status} {
			if status != "healthy" {
				return fmt.Sprintf("%+v", h)
			}
		}
		for _, p := range h.Problems {
			// The test itself makes every request to this service fail.
			if p.Severity != state.SeverityInfo && p.ID() != "error_ratio service bound"+s.mark {
				return p.Summary
			}
		}
		return ""
	})
	if now := s.serving(); !slices.Equal(before, now) {
		t.Errorf("instances were replaced: %v, now %v", before, now)
	}
}
