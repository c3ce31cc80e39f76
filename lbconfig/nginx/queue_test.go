package nginx_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/decide/overload"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// crowd overloads a site whose instance serves one request at a time, ten per second. A mock of the daemon
// sets limits once requests are late.
type crowd struct {
	*private
	site lbconfig.Site
	// relieved makes the instance respond immediately.
	relieved atomic.Bool
	// limits is the daemon's response once isLate is set. If it is nil, the daemon fails.
	limits atomic.Pointer[overload.Limits]
	isLate atomic.Bool
	// sent counts the crowd's requests, got those that reached the instance, and served those that were echoed.
	sent, got, served atomic.Int64
	// rejection is the latest response other than 200.
	rejection atomic.Pointer[answer]
	clients   sync.WaitGroup
	// cookie is sent with the crowd's requests.
	cookie string
	// origin and transport carry the crowd's requests.
	origin    string
	transport *http.Transport
}

func startCrowd(t *testing.T, queue time.Duration, change ...func(base string) string) *crowd {
	t.Parallel()
	c := &crowd{private: startNginx(t, change...)}
	c.origin = "http://" + c.public
	c.transport = &http.Transport{DisableKeepAlives: true}
	c.change = append(c.change, withLua)
	c.limits.Store(&overload.Limits{All: 6, Troubled: true})
	c.daemon = backend(t, "", c.decide)
	worker := make(chan struct{}, 1)
	c.site = site("a", backend(t, "", func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the client checks the echo
		if r.Method == http.MethodPost {
			c.got.Add(1)
			worker <- struct{}{}
			if !c.relieved.Load() {
				time.Sleep(100 * time.Millisecond)
			}
			<-worker
		}
		_, _ = io.WriteString(w, r.RequestURI+" "+string(body))
	}))
	c.site.Ingress.Timeouts = lbconfig.Timeouts{Read: time.Hour, Queue: queue}
	c.serve(c.site)
	c.post(t.Context()) // shows the usual latency
	c.got.Store(0)
	c.served.Store(0)
	t.Cleanup(c.relieve)
	return c
}

func (c *crowd) decide(w http.ResponseWriter, r *http.Request) {
	var report overload.Report
	if err := json.NewDecoder(r.Body).Decode(&report); errors.Join(err, report.Validate()) != nil {
		c.Errorf("nginx has reported %+v: %v", report, err)
	}
	if r.URL.Path != lbconfig.LimitsPath || r.Host != "" {
		c.Errorf("nginx has requested %s from %q", r.URL, r.Host)
	}
	if report.Heavy.Late+report.Others.Late > 0 {
		c.isLate.Store(true)
	}
	if limits := c.limits.Load(); limits == nil {
		w.WriteHeader(http.StatusServiceUnavailable)
	} else if c.isLate.Load() {
		fmt.Fprintln(w, limits)
	} else {
		fmt.Fprintln(w, overload.Limits{})
	}
}

// useTLS moves the site and its clients to HTTPS.
func (c *crowd) useTLS(http2 bool) {
	cert, pool := c.certificate("a", "a.test")
	c.site.Ingress.TLS = lbconfig.TLSManual
	c.site.Certificates = []lbconfig.Certificate{cert}
	config := c.config(c.site)
	config.ListenTLS = []string{freeAddress(c)}
	config.Fallback = cert
	if _, err := c.applier().Apply(c.Context(), config); err != nil {
		c.Fatal(err)
	}
	c.origin = "https://" + config.ListenTLS[0]
	c.transport.TLSClientConfig = &tls.Config{ServerName: "a.test", RootCAs: pool}
	c.transport.ForceAttemptHTTP2 = http2
}

func (c *crowd) relieve() {
	c.relieved.Store(true)
	c.clients.Wait()
}

func (c *crowd) post(ctx context.Context) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.origin+"/a%2Fb?c=d", strings.NewReader("order"))
	if err != nil {
		c.Error(err)
		return
	}
	req.Host = "a.test"
	req.Header.Set("Cookie", c.cookie)
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return // not counted as served
	}
	defer resp.Body.Close()
	if body, err := io.ReadAll(resp.Body); err == nil && string(body) == "/a%2Fb?c=d order" {
		c.served.Add(1)
	} else if err == nil {
		c.rejection.Store(&answer{resp, string(body)})
	}
}

func (c *crowd) queue() lbconfig.SiteQueue {
	sites, err := nginx.Conditions(c.Context(), c.status)
	if err != nil {
		c.Fatal(err)
	}
	return sites["a"].Queue
}

// surge sends about 40 requests per second until done returns true.
func (c *crowd) surge(ctx context.Context, done func() bool) {
	c.Helper()
	wait.Until(c, "the surge has its effect", func(context.Context) error {
		if done() {
			return nil
		}
		for range 4 {
			c.sent.Add(1)
			c.clients.Go(func() { c.post(ctx) })
		}
		return wait.Expect(false, "the queue is %+v", c.queue())
	}, wait.Every(100*time.Millisecond))
}

func (c *crowd) holdsMany() bool { return c.queue().Held >= 40 }

func TestPatientClientsGetThroughAnOverloadAndAReload(t *testing.T) {
	c := startCrowd(t, 0)
	c.surge(t.Context(), c.holdsMany)
	c.site.Ingress.MaxBody = 5 << 20
	if !c.serve(c.site).Reloaded {
		t.Fatal("nginx was not reloaded")
	}
	c.relieve()
	if sent := c.sent.Load(); c.served.Load() != sent || c.got.Load() != sent {
		t.Errorf("of %d requests, %d arrived and %d were served; %+v", sent, c.got.Load(), c.served.Load(), c.rejection.Load())
	}
}

func TestPatientTLSClientsGetThroughAnOverload(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"https", "h2"} {
		t.Run(protocol, func(t *testing.T) {
			c := startCrowd(t, 0)
			c.useTLS(protocol == "h2")
			c.surge(t.Context(), c.holdsMany)
			if c.relieve(); c.served.Load() != c.sent.Load() {
				t.Errorf("of %d requests, %d were served; %+v", c.sent.Load(), c.served.Load(), c.rejection.Load())
			}
		})
	}
}

func TestReleasedRequestsCountTowardTheLimit(t *testing.T) {
	c := startCrowd(t, 0, withOneWorker)
	c.surge(t.Context(), c.holdsMany)
	before := c.got.Load()
	c.surge(t.Context(), func() bool { return c.served.Load() > before+10 })
	// The instance's responses may be on their way to the clients.
	if got, served := c.got.Load(), c.served.Load(); got-served > 2*int64(c.limits.Load().All) {
		t.Errorf("the instance has got %d requests, and served %d", got, served)
	}
}

func TestHeldRequestsGoToANewInstance(t *testing.T) {
	c := startCrowd(t, 0)
	c.surge(t.Context(), c.holdsMany)
	var moved atomic.Int64
	fresh := backend(t, "", func(http.ResponseWriter, *http.Request) { moved.Add(1) })
	c.site.Servers = append(c.site.Servers, lbconfig.Server{Instance: "a-2", Address: fresh})
	c.serve(c.site)
	wait.Until(t, "the queue is empty", func(context.Context) error { return wait.Expect(c.queue().Held == 0, "it is %+v", c.queue()) })
	if c.relieve(); moved.Load() == 0 || moved.Load()+c.got.Load() != c.sent.Load() {
		t.Errorf("of %d requests, the old instance got %d and the new one %d", c.sent.Load(), c.got.Load(), moved.Load())
	}
}

func TestAbandonedRequestsNeverReachAnInstance(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"http", "https", "h2"} {
		t.Run(protocol, func(t *testing.T) { abandonRequests(t, protocol) })
	}
}

func abandonRequests(t *testing.T, protocol string) {
	c := startCrowd(t, 0)
	if protocol != "http" {
		c.useTLS(protocol == "h2")
	}
	ctx, leave := context.WithCancel(t.Context())
	c.surge(ctx, c.holdsMany)
	leave()
	wait.Until(t, "the queue is empty", func(context.Context) error { return wait.Expect(c.queue().Held == 0, "it is %+v", c.queue()) })
	if shed := int64(c.queue().Shed); shed == 0 || c.got.Load() > c.sent.Load()-shed {
		t.Errorf("of %d requests, %d were shed and %d arrived", c.sent.Load(), shed, c.got.Load())
	}
}

func TestQueueTimeoutSparesStreams(t *testing.T) {
	c := startCrowd(t, time.Millisecond)
	c.surge(t.Context(), func() bool { return c.rejection.Load() != nil })
	if a := c.rejection.Load(); a.StatusCode != 503 || a.Header.Get("Retry-After") == "" || !strings.Contains(a.body, "overloaded") {
		t.Errorf("got %d %v %q", a.StatusCode, a.Header, a.body)
	}
	for _, header := range []string{"Accept: text/event-stream", "Upgrade: websocket"} {
		if a := c.do("GET /", "Host: a.test", header); a.StatusCode != http.StatusOK {
			t.Errorf("%s: got %d", header, a.StatusCode)
		}
	}
}

func TestQueueCanBeOff(t *testing.T) {
	c := startCrowd(t, lbconfig.QueueOff)
	c.surge(t.Context(), func() bool { return c.served.Load() >= 60 })
	if q := c.queue(); q.Held > 0 || q.Shed > 0 {
		t.Errorf("the queue is %+v", q)
	}
}

func TestLimitsExpireWithoutTheDaemon(t *testing.T) {
	c := startCrowd(t, 0)
	c.surge(t.Context(), c.holdsMany)
	c.limits.Store(nil)
	c.surge(t.Context(), func() bool { return c.queue().Held == 0 })
	if c.relieve(); c.served.Load() != c.sent.Load() {
		t.Errorf("of %d requests, %d were served; %+v", c.sent.Load(), c.served.Load(), c.rejection.Load())
	}
}

func TestOtherRequestsPassTheHeavyOnes(t *testing.T) {
	c := startCrowd(t, 0)
	c.limits.Store(&overload.Limits{Heavy: 1, Troubled: true})
	// The first requests of a host are all heavy.
	for began := time.Now(); time.Since(began) < 15*time.Second; time.Sleep(10 * time.Millisecond) {
		c.do("GET /", "Host: a.test")
	}
	c.surge(t.Context(), c.holdsMany)
	c.do("GET /", "Host: a.test")
	if q := c.queue(); q.Held == 0 || q.Cause != "route POST /a%2Fb" {
		t.Errorf("after another request, the queue is %+v", q)
	}
}

func TestOverloadCutsNoUnbufferedBody(t *testing.T) {
	c := startCrowd(t, 0, inHTTPBlock("proxy_request_buffering off;"))
	c.surge(t.Context(), func() bool { return c.served.Load() >= 25 })
	time.AfterFunc(time.Second, func() { c.relieved.Store(true) })
	if got := c.postInTwoPackets(); got != "/a%2Fb first second" {
		t.Errorf("invariant: the instance got %q", got)
	}
}

func TestHeldRequestsGet503WithoutInstances(t *testing.T) {
	c := startCrowd(t, 0)
	c.surge(t.Context(), c.holdsMany)
	c.site.Servers = nil
	c.serve(c.site)
	c.clients.Wait()
	a := c.rejection.Load()
	if a == nil {
		t.Fatal("no request was rejected")
	}
	if a.StatusCode != 503 || a.Header.Get("Retry-After") == "" || !strings.Contains(a.body, "no instance") {
		t.Errorf("got %d %v %q", a.StatusCode, a.Header, a.body)
	}
}

func TestOverloadBehindAuthRequestRejectsNothing(t *testing.T) {
	c := startCrowd(t, 0)
	// The subrequest announces a body that it lacks, so the connection cannot be reused.
	login := site("login", backend(t, "", func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Connection", "close") }))
	login.Ingress.Hosts = c.site.Ingress.Hosts
	login.Ingress.Paths = []string{"/login"}
	c.site.Ingress.Directives = text("a.conf", "auth_request /login/check;\n")
	c.serve(c.site, login)
	c.surge(t.Context(), func() bool { return c.served.Load() >= 60 })
	if c.relieve(); c.served.Load() != c.sent.Load() {
		t.Errorf("of %d requests, %d were served; %+v", c.sent.Load(), c.served.Load(), c.rejection.Load())
	}
}

func withOneWorker(base string) string {
	return regexp.MustCompile(`worker_processes .*;`).ReplaceAllString(base, "worker_processes 1;")
}

func TestStickyClientsWaitOnlyForTheirOwnInstance(t *testing.T) {
	c := startCrowd(t, 0, withOneWorker)
	calm := backend(t, "", func(http.ResponseWriter, *http.Request) { time.Sleep(100 * time.Millisecond) })
	c.site.Servers = append(c.site.Servers, lbconfig.Server{Instance: "a-2", Address: calm})
	c.site.Ingress.StickyCookie = "sid"
	c.site.Ingress.Health.IgnoreErrors = true
	c.serve(c.site)
	var other string
	for n := 0; c.cookie == "" || other == ""; n++ {
		if cookie := fmt.Sprint("sid=", n); c.do("GET /", "Host: a.test", "Cookie: "+cookie).body == "" {
			other = cookie
		} else {
			c.cookie = cookie
		}
	}
	c.surge(t.Context(), func() bool { return c.queue().Held >= 140 })
	var others sync.WaitGroup
	for range 30 {
		others.Go(func() {
			if _, err := c.try("GET /", "Host: a.test", "Cookie: "+other); err != nil {
				t.Error(err)
			}
		})
	}
	if others.Wait(); c.queue().Held < 70 {
		t.Errorf("the clients of the idle instance waited until the queue was %+v", c.queue())
	}
}

// nginx also drops a timer if the worker has no free connection.
func TestQueueSurvivesADroppedTimer(t *testing.T) {
	c := startCrowd(t, 0, withOneWorker)
	c.site.Ingress.Directives = text("a.conf", `location = /timers {
    content_by_lua_block {
        package.loaded.busy = ngx.var.arg_busy
        for _ = 1, 300 do
            ngx.timer.at(0, function()
                while package.loaded.busy and not ngx.worker.exiting() do ngx.sleep(0.1) end
            end)
        end
    }
}
# Without timers, nginx cannot ask the daemon.
location = /full {
    content_by_lua_block {
        local overload = package.loaded.supervisord_overload
        local limits = { all = 6, heavy = 0, patience = 0, is_trial = false, is_troubled = true }
        overload.decided(overload.record("a"), package.loaded.supervisord_native.now(), limits)
    }
}
`)
	c.serve(c.site)
	c.do("GET /timers?busy=1", "Host: a.test")
	c.surge(t.Context(), func() bool {
		c.do("GET /full", "Host: a.test")
		return c.holdsMany()
	})
	c.do("GET /timers", "Host: a.test")
	c.relieved.Store(true)
	wait.Until(t, "the queue is empty", func(context.Context) error { return wait.Expect(c.queue().Held == 0, "it is %+v", c.queue()) })
}
