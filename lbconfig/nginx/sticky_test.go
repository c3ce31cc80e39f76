package nginx_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

// visitor is a client with a cookie jar.
type visitor map[string]string

// get requests a path of a.test, and stores the cookies of the response.
func (v visitor) get(p *private, path string) answer {
	p.Helper()
	var cookies []string
	for name, value := range v {
		cookies = append(cookies, name+"="+value)
	}
	headers := []string{"Host: a.test"}
	if len(cookies) > 0 {
		headers = append(headers, "Cookie: "+strings.Join(cookies, "; "))
	}
	a := p.do("GET "+path, headers...)
	for _, c := range a.Cookies() {
		v[c.Name] = c.Value
	}
	return a
}

// stickySite returns a site of n instances that respond with their names, and set the cookie sid at /login.
func stickySite(t *testing.T, service string, n int) lbconfig.Site {
	var backends []string
	for i := range n {
		backends = append(backends, backend(t, "", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/login" {
				http.SetCookie(w, &http.Cookie{Name: "sid", Value: r.Header.Get("X-Request-ID")})
			}
			fmt.Fprintf(w, "%s-%d", service, i+1)
		}))
	}
	s := site(service, backends...)
	s.Ingress.StickyCookie = "sid"
	return s
}

func withServers(s lbconfig.Site, servers ...lbconfig.Server) lbconfig.Site {
	s.Servers = servers
	return s
}

// arrive returns n clients that have sent one request, and the instance of each.
func arrive(p *private, n int, path string) (visitors []visitor, instances []string) {
	for range n {
		v := visitor{}
		visitors, instances = append(visitors, v), append(instances, v.get(p, path).body)
	}
	return visitors, instances
}

func distinct(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

func TestStickyClientsStayOnEveryHostThroughScaling(t *testing.T) {
	t.Parallel()
	reloading, lua := startNginx(t), startNginx(t)
	lua.change = append(lua.change, withLua)
	s := stickySite(t, "a", 5)
	all := s.Servers
	canary := all[4]
	canary.Canary, canary.Weight = true, 7
	var visitors []visitor
	var homes []string
	for _, servers := range [][]lbconfig.Server{all[:2], all[:4], {all[0], all[1], all[2], all[3], canary}, all[1:], all[2:4]} {
		hosts := []*private{reloading, lua}
		for _, p := range hosts {
			p.serve(withServers(s, servers...))
		}
		for n, v := range visitors {
			if !slices.ContainsFunc(servers, func(s lbconfig.Server) bool { return s.Instance == homes[n] }) {
				homes[n] = v.get(hosts[n%2], "/").body
			}
			for _, p := range hosts {
				if a := v.get(p, "/"); a.body != homes[n] || len(a.Cookies()) > 0 {
					t.Fatalf("with %d instances, the client of %s reached %s and got %v", len(servers), homes[n], a.body, a.Cookies())
				}
			}
		}
		for _, p := range hosts {
			for _, path := range []string{"/", "/login"} {
				more, at := arrive(p, 25, path)
				visitors, homes = append(visitors, more...), append(homes, at...)
				if len(distinct(at)) < 2 && len(servers) < len(all) {
					t.Errorf("all new clients reached %s", at[0])
				}
			}
		}
	}
}

func TestStickyClientOfALostInstanceGetsOneSuccessor(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		s := stickySite(t, "a", 4)
		p.serve(withServers(s, s.Servers[0]))
		visitors, _ := arrive(p, 30, "/")
		p.serve(withServers(s, s.Servers[1:]...))
		var successors []string
		for _, v := range visitors {
			var concurrent []string
			for range 3 {
				for name, value := range v {
					concurrent = append(concurrent, visitor{name: value}.get(p, "/").body)
				}
			}
			if len(distinct(concurrent)) != 1 {
				t.Errorf("requests with one cookie reached %v", concurrent)
			}
			successors = append(successors, concurrent[0])
		}
		if len(distinct(successors)) < 2 {
			t.Errorf("%s got all clients of the lost instance", successors[0])
		}
	})
}

// The client has a session with the other instance by the time that its first one is back.
func TestStickyClientStaysWhereItsRequestWasRetried(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		s := stickySite(t, "a", 3)
		p.serve(withServers(s, s.Servers[0]))
		v := visitor{}
		v.get(p, "/")
		crashed := s.Servers[0]
		crashed.Address = freeAddress(t)
		p.serve(withServers(s, crashed, s.Servers[1], s.Servers[2]))
		retried := v.get(p, "/")
		p.serve(s)
		if later := v.get(p, "/"); retried.StatusCode != http.StatusOK || later.body != retried.body || later.body == "a-1" {
			t.Errorf("the retry got %d from %q, and the next request reached %q", retried.StatusCode, retried.body, later.body)
		}
	})
}

func TestStickyClientStaysAfterAnAssetFromAnotherInstance(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		f := &fleet{t: t}
		s := siteOf(f.servers("old", 3), f.servers("new", 3))
		s.Leaving, s.Ingress.StickyCookie = f.servers("oldest", 6), "sid"
		p.serve(s)
		visitors, homes := arrive(p, 20, "/")
		for n, v := range visitors {
			var got []string
			for _, path := range []string{"/old.js", "/new.js", "/oldest.js", "/shared.js", "/"} {
				got = append(got, v.get(p, path).body)
			}
			if want := []string{"old", "new", "oldest", homes[n], homes[n]}; !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
	})
}

func TestStickyClientWithoutACookieJarFollowsTheApplicationsCookie(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		p.serve(stickySite(t, "a", 3))
		var with, without []string
		for range 40 {
			with = append(with, p.do("GET /", "Host: a.test", "Cookie: x=1; sid=client-7").body)
			without = append(without, p.do("GET /", "Host: a.test").body)
		}
		if len(distinct(with)) != 1 || len(distinct(without)) != 3 {
			t.Errorf("with the cookie %v, and without it %v", distinct(with), distinct(without))
		}
	})
}

func TestStickyCookieDependsOnlyOnTheInstancesName(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		var tokens []string
		for _, proto := range []string{"http", "https"} {
			cfg := p.config(stickySite(t, "a", 1))
			cfg.Frontend.TrustedProxies = []string{"127.0.0.1"}
			if _, err := p.applier().Apply(t.Context(), cfg); err != nil {
				t.Fatal(err)
			}
			cookies := p.do("GET /", "Host: a.test", "X-Forwarded-Proto: "+proto).Cookies()
			if len(cookies) != 1 {
				t.Fatalf("cookies %v", cookies)
			}
			c, secure := cookies[0], proto == "https"
			if !c.HttpOnly || c.Path != "/" || c.MaxAge != 0 || c.Secure != secure || (c.SameSite == http.SameSiteNoneMode) != secure {
				t.Errorf("over %s: %s", proto, c.Raw)
			}
			tokens = append(tokens, c.Value[:len(c.Value)-2])
			for _, damaged := range []string{"", "x", "|||", c.Value[:9], c.Value + "00", strings.Repeat("f", 3000)} {
				if a := (visitor{c.Name: damaged}).get(p, "/"); a.body != "a-1" {
					t.Errorf("with the cookie %.30q: %d %s", damaged, a.StatusCode, a.body)
				}
			}
		}
		if tokens[0] != tokens[1] {
			t.Errorf("the address changes the cookie: %v", tokens)
		}
	})
}

func TestStickyServicesShareAHostnameAndItsCache(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		whole, part := stickySite(t, "a", 3), stickySite(t, "b", 3)
		whole.Ingress.Static = []lbconfig.Static{{Path: "/static/", MaxAge: time.Hour}}
		part.Ingress.Hosts, part.Ingress.Paths = whole.Ingress.Hosts, []string{"/chat"}
		p.serve(whole, part)
		if a := p.do("GET /static/x", "Host: a.test"); len(a.Cookies()) > 0 {
			t.Errorf("a CDN would store %v", a.Cookies())
		}
		visitors, homes := arrive(p, 20, "/")
		for n, v := range visitors {
			chat := v.get(p, "/chat").body
			if page, again := v.get(p, "/").body, v.get(p, "/chat/x").body; page != homes[n] || again != chat || chat[0] != 'b' {
				t.Errorf("reached %s, %s, %s and %s", homes[n], chat, page, again)
			}
			if got := v.get(p, "/static/x").Header.Get("X-Cache-Status"); got != "HIT" {
				t.Errorf("with only nginx's cookies, the cache status is %q", got)
			}
			v.get(p, "/login")
			if got := v.get(p, "/static/x").Header.Get("X-Cache-Status"); got != "BYPASS" {
				t.Errorf("with the application's cookie, the cache status is %q", got)
			}
		}
	})
}

func TestJoiningInstanceGetsOnlyItsOwnClients(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	s := stickySite(t, "a", 2)
	s.Servers[1].Joining = true
	p.serve(withServers(s, s.Servers[1]))
	early := visitor{}
	first := early.get(p, "/").body
	p.serve(s)
	_, others := arrive(p, 20, "/")
	if again := early.get(p, "/").body; first != "a-2" || again != "a-2" || !slices.Equal(distinct(others), []string{"a-1"}) {
		t.Errorf("its client reached %s and %s, and new clients %v", first, again, distinct(others))
	}
}

func TestStickyClientStaysAfterARetryOfAReceivedRequest(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		s := stickySite(t, "a", 2)
		s.Ingress.Retry = lbconfig.RetryIdempotent
		s.Servers[0].Address = backend(t, "", func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/abort" {
				panic(http.ErrAbortHandler)
			}
			_, _ = io.WriteString(w, "a-1")
		})
		p.serve(withServers(s, s.Servers[0]))
		v := visitor{}
		v.get(p, "/")
		p.serve(s)
		if retried, later := v.get(p, "/abort").body, v.get(p, "/").body; retried != "a-2" || later != "a-1" {
			t.Errorf("the retry reached %q, and the next request %q", retried, later)
		}
	})
}

// With buckets of 64 bytes, the name of a variable may have 46 characters.
func TestStickySiteWithALongNameFitsSmallHashBuckets(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		p.stop()
		p.writeConf(p.stock("variables_hash_bucket_size 64;\nvariables_hash_max_size 4096;\n"))
		p.start()
		s := stickySite(t, strings.Repeat("a", 39), 2)
		s.Ingress.Hosts = []string{"a.test"}
		p.serve(s)
		if a := (visitor{}).get(p, "/"); len(a.Cookies()) != 1 {
			t.Errorf("got %d with the cookies %v", a.StatusCode, a.Cookies())
		}
	})
}

func TestStickyCookieOfAYearBecomesASessionCookie(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		p.serve(stickySite(t, "a", 3))
		visitors, homes := arrive(p, 20, "/")
		for n, v := range visitors {
			for name, value := range v {
				v[name] = value[:len(value)-2] + "f0" // as version 0.18 set it
			}
			a := v.get(p, "/")
			if c := a.Cookies(); a.body != homes[n] || len(v) != 1 || len(c) != 1 || c[0].MaxAge != 0 || c[0].RawExpires != "" {
				t.Fatalf("the client of %s reached %s and got %v", homes[n], a.body, c)
			}
			if a := v.get(p, "/"); a.body != homes[n] || len(a.Cookies()) > 0 {
				t.Fatalf("the client of %s then reached %s and got %v", homes[n], a.body, a.Cookies())
			}
		}
	})
}

func TestStickyCookieIsNotSetOnResponsesThatACDNMayStore(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		s := site("a", backend(t, "", respondAsAsked))
		s.Ingress.StickyCookie = "sid"
		p.serve(s)
		for _, tc := range []struct {
			request, headers string
			binds            bool
		}{
			{"GET /bundle", "Cache-Control: public", false},
			{"GET /bundle", "Cache-Control: max-age=60", false},
			{"GET /bundle", "Cache-Control: max-age=0|Cache-Control: s-maxage=60", false},
			{"GET /bundle", "CDN-Cache-Control: max-age=60", false},
			{"GET /bundle", "Expires: Thu, 31 Dec 2037 23:55:55 GMT", false},
			{"GET /bundle", "Last-Modified: Thu, 01 Jan 2026 00:00:00 GMT", false},
			{"GET /bundle", "Cache-Control: no-store|CDN-Cache-Control: max-age=60", false},
			{"GET /bundle", "Cache-Control: private|Surrogate-Control: max-age=60", false},
			{"GET /", "Cache-Control: max-age=60|CDN-Cache-Control: no-store", true},
			{"GET /app.js", "", false},
			{"GET /app.js", "Cache-Control: no-cache", false},
			{"GET /captcha.png", "Cache-Control: no-store", true},
			{"GET /", "", true},
			{"GET /", "Cache-Control: no-cache", true},
			{"GET /", "Cache-Control: private, max-age=60", true},
			{"GET /", "Expires: Thu, 01 Jan 1970 00:00:00 GMT", true},
			{"GET /", "Cache-Control: public|Set-Cookie: sid=1", true},
			{"POST /", "Cache-Control: public", true},
		} {
			cookies := p.do(tc.request, "Host: a.test", "Respond-With: "+tc.headers).Cookies()
			if slices.ContainsFunc(cookies, func(c *http.Cookie) bool { return c.Name != "sid" }) != tc.binds {
				t.Errorf("%s with %q sets %v", tc.request, tc.headers, cookies)
			}
		}
	})
}
