package nginx_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// patient is an instance that can fall sick. /bad and /drop always fail, /report is always slow, and /a.js always works.
type patient struct {
	fails, hangs, drops atomic.Bool
	// got counts all requests, and hurt those that met the sickness.
	got, hurt atomic.Int64
}

// ward is a site of patients behind nginx with Lua.
type ward struct {
	*private
	site     lbconfig.Site
	patients []*patient
	// release ends the requests that hang.
	release func()
	clients sync.WaitGroup
}

func startWard(t *testing.T, instances int, edit ...func(*lbconfig.Site)) *ward {
	t.Parallel()
	w := &ward{private: startNginx(t)}
	released := make(chan struct{})
	w.release = sync.OnceFunc(func() { close(released) })
	var addresses []string
	for range instances {
		p := &patient{}
		w.patients = append(w.patients, p)
		addresses = append(addresses, backend(t, "", func(out http.ResponseWriter, r *http.Request) {
			p.got.Add(1)
			switch {
			case r.URL.Path == "/a.js":
			case strings.HasPrefix(r.URL.Path, "/bad"):
				out.WriteHeader(http.StatusInternalServerError)
			case r.URL.Path == "/drop":
				panic(http.ErrAbortHandler)
			case r.URL.Path == "/report":
				<-released
			case p.hangs.Load():
				p.hurt.Add(1)
				<-released
			case p.drops.Load():
				panic(http.ErrAbortHandler)
			case p.fails.Load():
				p.hurt.Add(1)
				out.WriteHeader(http.StatusInternalServerError)
			}
		}))
	}
	w.site = site("a", addresses...)
	for _, f := range edit {
		f(&w.site)
	}
	cfg := w.config(w.site)
	cfg.Frontend.TrustedProxies = []string{"127.0.0.1"}
	if out, err := w.applier(withLua).Apply(t.Context(), cfg); err != nil || len(out.Rejected) > 0 {
		t.Fatal(out.Rejected, err)
	}
	t.Cleanup(func() {
		w.release()
		w.clients.Wait()
		if log, err := os.ReadFile(w.path("error.log")); err != nil || strings.Contains(string(log), "stack traceback") {
			t.Errorf("%v: %s", err, log)
		}
	})
	return w
}

// get requests a path as the nth client.
func (w *ward) get(path string, client int) int {
	return w.do("GET "+path, "Host: a.test", fmt.Sprintf("X-Forwarded-For: 10.0.%d.1", client%256)).StatusCode
}

// visit sends the requests of n clients in turn.
func (w *ward) visit(n int, paths ...string) {
	for client := range n {
		for _, path := range paths {
			w.get(path, client)
		}
	}
}

// send starts a request whose outcome the patients count.
func (w *ward) send(path string) {
	w.clients.Go(func() { _, _ = w.try("GET "+path, "Host: a.test") })
}

func (w *ward) avoided() map[string]lbconfig.AvoidedServer {
	sites, err := nginx.Conditions(w.Context(), w.status)
	if err != nil {
		w.Fatal(err)
	}
	return sites["a"].Avoided
}

// wantsHurt allows for one test per second since a time, so that a slow machine passes.
func (w *ward) wantsHurt(patient int, most int64, since time.Time) {
	w.Helper()
	if hurt := w.patients[patient].hurt.Load(); hurt == 0 || hurt > most+int64(time.Since(since).Seconds()) {
		w.Errorf("%d requests were hurt, want 1 to %d", hurt, most)
	}
}

func siteVariants() map[string]func(*lbconfig.Site) {
	return map[string]func(*lbconfig.Site){
		"least_conn":  func(*lbconfig.Site) {},
		"round_robin": func(s *lbconfig.Site) { s.Ingress.Balance = lbconfig.BalanceRoundRobin },
		"ip_hash":     func(s *lbconfig.Site) { s.Ingress.Balance = lbconfig.BalanceIPHash },
		"sticky":      func(s *lbconfig.Site) { s.Ingress.StickyCookie = "sid" },
		"buffered":    func(s *lbconfig.Site) { s.Ingress.BufferResponses = true },
		"custom":      func(s *lbconfig.Site) { s.Ingress.Directives.Text = "location /page { proxy_pass http://service_a; }" },
	}
}

func TestFailingInstanceIsAvoidedUntilItRecovers(t *testing.T) {
	t.Parallel()
	for name, edit := range siteVariants() {
		t.Run(name, func(t *testing.T) {
			w := startWard(t, 3, edit)
			began := time.Now()
			w.patients[0].fails.Store(true)
			w.visit(100, "/page", "/a.js")
			w.wantsHurt(0, 5, began)
			if got := w.patients[0].got.Load() + w.patients[1].got.Load() + w.patients[2].got.Load(); got != 200 {
				t.Errorf("the instances got %d of 200 requests", got)
			}
			if got := w.avoided(); len(got) != 1 || got[w.site.Servers[0].Address].Symptom != "errors" {
				t.Errorf("nginx reports %v", got)
			}
			w.patients[0].fails.Store(false)
			before := w.patients[0].got.Load()
			wait.Until(t, "the instance returns", func(context.Context) error {
				w.visit(30, "/page")
				return wait.Expect(w.patients[0].got.Load() > before+20 && len(w.avoided()) == 0, "nginx reports %v", w.avoided())
			}, wait.Every(200*time.Millisecond))
		})
	}
}

func TestTwoFailingInstancesOfThreeAreAvoided(t *testing.T) {
	w := startWard(t, 3)
	began := time.Now()
	w.patients[0].fails.Store(true)
	w.patients[1].fails.Store(true)
	w.visit(200, "/page")
	w.wantsHurt(0, 8, began)
	w.wantsHurt(1, 8, began)
}

func TestHangingInstanceIsAvoided(t *testing.T) {
	w := startWard(t, 3, siteVariants()["round_robin"])
	w.visit(60, "/page")
	w.patients[0].hangs.Store(true)
	wait.Until(t, "the instance fails a test", func(context.Context) error {
		w.send("/page")
		return wait.Expect(w.avoided()[w.site.Servers[0].Address].Seconds > 0, "nginx reports %v", w.avoided())
	}, wait.Every(50*time.Millisecond))
}

func TestAvoidanceSparesGoodInstances(t *testing.T) {
	t.Parallel()
	for name, edit := range siteVariants() {
		t.Run(name, func(t *testing.T) {
			w := startWard(t, 3, edit)
			spared := func(from string) {
				t.Helper()
				if got := w.avoided(); len(got) > 0 {
					t.Fatalf("after %s, nginx avoids %v", from, got)
				}
			}
			w.visit(60, "/page")
			for n := range 60 {
				// A rotation would give one instance all of the bad requests.
				w.get(fmt.Sprint("/bad/", n), 7)
				w.visit(2, "/a.js")
				spared("one client's bad requests")
			}
			for _, p := range w.patients {
				p.fails.Store(true)
			}
			w.visit(60, "/page")
			spared("an outage")
		})
	}
}

func TestRetriesOfABadRequestTakeNoInstanceOut(t *testing.T) {
	t.Parallel()
	for name, edit := range siteVariants() {
		t.Run(name, func(t *testing.T) {
			w := startWard(t, 3, edit)
			w.visit(60, "/page")
			for range 60 {
				w.get("/drop", 7)
				if w.visit(2, "/a.js"); len(w.avoided()) > 0 {
					t.Fatalf("nginx avoids %v", w.avoided())
				}
			}
		})
	}
}

func TestSlowReportsTakeNoInstanceOut(t *testing.T) {
	w := startWard(t, 2, siteVariants()["round_robin"])
	w.visit(60, "/page")
	for range 10 {
		w.send("/report")
		w.visit(3, "/page")
	}
	for range 20 {
		time.Sleep(100 * time.Millisecond)
		w.visit(4, "/page")
	}
	if got := w.avoided(); len(got) > 0 {
		t.Errorf("nginx avoids %v", got)
	}
}

func TestAvoidanceCanBeOff(t *testing.T) {
	t.Parallel()
	for name, edit := range map[string]func(*lbconfig.Site){
		"ignore_errors": func(s *lbconfig.Site) { s.Ingress.Health.IgnoreErrors = true },
		"custom filter": func(s *lbconfig.Site) { s.Ingress.Directives.Text = "header_filter_by_lua_block { }" },
	} {
		t.Run(name, func(t *testing.T) {
			w := startWard(t, 2, edit, siteVariants()["round_robin"])
			w.patients[0].fails.Store(true)
			w.visit(60, "/page")
			if hurt := w.patients[0].hurt.Load(); hurt < 25 || len(w.avoided()) > 0 {
				t.Errorf("the instance got %d of 60 requests, and nginx reports %v", hurt, w.avoided())
			}
		})
	}
}

// onTrial puts the first server on trial, and the others in reserve.
func onTrial(s *lbconfig.Site) {
	s.Reserve = s.Servers[1:]
	s.Servers = s.Servers[:1]
	s.Servers[0].Trial = true
}

func TestReserveTakesOverFromAFailingRelease(t *testing.T) {
	w := startWard(t, 2, onTrial)
	w.visit(120, "/page")
	before := w.patients[1].got.Load()
	if w.visit(50, "/page"); w.patients[1].got.Load() != before {
		t.Error("the reserve gets requests although the release works")
	}
	began := time.Now()
	w.patients[0].fails.Store(true)
	w.visit(100, "/page")
	w.wantsHurt(0, 3, began)
}

func TestUnprovenInstanceGetsFewRequestsAtOnce(t *testing.T) {
	w := startWard(t, 2, onTrial)
	began := time.Now()
	w.patients[0].hangs.Store(true)
	for range 100 {
		w.send("/page")
	}
	wait.Until(t, "all requests arrive", func(context.Context) error {
		got := w.patients[0].hurt.Load() + w.patients[1].got.Load()
		return wait.Expect(got == 100, "%d have", got)
	})
	w.wantsHurt(0, 5, began)
}

func TestBrokenReleaseIsTriedOnOneInstance(t *testing.T) {
	w := startWard(t, 3, func(s *lbconfig.Site) {
		onTrial(s)
		s.Servers = []lbconfig.Server{s.Servers[0], s.Reserve[0]}
		s.Servers[1].Trial = true
		s.Reserve = s.Reserve[1:]
	})
	w.patients[0].fails.Store(true)
	w.patients[1].fails.Store(true)
	if w.visit(100, "/page"); len(w.avoided()) != 1 {
		t.Errorf("nginx has tried and avoids %v", w.avoided())
	}
}

func TestCanaryKeepsItsShareOfStickyClients(t *testing.T) {
	w := startWard(t, 3, siteVariants()["sticky"], func(s *lbconfig.Site) {
		s.Servers[0].Weight = 50
		s.Servers[1].Weight = 49
		s.Servers[2].Canary = true
	})
	w.patients[0].fails.Store(true)
	if w.visit(200, "/page"); w.patients[2].got.Load() > 10 {
		t.Errorf("a canary of 1%% got %d of 200 requests", w.patients[2].got.Load())
	}
}

func TestClientWithManyBadPathsTakesNoInstanceOut(t *testing.T) {
	w := startWard(t, 3, siteVariants()["round_robin"])
	w.visit(60, "/page")
	for letter := 'a'; letter < 'm'; letter++ {
		w.get("/bad/"+string(letter), 7)
		w.visit(2, "/page")
	}
	if got := w.avoided(); len(got) > 0 {
		t.Errorf("nginx avoids %v", got)
	}
}
