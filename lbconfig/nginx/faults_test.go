package nginx_test

import (
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

// counted starts n backends that count their requests.
func counted(t testing.TB, n int, h func(w http.ResponseWriter, r *http.Request)) (addresses []string, got []*atomic.Int32) {
	t.Helper()
	for range n {
		c := &atomic.Int32{}
		got = append(got, c)
		addresses = append(addresses, backend(t, "", func(w http.ResponseWriter, r *http.Request) {
			c.Add(1)
			h(w, r)
		}))
	}
	return addresses, got
}

// A path that always fails must not affect other paths. nginx never excludes an
// instance because of an application's responses or their latency.
func TestFailingPathDoesNotEjectInstance(t *testing.T) {
	t.Parallel()
	const timesOut, hangsUp = "slower than timeouts.read", "hangs up"
	for _, tc := range []struct {
		name string
		fail func(w http.ResponseWriter, r *http.Request)
		want int
	}{
		{"503", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(503) }, 503},
		{"502", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(502) }, 502},
		{"504", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(504) }, 504},
		{timesOut, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }, 504},
		{"headers over the limit", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Large", strings.Repeat("x", 70<<10))
		}, 502},
		{hangsUp, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, 502},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bothWays(t, func(t *testing.T, p *private) {
				var ok [3]atomic.Int32
				var failed atomic.Int32
				var servers []string
				for n := range ok {
					servers = append(servers, backend(t, "", func(w http.ResponseWriter, r *http.Request) {
						if r.URL.Path == "/ok" {
							ok[n].Add(1)
							return
						}
						failed.Add(1)
						tc.fail(w, r)
					}))
				}
				s := site("a", servers...)
				s.Ingress.Timeouts.Read = time.Minute
				if tc.name == timesOut {
					s.Ingress.Timeouts.Read = 300 * time.Millisecond
				}
				p.serve(s)
				const rounds = 20
				var asking sync.WaitGroup
				for range rounds {
					asking.Go(func() {
						if a, err := p.try("GET /fail", "Host: a.test"); err != nil || a.StatusCode != tc.want {
							t.Errorf("the path that fails: %v %v, want %d", a.Response, err, tc.want)
						}
					})
					for range 9 {
						began := time.Now()
						a := p.do("GET /ok", "Host: a.test")
						// A stalled backend earns its 504. Ejected instances would cause 502.
						stalled := a.StatusCode == 504 && time.Since(began) >= s.Ingress.Timeouts.Read/2
						if a.StatusCode != 200 && !stalled {
							t.Errorf("GET /ok: %d", a.StatusCode)
						}
					}
				}
				asking.Wait()
				attempts := int32(rounds)
				if tc.name == hangsUp {
					attempts *= 2
				}
				if failed.Load() != attempts {
					t.Errorf("%d requests that fail were sent %d times", rounds, failed.Load())
				}
				for n := range ok {
					ok[n].Store(0)
				}
				// With no other requests in flight, every instance gets a turn.
				for range 30 {
					p.do("GET /ok", "Host: a.test")
				}
				for n := range ok {
					if ok[n].Load() == 0 {
						t.Errorf("instance %d gets no requests any more", n)
					}
				}
			})
		})
	}
}

func TestRequestThatKillsCostsAtMostTwoInstances(t *testing.T) {
	t.Parallel()
	bothWays(t, testRequestThatKillsCostsAtMostTwoInstances)
}

func testRequestThatKillsCostsAtMostTwoInstances(t *testing.T, p *private) {
	die := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	servers, got := counted(t, 4, die)
	once := site("once", servers...)
	again := site("again", servers...)
	again.Ingress.Retry = lbconfig.RetryIdempotent
	p.serve(once, again, site("alone", servers[0]), site("gaps", servers[0], freeAddress(t), servers[1]))
	sum := func() (n int32) {
		for _, c := range got {
			n += c.Swap(0)
		}
		return n
	}
	for _, tc := range []struct {
		line, host string
		want       int32
	}{
		{"GET /die", "once", 2}, {"HEAD /die", "once", 2}, {"POST /die", "once", 1}, {"PUT /die", "once", 1}, {"DELETE /die", "once", 1},
		{"GET /die", "alone", 2}, {"POST /die", "alone", 1}, {"GET /die", "gaps", 2}, {"GET /die", "gaps", 2}, {"GET /die", "gaps", 2},
		{"GET /die", "again", 2}, {"PUT /die", "again", 2}, {"POST /die", "again", 1}, {"PATCH /die", "again", 1},
	} {
		if a := p.do(tc.line, "Host: "+tc.host+".test"); a.StatusCode != 502 {
			t.Errorf("%s of %s: %d", tc.line, tc.host, a.StatusCode)
		}
		if n := sum(); n != tc.want {
			t.Errorf("%s of %s was sent to %d instances, want %d", tc.line, tc.host, n, tc.want)
		}
	}
	withBody, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+p.public, strings.NewReader("body"))
	if err != nil {
		t.Fatal(err)
	}
	withBody.Host = "once.test"
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(withBody)
	if err != nil {
		t.Fatal(err)
	}
	if err, n := response.Body.Close(), sum(); err != nil || n != 1 {
		t.Errorf("a GET with a body was sent to %d instances: %v", n, err)
	}
}

// A plain nginx would not send it twice either.
func TestSlowRequestKillsOneWorkerOfTheOnlyInstance(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		servers, got := counted(t, 1, func(http.ResponseWriter, *http.Request) {
			time.Sleep(1200 * time.Millisecond)
			panic(http.ErrAbortHandler)
		})
		p.serve(site("a", servers...))
		if a := p.do("GET /report", "Host: a.test"); a.StatusCode != http.StatusBadGateway || got[0].Load() != 1 {
			t.Errorf("status %d after %d attempts", a.StatusCode, got[0].Load())
		}
	})
}

func TestGETsSurviveTheDeathOfTheirInstance(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		const requests = 30
		var arrived, lost atomic.Int32
		killed := make(chan struct{})
		work := func(http.ResponseWriter, *http.Request) {
			if arrived.Add(1) == requests {
				close(killed)
			}
			select {
			case <-killed:
			case <-t.Context().Done():
			}
		}
		victim := backend(t, "", func(w http.ResponseWriter, r *http.Request) {
			work(w, r)
			lost.Add(1)
			panic(http.ErrAbortHandler)
		})
		p.serve(site("a", victim, backend(t, "", work), backend(t, "", work)))
		var clients sync.WaitGroup
		for range requests {
			clients.Go(func() {
				if a, err := p.try("GET /", "Host: a.test"); err != nil || a.StatusCode != http.StatusOK {
					t.Errorf("invariant: a request was lost: %v, %v", a.Response, err)
				}
			})
		}
		if clients.Wait(); lost.Load() == 0 {
			t.Error("the instance had no request")
		}
	})
}

func TestGETIsRetriedAfterAnAssetWasMissing(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	var attempts atomic.Int32
	servers, _ := counted(t, 4, func(w http.ResponseWriter, _ *http.Request) {
		switch attempts.Add(1) {
		case 1:
			w.WriteHeader(http.StatusNotFound)
		case 2:
			panic(http.ErrAbortHandler)
		}
	})
	s := site("a", servers...)
	for n := range s.Servers {
		s.Servers[n].Definition = fmt.Sprint(n % 2)
	}
	p.serve(s)
	if a := p.do("GET /a.js", "Host: a.test"); a.StatusCode != http.StatusOK || attempts.Load() != 3 {
		t.Errorf("status %d after %d attempts", a.StatusCode, attempts.Load())
	}
}

// An instance that has just exited refuses connections until nginx is updated.
// Two may do so at the same time.
func TestRetryAfterRefusedConnection(t *testing.T) {
	t.Parallel()
	for _, balance := range []string{"", lbconfig.BalanceRoundRobin, lbconfig.BalanceIPHash, lbconfig.BalanceRandom, "cookie"} {
		t.Run("balance "+balance, func(t *testing.T) {
			bothWays(t, func(t *testing.T, p *private) {
				s := site("a", freeAddress(t), freeAddress(t), backend(t, "", func(w http.ResponseWriter, r *http.Request) {
					fmt.Fprint(w, r.Method, " ", r.RequestURI, " ", r.ContentLength)
				}))
				if s.Ingress.Balance = balance; balance == "cookie" {
					s.Ingress.Balance, s.Ingress.StickyCookie = "", "sid"
				}
				p.serve(s)
				for n := range 12 {
					method := []string{"GET", "POST", "DELETE"}[n%3]
					a := p.do(method+" /a%20b/%2e?q=1", "Host: a.test", fmt.Sprint("Cookie: sid=", n))
					if want := method + " /a%20b/%2e?q=1 0"; a.StatusCode != 200 || a.body != want {
						t.Errorf("%d %q, want %q", a.StatusCode, a.body, want)
					}
				}
			})
		})
	}
}

func TestLargeHeaders(t *testing.T) { bothWays(t, testLargeHeaders) }

func testLargeHeaders(t *testing.T, p *private) {
	p.serve(site("a", backend(t, "", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Large", strings.Repeat("x", 40<<10))
		fmt.Fprint(w, len(r.Header.Get("Cookie")), " ", r.Header["Api_key"])
	})))
	a := p.do("GET /", "Host: a.test", "Cookie: "+strings.Repeat("c", 17<<10), "api_key: mine")
	if a.StatusCode != 200 || a.body != "17408 [mine]" || len(a.Header.Get("X-Large")) != 40<<10 {
		t.Errorf("%d %.100q", a.StatusCode, a.body)
	}
	cfg := p.config(site("a", backend(t, "ok")))
	cfg.Frontend.MaxRequestHeaders = 4 << 10
	if _, err := p.applier().Apply(t.Context(), cfg); err != nil {
		t.Fatal(err)
	}
	if a := p.do("GET /", "Host: a.test", "Cookie: "+strings.Repeat("c", 5<<10)); a.StatusCode != 400 {
		t.Errorf("a cookie over the limit: %d", a.StatusCode)
	}
}

func TestRequestForAnotherServerIsNotRetriedOnTheSite(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		servers, got := counted(t, 1, func(http.ResponseWriter, *http.Request) {})
		s := site("a", servers...)
		s.Ingress.Directives.Text = fmt.Sprintf(`
			location = /refuses { proxy_pass http://%s; }
			location = /drops { proxy_pass http://%s; }
			location = /guarded/refuses { auth_request /refuses; proxy_pass http://service_a; }
			location = /guarded/drops { auth_request /drops; proxy_pass http://service_a; }`,
			freeAddress(t), backend(t, "", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))
		p.serve(s)
		for path, want := range map[string]int{"/refuses": 502, "/drops": 502, "/guarded/refuses": 500, "/guarded/drops": 500} {
			if a, n := p.do("GET "+path, "Host: a.test"), got[0].Swap(0); a.StatusCode != want || n > 0 {
				t.Errorf("%s: status %d, want %d, and the instance got %d requests", path, a.StatusCode, want, n)
			}
		}
	})
}
