package nginx_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// fleet creates instances that serve only the assets of their own definition, and counts
// the requests that reach them.
type fleet struct {
	t        *testing.T
	requests atomic.Int32
}

// servers starts n instances. Their pages and /shared.js respond with the instance's name.
func (f *fleet) servers(definition string, n int) (all []lbconfig.Server) {
	for k := range n {
		name := fmt.Sprintf("%s-%d", definition, k)
		address := backend(f.t, "", func(w http.ResponseWriter, r *http.Request) {
			f.requests.Add(1)
			switch strings.TrimPrefix(r.URL.Path, "/static") {
			case "/", "/shared.js":
				fmt.Fprint(w, name)
			case "/" + definition + ".js", "/" + definition:
				fmt.Fprint(w, definition)
			default:
				w.Header().Set("Cache-Control", "max-age=60")
				w.WriteHeader(http.StatusNotFound)
				fmt.Fprint(w, "own page")
			}
		})
		all = append(all, lbconfig.Server{Instance: name, Address: address, Definition: definition})
	}
	return all
}

func siteOf(servers ...[]lbconfig.Server) lbconfig.Site {
	s := site("a")
	s.Servers = slices.Concat(servers...)
	return s
}

// expect sends a request 20 times, each with another session. It checks the status and
// body of each response, and that each request reached at most limit instances.
func (f *fleet) expect(p *private, line, want string, limit int32) {
	f.t.Helper()
	for n := range 20 {
		f.requests.Store(0)
		a := p.do(line, "Host: a.test", fmt.Sprint("Cookie: session=", n))
		if got := fmt.Sprint(a.StatusCode, " ", a.body); got != want || f.requests.Load() > limit {
			f.t.Errorf("%s: %q from %d instances, want %q from at most %d", line, got, f.requests.Load(), want, limit)
			return
		}
	}
}

func TestAssetsComeFromTheirDefinition(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		f := &fleet{t: t}
		s := siteOf(f.servers("old", 30), f.servers("mid", 2), f.servers("new", 1))
		s.Servers[32].Canary = true
		for _, balance := range []string{lbconfig.BalanceLeastConn, lbconfig.BalanceRoundRobin, lbconfig.BalanceRandom} {
			s.Ingress.Balance = balance
			p.serve(s)
			for _, definition := range []string{"old", "mid", "new"} {
				f.expect(p, "GET /"+definition+".js?v=1", "200 "+definition, 3)
			}
			f.expect(p, "HEAD /new.js", "200 ", 3)
			f.expect(p, "GET /none.js", "404 own page", 3)
		}
		for _, line := range []string{
			"GET /none", "GET /none?f=a.js", "GET /none.js/edit", "GET /none.json",
			"POST /none.js", "PUT /none.js", "PATCH /none.js", "DELETE /none.js",
		} {
			f.expect(p, line, "404 own page", 1)
		}
	})
}

func TestAssetsKeepTheShares(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		f := &fleet{t: t}
		s := siteOf(f.servers("old", 1), f.servers("new", 1))
		s.Servers[0].Weight, s.Servers[1].Canary = 4, true
		p.serve(s)
		got := map[string]int{}
		for range 400 {
			got[p.do("GET /shared.js", "Host: a.test").body]++
		}
		// The standard deviation is 8.
		if got["new-0"] < 35 || got["new-0"] > 125 {
			t.Errorf("got %v, want 80 for the canary", got)
		}
	})
}

func TestOneDefinitionHasNoAssetRetries(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		f := &fleet{t: t}
		old, next := f.servers("old", 3), f.servers("new", 1)
		p.serve(siteOf(old))
		f.expect(p, "GET /none.js", "404 own page", 1)
		if out := p.serve(siteOf(old, next)); out.Reloaded != (len(p.change) == 0) {
			t.Errorf("the second definition caused %+v", out)
		}
		p.serve(siteOf(old))
		f.expect(p, "GET /new.js", "404 own page", 1)
		for n := range old {
			old[n].Definition = "resized"
		}
		if out := p.serve(siteOf(old)); out.Changed {
			t.Errorf("renaming the only definition caused %+v", out)
		}
	})
}

func TestAssetsOfBoundClients(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		f := &fleet{t: t}
		limit := int32(2)
		if len(p.change) == 0 {
			limit = 26 // without Lua, nginx may try every instance
		}
		servers := slices.Concat(f.servers("old", 25), f.servers("new", 1))
		for _, ingress := range []lbconfig.Ingress{{StickyCookie: "session"}, {Balance: lbconfig.BalanceIPHash}} {
			s := siteOf(servers)
			s.Ingress.StickyCookie, s.Ingress.Balance = ingress.StickyCookie, ingress.Balance
			p.serve(s)
			f.expect(p, "GET /old.js", "200 old", limit)
			f.expect(p, "GET /new.js", "200 new", limit)
			f.expect(p, "GET /none.js", "404 own page", limit)
			for n := range 20 {
				headers := []string{"Host: a.test", fmt.Sprint("Cookie: session=", n)}
				if page, asset := p.do("GET /", headers...), p.do("GET /shared.js", headers...); page.body != asset.body {
					t.Errorf("one client reached %s and %s", page.body, asset.body)
				}
			}
		}
	})
}

func TestLeavingInstanceServesOnlyAssets(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		f := &fleet{t: t}
		s := siteOf(f.servers("new", 1))
		s.Leaving = f.servers("old", 1)
		for _, s.Ingress.StickyCookie = range []string{"", "session"} {
			p.serve(s)
			f.expect(p, "GET /old.js", "200 old", 2)
			f.expect(p, "GET /", "200 new-0", 1)
			f.expect(p, "GET /old", "404 own page", 1)
		}
	})
}

func TestAssetsWithAnInstanceDown(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		f := &fleet{t: t}
		old := f.servers("old", 1)
		down := []lbconfig.Server{{Instance: "down", Address: freeAddress(t), Definition: "new"}}
		p.serve(siteOf(old, down))
		f.expect(p, "GET /old.js", "200 old", 1)
		f.expect(p, "GET /new.js", "404 own page", 2)

		leaving := siteOf(old)
		leaving.Leaving = down
		for _, leaving.Ingress.StickyCookie = range []string{"", "session"} {
			p.serve(leaving)
			f.expect(p, "GET /old.js", "200 old", 1)
			f.expect(p, "GET /new.js", "404 own page", 2)
		}

		if len(p.change) > 0 {
			p.serve(siteOf(old, down, f.servers("new", 1)))
			f.expect(p, "GET /old.js", "200 old", 2)
			f.expect(p, "GET /new.js", "200 new", 2)
		}
	})
}

func TestRetriedAssetsAreCached(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		f := &fleet{t: t}
		s := siteOf(f.servers("old", 3), f.servers("new", 1))
		s.Ingress.Static = []lbconfig.Static{{Path: "/static/", MaxAge: time.Hour}}
		p.serve(s)
		for n := range 20 {
			for _, cache := range []string{"MISS", "HIT"} {
				a := p.do(fmt.Sprint("GET /static/new.js?", n), "Host: a.test")
				got := fmt.Sprint(a.StatusCode, " ", a.body, " ", a.Header.Get("X-Cache-Status"), " ", a.Header.Values("Cache-Control"))
				if want := "200 new " + cache + " [max-age=3600]"; got != want {
					t.Fatalf("got %q, want %q", got, want)
				}
			}
		}
		f.expect(p, "GET /static/new.js", "200 new", 2) // with a cookie
	})
}

func TestAssetsOfPartsAndGuardedSites(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		f := &fleet{t: t}
		whole, part := siteOf(f.servers("old", 2), f.servers("new", 1)), siteOf(f.servers("x", 2), f.servers("y", 1))
		whole.Ingress.Timeouts.WebSocket = time.Hour
		part.Service, part.Ingress.Part = "b-1.c", lbconfig.Part{Paths: []string{"/shop"}, StripPrefix: true}
		p.serve(whole, part)
		f.expect(p, "GET /new.js", "200 new", 2)
		f.expect(p, "GET /shop/y.js", "200 y", 2)
		f.expect(p, "GET /shop/new.js", "404 own page", 2)
		f.expect(p, "DELETE /shop/none.js", "404 own page", 1)

		part.Ingress.Allow = []string{"192.0.2.1"}
		whole.Ingress.RateLimit = &lbconfig.RateLimit{PerSecond: 1.0 / 60, Burst: 2}
		p.serve(whole, part)
		var got []int
		for _, path := range []string{"/shop/y.js", "/new.js", "/new.js", "/new.js", "/new.js"} {
			got = append(got, p.do("GET "+path, "Host: a.test").StatusCode)
		}
		if want := []int{403, 200, 200, 200, 429}; !slices.Equal(got, want) {
			t.Errorf("statuses %v, want %v", got, want)
		}
	})
}

func TestCustomLocationsDoNotRetryMissingAssets(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		f := &fleet{t: t}
		s := siteOf(f.servers("old", 2), f.servers("new", 1))
		s.Ingress.Directives = lbconfig.Text{File: "a.conf", Text: "location ~ ^/custom/ { proxy_pass http://service_a; }\n"}
		p.serve(s)
		f.expect(p, "GET /custom/none.js", "404 own page", 1)
	})
}

func TestAssetsOfGateways(t *testing.T) {
	t.Parallel()
	const python = `
def application(env, respond):
    found = env["PATH_INFO"] == "/%s.js"
    respond("200 OK" if found else "404 Not Found", [])
    return [b"found" if found else b"own page"]
`
	// Both pools run one script, which learns its definition from the environment.
	root := t.TempDir()
	testenv.WriteFiles(t, root, map[string]string{"index.php": `<?php
		if ($_SERVER["REQUEST_URI"] == "/" . getenv("DEFINITION") . ".js") { header("Content-Type: text/javascript"); exit("found"); }
		http_response_code(404); echo "own page";`})
	php, uwsgi := site("a"), site("a")
	php.Ingress.Protocol, php.Ingress.FastCGI.Root = lbconfig.ProtocolFastCGI, root
	php.Ingress.Files = []lbconfig.Files{{Path: "/", Dir: root}}
	uwsgi.Ingress.Protocol = lbconfig.ProtocolUWSGI
	for _, d := range []string{"old", "new"} {
		php.Servers = append(php.Servers, lbconfig.Server{Definition: d, Address: testenv.PHP(t, "env[DEFINITION] = "+d)})
		uwsgi.Servers = append(uwsgi.Servers, lbconfig.Server{Definition: d, Address: testenv.UWSGI(t, fmt.Sprintf(python, d))})
	}
	bothWays(t, func(t *testing.T, p *private) {
		f := &fleet{t: t}
		for _, s := range []lbconfig.Site{php, uwsgi} {
			p.serve(s)
			f.expect(p, "GET /old.js", "200 found", 0)
			f.expect(p, "GET /new.js", "200 found", 0)
			f.expect(p, "GET /none.js", "404 own page", 0)
		}
	})
}

func TestRetriedAssetsCountOnce(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		f := &fleet{t: t}
		p.serve(siteOf(f.servers("old", 3), f.servers("new", 1)))
		f.expect(p, "GET /new.js", "200 new", 2)
		f.expect(p, "GET /none.js", "404 own page", 2)
		var text []byte
		wait.Until(p, "40 lines in the access log", func(context.Context) (err error) {
			if text, err = os.ReadFile(p.path("access.log")); err != nil {
				return wait.Stop(err)
			}
			return wait.Expect(strings.Count(string(text), "\n") >= 40, "it has\n%s", text)
		})
		var counts accesslog.Counts
		for line := range strings.Lines(string(text)) {
			for attempt := range accesslog.Parse([]byte(line)) {
				counts.Add(attempt)
			}
		}
		if counts.Requests != 40 || counts.Errors != 0 || counts.Classes != [4]uint64{20, 0, 20, 0} {
			t.Errorf("counted %+v, want 20 found and 20 missing", counts)
		}
		if logged, err := os.ReadFile(p.path("error.log")); err != nil || strings.Contains(string(logged), "upstream") {
			t.Errorf("error log: %s, %v", logged, err)
		}
	})
}

// singlePageServers returns servers that respond to every path but their own script with their page.
func singlePageServers(t *testing.T, definition string) []lbconfig.Server {
	address := backend(t, "", func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/"+definition+".js") {
			w.Header().Set("Content-Type", "text/javascript")
			fmt.Fprint(w, definition)
			return
		}
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		fmt.Fprint(w, "page")
	})
	return []lbconfig.Server{{Instance: definition, Address: address, Definition: definition}}
}

func TestPageInPlaceOfAnAssetIsAMiss(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	s := siteOf(singlePageServers(t, "old"), singlePageServers(t, "new"))
	s.Ingress.Hosts = []string{lbconfig.AnyHost}
	s.Ingress.Static = []lbconfig.Static{{Path: "/static/", MaxAge: 24 * time.Hour}}
	p.serve(s)
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	for n := range 8 {
		for _, dir := range []string{"/", "/static/"} {
			for name, want := range map[string]string{"old.js": "old", "new.js": "new", "gone.js": "page", "orders": "page"} {
				resp, err := client.Get(fmt.Sprint("http://", p.public, dir, name, "?v=", n/2))
				if err != nil {
					t.Fatal(err)
				}
				body, err := io.ReadAll(resp.Body)
				if err := errors.Join(err, resp.Body.Close()); err != nil || string(body) != want {
					t.Errorf("invariant: %s%s is %q, %v", dir, name, body, err)
				}
			}
		}
	}
}

func TestPageInPlaceOfAnAssetIsNotCached(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		for definition, want := range []string{"page", "1"} {
			s := siteOf(singlePageServers(t, fmt.Sprint(definition)))
			s.Ingress.Static = []lbconfig.Static{{Path: "/static/", MaxAge: 24 * time.Hour}}
			p.serve(s)
			// The workers from before a reload accept connections for a moment.
			err := wait.Poll(t.Context(), "the response is "+want, func(context.Context) error {
				a := p.do("GET /static/1.js", "Host: a.test")
				isCached := a.Header.Get("Cache-Control") != ""
				return wait.Expect(a.body == want && isCached == (want != "page"), "got %q with %v", a.body, a.Header)
			}, wait.Within(20*time.Second))
			if err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestPageIsServedIfNoAssetIsWithinReach(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	s := siteOf(singlePageServers(t, "old"), []lbconfig.Server{{Instance: "new", Address: freeAddress(t), Definition: "new"}})
	s.Ingress.Hosts = []string{lbconfig.AnyHost}
	p.serve(s)
	for n := range 8 {
		if a := p.do(fmt.Sprint("GET /wiki/Node.js?", n), "Host: a.test", "Accept: text/html"); a.body != "page" || a.StatusCode != http.StatusOK {
			t.Errorf("a navigation got %s", a.Status)
		}
		resp, err := http.Get(fmt.Sprint("http://", p.public, "/new.js?", n))
		if err != nil {
			t.Fatal(err)
		}
		if err := resp.Body.Close(); err != nil || resp.StatusCode != http.StatusOK {
			t.Errorf("a script got %s, %v", resp.Status, err)
		}
	}
}
