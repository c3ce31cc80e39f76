package nginx_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// longLived serves echoing WebSockets at /ws, and downloads at /slow that send
// one part each time next is signaled.
func longLived(t *testing.T, next *sync.Cond) string {
	return backend(t, "", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/ws" {
			echo(t, w)
			return
		}
		for range parts {
			next.L.Lock()
			next.Wait()
			next.L.Unlock()
			if _, err := io.WriteString(w, strings.Repeat("x", 1000)); err != nil {
				return
			}
			_ = http.NewResponseController(w).Flush()
		}
	})
}

const parts = 10

// webSocket opens a long-lived WebSocket.
func (p *private) webSocket(host string) (ask func() error) {
	p.Helper()
	conn, err := net.Dial("tcp", p.public)
	if err != nil {
		p.Fatal(err)
	}
	p.Cleanup(func() { _ = conn.Close() })
	fmt.Fprintf(conn, "GET /ws HTTP/1.1\r\nHost: %s\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n", host)
	r := bufio.NewReader(conn)
	resp, err := http.ReadResponse(r, nil)
	if err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		p.Fatalf("%v %v", resp, err)
	}
	return func() error {
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		fmt.Fprint(conn, "ping")
		_, err := io.ReadFull(r, make([]byte, 4))
		return err
	}
}

// Requests in flight to a remaining instance survive any number of changes.
func TestLongRequestsOutliveScaleEvents(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		next := sync.NewCond(&sync.Mutex{})
		stays := longLived(t, next)
		other := site("other", backend(t, "other"))
		p.serve(site("a", stays), other)
		var sockets []func() error
		for range 4 {
			sockets = append(sockets, p.webSocket("a.test"))
		}
		var downloads sync.WaitGroup
		for range 4 {
			downloads.Go(func() {
				if a, err := p.try("GET /slow", "Host: a.test"); err != nil || len(a.body) != parts*1000 {
					t.Errorf("a download has %d of %d bytes: %v", len(a.body), parts*1000, err)
				}
			})
		}
		stop, fed := make(chan struct{}), make(chan struct{})
		defer func() { close(stop); <-fed }()
		before := p.workers()
		changes := 0
		change := func() {
			changes++
			servers := []string{stays}
			for n := range changes % 4 {
				servers = append(servers, fmt.Sprintf("127.0.0.9:%d", 4000+n))
			}
			p.serve(site("a", servers...), other)
		}
		for range parts {
			change()
			next.Broadcast()
		}
		go func() { // a download may have started late
			defer close(fed)
			for {
				select {
				case <-stop:
					return
				case <-time.After(20 * time.Millisecond):
					next.Broadcast()
				}
			}
		}()
		downloads.Wait()
		for n, ask := range sockets {
			if err := ask(); err != nil {
				t.Errorf("WebSocket %d after %d changes: %v", n, changes, err)
			}
		}
		replaced := slices.ContainsFunc(p.workers(), func(pid string) bool { return !slices.Contains(before, pid) })
		if lua := len(p.change) > 0; lua == replaced {
			t.Errorf("workers %v before and %v after %d changes", before, p.workers(), changes)
		}
	})
}

// workers returns the PIDs of all workers, including old ones.
func (p *private) workers() []string {
	p.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", p.cmd.Process.Pid, p.cmd.Process.Pid))
	if err != nil {
		p.Fatal(err)
	}
	return strings.Fields(string(text))
}

func TestOldWorkersAreBounded(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	stays := longLived(t, sync.NewCond(&sync.Mutex{}))
	p.serve(site("a", stays))
	first := p.webSocket("a.test")
	var last func() error
	for n := range 40 {
		p.serve(site("a", stays, fmt.Sprintf("127.0.0.9:%d", 4000+n)))
		for range 4 { // so that both workers probably have one
			last = p.webSocket("a.test")
		}
	}
	if err := last(); err != nil {
		t.Errorf("the last WebSocket: %v", err)
	}
	if err := first(); err == nil {
		t.Error("the first WebSocket has outlived 40 reloads")
	}
	old, err := p.host().OldWorkers()
	if err != nil || old < 16 || old > 2*16+2 {
		t.Errorf("%d old workers, %v; want those of 16 reloads", old, err)
	}
}

func TestWorkerShutdownTimeout(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	stays := longLived(t, sync.NewCond(&sync.Mutex{}))
	serve := func(servers ...string) {
		t.Helper()
		cfg := p.config(site("a", servers...))
		cfg.Frontend.WorkerShutdownTimeout = time.Second
		if _, err := p.applier().Apply(t.Context(), cfg); err != nil {
			t.Fatal(err)
		}
	}
	serve(stays)
	ask := p.webSocket("a.test")
	serve(stays, "127.0.0.9:1")
	wait.Until(t, "the WebSocket closes", wait.True(func() bool { return ask() != nil }))
}

// shares sends n requests and counts the responses by body.
func (p *private) shares(n int, host string, headers func(n int) []string) map[string]int {
	p.Helper()
	got := map[string]int{}
	for i := range n {
		h := []string{"Host: " + host}
		if headers != nil {
			h = append(h, headers(i)...)
		}
		a := p.do("GET /", h...)
		if a.StatusCode != 200 {
			p.Errorf("%s: %d %q", host, a.StatusCode, a.body)
		}
		got[a.body]++
	}
	return got
}

func TestWeights(t *testing.T) {
	t.Parallel()
	servers := func(t *testing.T) []lbconfig.Server {
		return []lbconfig.Server{{Instance: "a-1", Address: backend(t, "1")}, {Instance: "a-2", Address: backend(t, "2"), Weight: 3}}
	}
	bothWays(t, func(t *testing.T, p *private) {
		for _, balance := range []string{lbconfig.BalanceLeastConn, lbconfig.BalanceRoundRobin} {
			s := site("a")
			s.Servers, s.Ingress.Balance = servers(t), balance
			p.serve(s)
			if got := p.sharesOnOneConnection(80, "a.test"); got["2"] < 58 || got["2"] > 62 {
				t.Errorf("%s: shares %v, want a quarter and three", balance, got)
			}
		}
	})
}

// sharesOnOneConnection is like shares, but each request has ended in nginx before the next one is balanced.
func (p *private) sharesOnOneConnection(n int, host string) map[string]int {
	p.Helper()
	transport, got := &http.Transport{MaxConnsPerHost: 1, ResponseHeaderTimeout: time.Minute}, map[string]int{}
	defer transport.CloseIdleConnections()
	for range n {
		req, err := http.NewRequestWithContext(p.Context(), http.MethodGet, "http://"+p.public, nil)
		if err != nil {
			p.Fatal(err)
		}
		req.Host = host
		resp, err := transport.RoundTrip(req)
		if err != nil {
			p.Fatal(err)
		}
		body, err := io.ReadAll(resp.Body)
		if err := errors.Join(err, resp.Body.Close()); err != nil || resp.StatusCode != http.StatusOK {
			p.Fatalf("%s: %s: %v", host, resp.Status, err)
		}
		got[string(body)]++
	}
	return got
}

// A canary gets its share however busy it is.
func TestCanaryShare(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	busy := backend(t, "", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/ws" {
			echo(t, w)
			return
		}
		_, _ = io.WriteString(w, "canary")
	})
	p.serve(site("a", busy))
	for range 10 {
		p.webSocket("a.test")
	}
	for _, balance := range []string{lbconfig.BalanceLeastConn, lbconfig.BalanceRandom, lbconfig.BalanceRoundRobin} {
		s := site("a", busy, backend(t, "stable"), backend(t, "stable"), backend(t, "stable"))
		s.Servers[0].Canary, s.Ingress.Balance = true, balance
		for n := range s.Servers {
			s.Servers[n].Weight = 3
		}
		s.Servers[0].Weight = 1
		p.serve(s)
		got := p.shares(100, "a.test", nil)
		// Each of the two workers has its own rotation.
		if got["stable"] < 88 || got["stable"] > 92 {
			t.Errorf("%s: %v, want a tenth at the canary", balance, got)
		}
	}
}

// Every host sends a client to the same instance, whether or not its nginx has
// the Lua module.
func TestAffinityIsTheSameInBothWays(t *testing.T) {
	t.Parallel()
	var servers []string
	for n := range 5 {
		servers = append(servers, backend(t, fmt.Sprint(n)))
	}
	hashed, sticky := site("hashed", servers...), site("sticky", servers...)
	hashed.Ingress.Balance, sticky.Ingress.StickyCookie = lbconfig.BalanceIPHash, "sid"
	hashed.Servers[3].Weight, sticky.Servers[3].Weight = 3, 3
	var got [2][]string
	for way, change := range [][]func(*nginx.Options){nil, {withLua}} {
		p := startNginx(t)
		p.change = change
		cfg := p.config(hashed, sticky)
		cfg.Frontend.TrustedProxies = []string{"127.0.0.1"}
		if _, err := p.applier().Apply(t.Context(), cfg); err != nil {
			t.Fatal(err)
		}
		for n := range 60 {
			from := fmt.Sprintf("X-Forwarded-For: 203.0.%d.9", n)
			if n%2 == 1 {
				from = fmt.Sprintf("X-Forwarded-For: 2001:db8::%x", n)
			}
			got[way] = append(got[way], p.do("GET /", "Host: hashed.test", from).body, p.do("GET /", "Host: sticky.test", fmt.Sprintf("Cookie: sid=s%d", n)).body)
		}
	}
	if !slices.Equal(got[0], got[1]) {
		t.Errorf("by a reload\n%v, by Lua\n%v", got[0], got[1])
	}
}

// least_conn picks the instances with the fewest requests, even among many, and
// accounts for every completed request.
func TestLeastConnections(t *testing.T) {
	t.Parallel()
	for _, n := range []int{3, 20} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			bothWays(t, func(t *testing.T, p *private) {
				next := sync.NewCond(&sync.Mutex{})
				busy := longLived(t, next)
				p.serve(site("a", busy))
				for range 10 {
					p.webSocket("a.test")
				}
				servers := []string{busy}
				for range n - 1 {
					servers = append(servers, backend(t, "free"))
				}
				p.serve(site("a", servers...))
				if len(p.change) == 0 {
					return // a reloaded upstream does not track old requests
				}
				if got := p.shares(60, "a.test", nil); got["free"] != 60 {
					t.Errorf("%v, while one instance has 10 requests", got)
				}
			})
		})
	}
}

// The last good instance list keeps serving while the daemon is down, whatever
// happens to nginx.
func TestLastGoodInstanceListKeepsServing(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	p.serve(site("a", backend(t, "old")))
	p.serve(site("a", backend(t, "new")))
	file := p.path("supervisord.d/instances")
	good, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	serves := func(when string) {
		t.Helper()
		if a := p.do("GET /", "Host: a.test"); a.body != "new" {
			t.Errorf("%s: %d %q", when, a.StatusCode, a.body)
		}
	}
	for _, bad := range []string{"", "site a\n", "site a\nserver 10.0.0.1:1 1\nend 7\n", "site a;\nend 1\n", "end 0\nsite a\n", string(good[:len(good)-3])} {
		if err := os.WriteFile(file, []byte(bad), 0o644); err != nil {
			t.Fatal(err)
		}
		if n, err := p.host().Instances(t.Context(), true); err == nil {
			t.Errorf("the list %q is accepted: %d", bad, n)
		}
		serves(fmt.Sprintf("after the list %q", bad))
	}
	if err := os.WriteFile(file, good, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, pid := range p.workers() {
		kill(t, pid)
	}
	wait.Until(t, "nginx replaces its killed workers", func(context.Context) error {
		a, err := p.try("GET /", "Host: a.test")
		return wait.Expect(err == nil && a.body == "new", "got %q, %v", a.body, err)
	})
	p.stop()
	p.start()
	serves("after a restart without the daemon")
	p.serve(site("a"))
	if a := p.do("GET /", "Host: a.test"); a.StatusCode != 503 || a.Header.Get("Retry-After") != "1" {
		t.Errorf("without instances: %d %v", a.StatusCode, a.Header)
	}
}

// An nginx that cannot use the Lua module falls back to reloads, and the reason
// is reported.
func TestWithoutTheLuaModule(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, from, to, why string }{
		{"no module", "include /etc/nginx/modules-enabled", "include /none", "no Lua module (package libnginx-mod-http-lua, which"},
		{"taken", "http {", "http {\n    init_by_lua_block { }\n", "rejects the Lua module"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			p := startNginx(t, func(base string) string { return strings.Replace(base, tc.from, tc.to, 1) })
			a := p.applier(withLua)
			if _, err := a.Apply(t.Context(), p.config(site("a", backend(t, "ok")))); err != nil {
				t.Fatal(err)
			}
			if m := a.Mode(); !m.Reloads || !strings.Contains(m.Why, tc.why) {
				t.Errorf("mode %+v, want %q", m, tc.why)
			}
			if a := p.do("GET /", "Host: a.test"); a.body != "ok" {
				t.Errorf("%d %q", a.StatusCode, a.body)
			}
		})
	}
}

// nginx must still be able to start after the module's package is removed.
func TestTheLuaModuleIsRemoved(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	s := site("a", backend(t, "ok"))
	a := p.applier()
	if _, err := a.Apply(t.Context(), p.config(s)); err != nil || a.Mode().Reloads {
		t.Fatalf("%v %+v", err, a.Mode())
	}
	p.stop()
	conf, err := os.ReadFile(p.path("nginx.conf"))
	if err != nil {
		t.Fatal(err)
	}
	p.writeConf(strings.Replace(string(conf), "include /etc/nginx/modules-enabled", "include /none", 1))
	if _, err := a.Apply(t.Context(), p.config(s)); !errors.Is(err, nginx.ErrNotRunning) {
		t.Fatalf("without nginx: %v", err)
	}
	p.start()
	if a := p.do("GET /", "Host: a.test"); a.body != "ok" {
		t.Errorf("%d %q", a.StatusCode, a.body)
	}
}

// Changes are still served if the workers cannot read the list.
func TestWorkersThatCannotReadTheList(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		testenv.Missing(t, "root, to run workers as another user")
	}
	p := startNginx(t, func(base string) string { return strings.Replace(base, "user root;", "user nobody nogroup;", 1) })
	a := p.applier(withLua)
	for n, name := range []string{"first", "second", "third"} {
		if _, err := a.Apply(t.Context(), p.config(site("a", backend(t, name)))); err != nil {
			t.Fatal(err)
		}
		if a := p.do("GET /", "Host: a.test"); a.body != name {
			t.Errorf("%d %q, want %s", a.StatusCode, a.body, name)
		}
		if m := a.Mode(); m.Reloads != (n > 0) || (m.Reloads && !strings.Contains(m.Why, "Permission denied")) {
			t.Errorf("%s: mode %+v", name, m)
		}
		if err := os.Chmod(p.path("supervisord.d"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
}

func kill(t *testing.T, pid string) {
	t.Helper()
	var n int
	if _, err := fmt.Sscan(pid, &n); err != nil {
		t.Fatal(err)
	}
	worker, err := os.FindProcess(n)
	if err != nil {
		t.Fatal(err)
	}
	if err := worker.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		t.Fatal(err)
	}
}
