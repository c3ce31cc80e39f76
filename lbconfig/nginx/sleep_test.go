package nginx_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// sleepers is an nginx whose sites may sleep, with a mock of the daemon's port.
type sleepers struct {
	*private
	applier  *nginx.Applier
	awake    lbconfig.Config
	notified atomic.Int32
}

func startSleepers(t *testing.T, change ...func(base string) string) *sleepers {
	t.Parallel()
	s := &sleepers{private: startNginx(t, change...)}
	s.applier, s.awake = s.private.applier(withLua), s.config()
	s.awake.Wake = backend(t, "", func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == lbconfig.WakePath && r.Host == "" {
			s.notified.Add(1)
		}
	})
	s.awake.Challenge = s.awake.Wake
	return s
}

// deploy serves the sites, all of which are asleep at first.
func (s *sleepers) deploy(sites ...lbconfig.Site) {
	s.Helper()
	for n := range sites {
		sites[n].Sleep = lbconfig.Sleep{Timeout: time.Minute, Hold: true, Healthy: true}
	}
	s.awake.Sites = sites
	if out, err := s.applier.Apply(s.Context(), s.awake); err != nil || len(out.Rejected) > 0 {
		s.Fatal(out.Rejected, err)
	}
	s.wakeOnly("")
}

// wakeOnly leaves only one service with servers.
func (s *sleepers) wakeOnly(service string) {
	s.Helper()
	c := s.awake
	c.Sites = slices.Clone(c.Sites)
	for n := range c.Sites {
		if c.Sites[n].Service != service {
			c.Sites[n].Servers = nil
		}
	}
	if out, err := s.applier.Apply(s.Context(), c); err != nil || out.Reloaded {
		s.Errorf("reloaded: %v, error: %v", out.Reloaded, err)
	}
}

func (s *sleepers) activity(service string) lbconfig.SiteActivity {
	s.Helper()
	all, err := nginx.Activity(s.Context(), s.status)
	if _, listed := all[service]; !listed {
		s.Errorf("no activity of %s: %v", service, err)
	}
	return all[service]
}

func (s *sleepers) until(what string, done func() bool) {
	s.Helper()
	if err := wait.Poll(s.Context(), what, wait.True(func() bool { return done() || s.Failed() }), wait.Every(5*time.Millisecond)); err != nil {
		s.Error(err)
	}
}

// wakes runs a client while all sites sleep, and wakes a service once nginx holds a request for it.
func (s *sleepers) wakes(service string, client func()) {
	s.Helper()
	s.wakeOnly("")
	before := s.notified.Load()
	var daemon sync.WaitGroup
	defer daemon.Wait()
	daemon.Go(func() {
		s.until("a held request", func() bool { return s.notified.Load() > before && s.activity(service).Waiting })
		s.wakeOnly(service)
	})
	client()
}

func (s *sleepers) responds(want, line string, headers ...string) answer {
	s.Helper()
	a := s.do(line, headers...)
	if got := fmt.Sprint(a.StatusCode, " ", a.body); !strings.HasPrefix(got, want) {
		log, _ := os.ReadFile(s.path("error.log"))
		s.Errorf("%s %v: got %q, want %q\n%s", line, headers, got, want, log)
	}
	return a
}

func mirror(t *testing.T, name string) string {
	return backend(t, "", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/ws" {
			echo(t, w)
			return
		}
		size, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprintf(w, "%s %s %s %d", name, r.Method, r.RequestURI, size)
	})
}

func TestSleepingSitesHoldRequests(t *testing.T) {
	s := startSleepers(t)
	web, api, live := site("pr-1.web", mirror(t, "web")), site("pr-1.api", freeAddress(t), mirror(t, "api")), site("live", mirror(t, "live"))
	web.Ingress.Static = []lbconfig.Static{{Path: "/assets", MaxAge: time.Hour}}
	web.Ingress.Directives = text("web.conf", "location /custom/ { proxy_pass http://service_live/inner/; }")
	api.Ingress.Hosts, api.Ingress.Part = web.Ingress.Hosts, lbconfig.Part{Paths: []string{"/api"}, StripPrefix: true}
	live.Ingress.Timeouts.WebSocket = time.Hour
	live.Ingress.RateLimit = &lbconfig.RateLimit{PerSecond: 1.0 / 60}
	s.deploy(web, api, live)
	for _, c := range []struct{ service, request, want string }{
		{"pr-1.web", "DELETE /a%2Fb?c=d", "200 web DELETE /a%2Fb?c=d 0"},
		{"pr-1.web", "GET /assets/a.css", "200 web GET /assets/a.css 0"},
		{"pr-1.api", "POST /api/api/x?y", "200 api POST /api/x?y 0"},
		{"live", "GET /custom/x", "200 live GET /inner/x 0"},
	} {
		s.wakes(c.service, func() { s.responds(c.want, c.request, "Host: pr-1.web.test") })
		s.until("the request to end", func() bool { a := s.activity(c.service); return a.Open == 0 && !a.Waiting })
	}
	for _, service := range []string{"pr-1.web", "live"} {
		s.wakes(service, func() {
			if err := s.webSocket(service + ".test")(); err != nil {
				t.Error(err)
			}
		})
		if a := s.activity(service); a.Open != 1 {
			t.Errorf("%s with a WebSocket: %+v", service, a)
		}
	}
	s.wakeOnly("")
	s.responds("429", "GET /", "Host: live.test")

	var attempts []accesslog.Attempt
	s.until("the access log", func() bool {
		log, _ := os.ReadFile(s.path("access.log"))
		_, line, _ := strings.Cut(string(log), "DELETE")
		attempts = slices.Collect(accesslog.Parse([]byte(line)))
		return len(attempts) > 0
	})
	if len(attempts) != 1 || attempts[0].Status != http.StatusOK {
		t.Errorf("a held request was logged as %+v", attempts)
	}
}

func TestSleepDuringAnUpload(t *testing.T) {
	s := startSleepers(t)
	s.deploy(site("web", mirror(t, "web")))
	s.wakeOnly("web")
	conn, err := net.Dial("tcp", s.public)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	r := bufio.NewReader(conn)
	send := func(text, want string) {
		fmt.Fprint(conn, text)
		resp, err := http.ReadResponse(r, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if body, err := io.ReadAll(resp.Body); err != nil || fmt.Sprint(resp.StatusCode, " ", string(body)) != want {
			t.Errorf("got %s %q, %v; want %q", resp.Status, body, err, want)
		}
	}
	// nginx sends this response after the access phase.
	send("POST / HTTP/1.1\r\nHost: web.test\r\nExpect: 100-continue\r\nContent-Length: 200000\r\n\r\n", "100 ")
	s.wakes("web", func() { send(strings.Repeat("x", 200_000), "200 web POST / 200000") })
	s.wakes("web", func() {
		send("PUT / HTTP/1.1\r\nHost: web.test\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nab\r\n0\r\n\r\n", "200 web PUT / 2")
	})
}

func TestSleepingFastCGISite(t *testing.T) {
	s := startSleepers(t)
	s.deploy(phpSite(t))
	s.responds("200 css", "GET /style.css", "Host: blog.test")
	for path, want := range map[string]string{"/login.php": "/login.php body", "/comments": "/index.php body"} {
		s.wakes("blog", func() {
			if a := s.raw("POST", path, "blog.test", "body"); a.body != want {
				t.Errorf("%s: got %s %q", path, a.Status, a.body)
			}
		})
	}
}

func TestSleepingSitesOverHTTP2(t *testing.T) {
	s := startSleepers(t)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		size, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, "calls ", size)
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	defer server.Close()
	cert, pool := s.certificate("web", "web.test")
	s.awake.ListenTLS, s.awake.Fallback = []string{freeAddress(t)}, cert
	web, calls := secureSite("web", cert, mirror(t, "web")), site("calls", server.Listener.Addr().String())
	calls.Ingress.Hosts, calls.Ingress.Paths, calls.Ingress.Protocol = web.Ingress.Hosts, []string{"/calls"}, lbconfig.ProtocolGRPC
	s.deploy(web, calls)
	transport := &http.Transport{TLSClientConfig: &tls.Config{ServerName: "web.test", RootCAs: pool}, ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	for service, want := range map[string]string{"web": "web POST /web/x 200000", "calls": "calls 200000"} {
		s.wakes(service, func() {
			stream := io.NopCloser(strings.NewReader(strings.Repeat("x", 200_000)))
			req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+s.awake.ListenTLS[0]+"/"+service+"/x", stream)
			if err != nil {
				t.Fatal(err)
			}
			req.Host = "web.test"
			resp, err := transport.RoundTrip(req)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			if body, err := io.ReadAll(resp.Body); string(body) != want || resp.ProtoMajor != 2 {
				t.Errorf("%s: got %s %q, %v", service, resp.Proto, body, err)
			}
		})
	}
}

func TestRequestsThatLetASiteSleep(t *testing.T) {
	s := startSleepers(t)
	web, office, login := site("web", mirror(t, "web")), site("office"), site("login")
	web.Ingress.Hosts, web.Ingress.Canonical = []string{"web.test", "www.web.test"}, "web.test"
	web.Ingress.Health.Path = "/up?full"
	web.Ingress.Files = []lbconfig.Files{{Path: "/files/", Dir: s.dir}}
	office.Ingress.Allow = []string{"192.0.2.0/24"}
	login.Ingress.BasicAuth = s.path("users")
	s.deploy(web, office, login)
	s.responds("200 asleep", "GET /up?full", "Host: web.test")
	s.responds("200", "HEAD /up?full", "Host: web.test")
	s.responds("200", "GET /files/nginx.pid", "Host: web.test")
	s.responds("200", "GET /.well-known/acme-challenge/x", "Host: web.test")
	s.responds("308", "GET /", "Host: www.web.test")
	s.responds("403", "GET /", "Host: office.test")
	s.responds("401", "GET /", "Host: login.test")
	s.wakeOnly("web")
	s.responds("200 web", "GET /up?full", "Host: web.test")
	s.awake.Sites[0].Sleep.Healthy = false
	s.wakeOnly("")
	s.responds("503", "GET /up?full", "Host: web.test")
	for _, service := range []string{"web", "office", "login"} {
		if a := s.activity(service); a != (lbconfig.SiteActivity{}) || s.notified.Load() > 0 {
			t.Errorf("%s: %+v after %d notifications", service, a, s.notified.Load())
		}
	}
	s.wakes("web", func() { s.responds("200 web", "GET /up", "Host: web.test") })
	s.wakes("web", func() { s.responds("200 web", "GET /up?full", "Host: web.test", "Sec-Fetch-Mode: navigate") })
}

func TestSleepKeepsCustomAccessRules(t *testing.T) {
	s := startSleepers(t)
	either, scripted := site("either", mirror(t, "")), site("scripted", mirror(t, ""))
	either.Ingress.Directives = text("a", "location /x { satisfy any; deny all; proxy_pass http://service_either; }")
	scripted.Ingress.Directives = text("b", "access_by_lua_block { ngx.exit(403) } location /x { proxy_pass http://service_scripted; }")
	s.deploy(either, scripted)
	for service, conflict := range map[string]bool{"either": false, "scripted": true} {
		s.wakeOnly(service)
		s.responds("403", "GET /x", "Host: "+service+".test")
		if a := s.activity(service); a.Conflict != conflict {
			t.Errorf("%s: %+v", service, a)
		}
	}
	s.wakes("either", func() { s.responds("403", "GET /x", "Host: either.test") })
}

func TestSleepLimitsHeldRequests(t *testing.T) {
	s := startSleepers(t)
	s.awake.Wake = freeAddress(t) // holding does not depend on the notification
	paged := site("paged")
	paged.Ingress.ErrorPages = map[int]lbconfig.Text{503: text("503.html", "later")}
	s.deploy(site("web", mirror(t, "web")), paged)
	var clients sync.WaitGroup
	var served, rejected atomic.Int32
	for range 260 {
		clients.Go(func() {
			switch a, err := s.try("GET /", "Host: web.test"); {
			case err != nil:
				t.Error(err)
			case a.StatusCode == http.StatusOK:
				served.Add(1)
			case a.StatusCode == http.StatusServiceUnavailable && a.Header.Get("Retry-After") != "":
				rejected.Add(1)
			default:
				t.Errorf("got %s %v", a.Status, a.Header)
			}
		})
	}
	s.until("the excess to be rejected", func() bool { return rejected.Load() >= 4 })
	s.wakeOnly("web")
	if clients.Wait(); served.Load() != 256 {
		t.Errorf("%d requests were served, and %d rejected", served.Load(), rejected.Load())
	}
	s.awake.Sites[0].Sleep.Hold, s.awake.Sites[1].Sleep.Timeout = false, 50*time.Millisecond
	s.wakeOnly("")
	for host, want := range map[string]string{"web.test": `503 {"error"`, "paged.test": "503 later"} {
		if a := s.responds(want, "GET /", "Host: "+host); a.Header.Get("Retry-After") == "" {
			t.Errorf("%s: no Retry-After", host)
		}
	}
}

// BenchmarkAwakeSite alternates between an ordinary site and one that may sleep, with the same nginx
// and instance. It reports the medians of the pairs. Run it with -benchtime 30x.
func BenchmarkAwakeSite(b *testing.B) {
	p := startNginx(b)
	a, ordinary := p.applier(withLua), site("a", backend(b, "ok"))
	ordinary.Ingress.Health.Path = "/health"
	sleepy := ordinary
	sleepy.Sleep.Timeout = time.Minute
	sites, ways := []lbconfig.Site{ordinary, sleepy}, []*way{{private: p}, {private: p}}
	var lost, cpu []float64
	for b.Loop() {
		pair := len(lost)
		for _, n := range []int{pair % 2, 1 - pair%2} {
			if _, err := a.Apply(b.Context(), p.config(sites[n])); err != nil {
				b.Fatal(err)
			}
			time.Sleep(100 * time.Millisecond) // the old workers exit
			ways[n].saturate(b)
		}
		lost = append(lost, 100*(1-ways[1].rate[pair]/ways[0].rate[pair]))
		cpu = append(cpu, ways[1].cpu[pair]-ways[0].cpu[pair])
	}
	for unit, values := range map[string][]float64{"req/s": ways[0].rate, "cpu-µs/req": ways[0].cpu, "lost-%": lost, "added-cpu-µs/req": cpu} {
		b.ReportMetric(slices.Sorted(slices.Values(values))[len(values)/2], unit)
	}
	b.ReportMetric(0, "ns/op")
}
