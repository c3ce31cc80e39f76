package lbconfig_test

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/lbconfig"
)

var update = flag.Bool("update", false, "write golden files and nginx.conf anew")

// rich returns a config that uses every feature at least once.
func rich() lbconfig.Config {
	ingress := func(host string, change func(*lbconfig.Ingress)) lbconfig.Ingress {
		i := lbconfig.Ingress{Hosts: []string{host}, Port: 4000}
		if change != nil {
			change(&i)
		}
		return i
	}
	one := []lbconfig.Server{{Instance: "one-1", Address: "10.0.0.1:4000"}}
	return lbconfig.Config{
		Generation: 42,
		Listen:     []string{"80", "[::]:80"},
		Status:     "127.0.0.1:9371",
		ListenTLS:  []string{"443", "[::]:443"},
		Challenge:  "127.0.0.1:9372",
		Frontend:   lbconfig.Frontend{TrustedProxies: []string{"10.0.0.0/8", "2001:db8::/32"}},
		Fallback:   lbconfig.Certificate{Chain: "/etc/nginx/supervisord.d/tls/none.crt", Key: "/etc/nginx/supervisord.d/tls/none.key"},
		Sites: []lbconfig.Site{
			{Service: "secure", Ingress: ingress("www.example.com", func(i *lbconfig.Ingress) {
				i.Hosts = append(i.Hosts, "*.shop.example.com", "Example.com")
				i.TLS = lbconfig.TLSAuto
				i.HSTS = &lbconfig.HSTS{MaxAge: 365 * 24 * time.Hour, IncludeSubdomains: true, Preload: true}
				i.RateLimit = &lbconfig.RateLimit{PerSecond: 10, Burst: 5}
			}), Servers: one, Certificates: []lbconfig.Certificate{
				{Hosts: []string{"www.example.com"}, Chain: "/etc/nginx/supervisord.d/tls/w.crt", Key: "/etc/nginx/supervisord.d/tls/w.key", Staple: true},
				{Hosts: []string{"*.shop.example.com"}, Chain: "/etc/nginx/supervisord.d/tls/s.crt", Key: "/etc/nginx/supervisord.d/tls/s.key"},
				{Hosts: []string{"example.com"}, Chain: "/etc/nginx/supervisord.d/tls/w.crt", Key: "/etc/nginx/supervisord.d/tls/w.key", Staple: true},
			}},
			{Service: "unready", Ingress: ingress("new.example.com", func(i *lbconfig.Ingress) {
				i.TLS = lbconfig.TLSManual
				i.HSTS = &lbconfig.HSTS{MaxAge: time.Hour}
			}), Certificates: []lbconfig.Certificate{
				{Hosts: []string{"new.example.com"}, Chain: "/etc/nginx/supervisord.d/tls/self-new.example.com.crt", Key: "/etc/nginx/supervisord.d/tls/self-new.example.com.key"},
			}},
			{Service: "guarded", Ingress: ingress("intern.example.com", func(i *lbconfig.Ingress) {
				i.Hosts = append(i.Hosts, "www.intern.example.com")
				i.Access = lbconfig.Access{
					Canonical: "Intern.example.com", Allow: []string{"192.0.2.7", "10.1.2.3/8", "2001:db8::/32"}, BasicAuth: "/etc/supervisord/users",
					RequestHeaders:  map[string]string{"X-Tenant": "acme", "Cookie": ""},
					ResponseHeaders: map[string]string{"X-Robots-Tag": `noindex; "all"`, "X-Powered-By": "", "x-frame-options": "DENY"},
				}
			}), Servers: one},
			{Service: "mall", Ingress: ingress("mall.example.com", func(i *lbconfig.Ingress) {
				i.RateLimit = &lbconfig.RateLimit{PerSecond: 10}
				i.CORS = &lbconfig.CORS{Origins: []string{"https://www.example.com"}}
				i.BasicAuth = "/etc/supervisord/users"
			}), Servers: one},
			{Service: "shop-api", Ingress: ingress("mall.example.com", func(i *lbconfig.Ingress) {
				i.Part = lbconfig.Part{Paths: []string{"/api/v1.0/"}, StripPrefix: true}
				i.Timeouts.Read = time.Hour
			}), Servers: one},
			{Service: "shop-live", Ingress: ingress("mall.example.com", func(i *lbconfig.Ingress) {
				i.Part = lbconfig.Part{Paths: []string{"/live", "/live/2/"}, StripPrefix: true}
				i.Timeouts.WebSocket = 2 * time.Hour
			}), Servers: one},
			{Service: "own", Ingress: ingress("own.example.com", func(i *lbconfig.Ingress) {
				i.Own = lbconfig.Own{
					Directives: lbconfig.Text{File: "shop.conf", Text: "location = /robots.txt { return 200 \"\"; }\n"},
					ErrorPages: map[int]lbconfig.Text{502: {File: "502.html", Text: "broken"}, 503: {File: "503.html", Text: "busy"}},
					Files: []lbconfig.Files{
						{Path: "/media/", Dir: "/srv/media"}, {Path: "/static/", Dir: "/srv/a b/static", MaxAge: time.Hour, Fallback: "none.txt"},
					},
				}
				i.Timeouts.WebSocket = time.Hour
			}), Servers: one},
			{Service: "closed", Closed: true, Ingress: ingress("closed.example.com", func(i *lbconfig.Ingress) {
				i.Maintenance.Page = lbconfig.Text{File: "closed.html", Text: "back at 4"}
				i.Directives = lbconfig.Text{File: "shop.conf", Text: "gzip off;\n"}
			}), Servers: one},
			{Service: "pages", Ingress: lbconfig.Ingress{
				Hosts: []string{"pages.example.com"}, Own: lbconfig.Own{Files: []lbconfig.Files{{Path: "/", Dir: "/srv/pages", Fallback: "index.html"}}},
			}},
			{Service: "calls", Ingress: ingress("calls.example.com", func(i *lbconfig.Ingress) {
				i.TLS, i.Protocol = lbconfig.TLSAuto, lbconfig.ProtocolGRPC
			}), Servers: one, Certificates: []lbconfig.Certificate{
				{Hosts: []string{"calls.example.com"}, Chain: "/etc/nginx/supervisord.d/tls/c.crt", Key: "/etc/nginx/supervisord.d/tls/c.key"},
			}},
			{Service: "php", Ingress: ingress("php.example.com", func(i *lbconfig.Ingress) {
				i.Protocol, i.FastCGI.Scripts = lbconfig.ProtocolFastCGI, []string{"/*.php", "/wp-admin/", "/tools/cron.php"}
				i.Files = []lbconfig.Files{{Path: "/", Dir: "/srv/blog"}}
			}), Servers: one},
			{Service: "python", Ingress: ingress("python.example.com", func(i *lbconfig.Ingress) {
				i.Protocol, i.BufferResponses = lbconfig.ProtocolUWSGI, true
			}), Servers: one},
			{Service: "inner", Ingress: lbconfig.Ingress{Port: 4000, Internal: &lbconfig.Internal{Read: 5 * time.Minute}}, Servers: one},
			{Service: "rpc", Ingress: lbconfig.Ingress{Port: 4000, Internal: &lbconfig.Internal{}, Protocol: lbconfig.ProtocolGRPC}, Servers: one},
			{Service: "shop-down", Ingress: ingress("mall.example.com", func(i *lbconfig.Ingress) { i.Paths = []string{"/down"} })},
			{Service: "plain", Ingress: ingress("plain.example.com", nil), Servers: one},
			{Service: "backend", Ingress: ingress("api.example.com", func(i *lbconfig.Ingress) {
				i.Hosts = append(i.Hosts, "*.api.example.com", "API2.example.com")
				i.RateLimit = &lbconfig.RateLimit{PerSecond: 50, Burst: 100}
				i.MaxBody = 16 << 20
				i.Timeouts = lbconfig.Timeouts{Connect: 500 * time.Millisecond, Read: 2 * time.Minute, Send: 1500 * time.Microsecond}
				i.CORS = &lbconfig.CORS{
					Origins:     []string{"https://www.example.com", "http://localhost:3000"},
					Methods:     []string{"GET", "PUT"},
					Headers:     []string{"Authorization", "X-Tenant"},
					Credentials: true,
					MaxAge:      time.Hour,
				}
				i.Static = []lbconfig.Static{{Path: "/assets/", MaxAge: 24 * time.Hour}, {Path: "/favicon.ico", MaxAge: time.Minute}}
			}), Servers: []lbconfig.Server{
				{Instance: "backend-2", Address: "10.0.0.2:4001", Weight: 3},
				{Instance: "backend-1", Address: "10.0.0.1:4000", Weight: 1},
				{Address: "[2001:db8::1]:4002"},
			}},
			{Service: "empty", Ingress: ingress("empty.example.com", func(i *lbconfig.Ingress) {
				i.StickyCookie = "sid"
				i.CORS = &lbconfig.CORS{Origins: []string{"*"}}
				i.Static = []lbconfig.Static{{Path: "/s", MaxAge: time.Second}}
			})},
			{Service: "sticky-1.b_c", Ingress: ingress("sticky.example.com", func(i *lbconfig.Ingress) {
				i.StickyCookie = "session_id"
				i.RateLimit = &lbconfig.RateLimit{PerSecond: 0.5}
			}), Servers: one},
			{Service: "catchall", Ingress: ingress("_", func(i *lbconfig.Ingress) {
				i.Balance = lbconfig.BalanceRandom
				i.Static = []lbconfig.Static{{Path: "/", MaxAge: time.Minute}}
			}), Servers: one},
			{Service: "hashed", Ingress: ingress("hashed.example.com", func(i *lbconfig.Ingress) { i.Balance = lbconfig.BalanceIPHash }), Servers: one},
			{Service: "rr", Ingress: ingress("rr.example.com", func(i *lbconfig.Ingress) { i.Balance, i.Retry = lbconfig.BalanceRoundRobin, lbconfig.RetryIdempotent }), Servers: one},
		},
	}
}

func TestRenderGolden(t *testing.T) { rendered(t, "rich", rich()) }

// With the Lua module, the servers are in a separate list.
func TestRenderGoldenLua(t *testing.T) {
	c := rich()
	c.Instances = "/etc/nginx/supervisord.d/instances"
	c.Sites = slices.DeleteFunc(c.Sites, func(s lbconfig.Site) bool {
		return !slices.Contains([]string{"backend", "rr", "sticky-1.b_c", "own", "calls"}, s.Service)
	})
	rendered(t, "lua", c)
	golden(t, filepath.Join("testdata", "instances"), lbconfig.Instances(c))
	c.Sites[0].Servers = nil
	rendered(t, "lua", c)
}

// A site has instances of two definitions, and one of a third is leaving.
func TestRenderGoldenRollout(t *testing.T) {
	c := rich()
	c.Sites = slices.DeleteFunc(c.Sites, func(s lbconfig.Site) bool { return s.Service != "backend" })
	c.Sites[0].Servers[0].Definition = "new"
	c.Sites[0].Leaving = []lbconfig.Server{{Instance: "backend-3", Address: "10.0.0.3:4000", Definition: "older"}}
	files, err := lbconfig.Render(c)
	if err != nil {
		t.Fatal(err)
	}
	golden(t, filepath.Join("testdata", "rollout.conf"), files[1].Data)
	golden(t, filepath.Join("testdata", "rollout.instances"), lbconfig.Instances(c))
}

func rendered(t *testing.T, dir string, c lbconfig.Config) {
	t.Helper()
	files, err := lbconfig.Render(c)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, f := range files {
		names = append(names, f.Name)
		golden(t, filepath.Join("testdata", dir, f.Name), f.Data)
	}
	if !slices.IsSorted(names) {
		t.Errorf("files are not sorted by name: %v", names)
	}
	onDisk, err := filepath.Glob(filepath.Join("testdata", dir, "*"))
	if err != nil {
		t.Fatal(err)
	}
	if len(onDisk) != len(files) {
		t.Errorf("testdata/%s has %d files, rendered are %d", dir, len(onDisk), len(files))
	}
}

func TestMainFileIsBaseWithDefaults(t *testing.T) {
	golden(t, filepath.Join("..", "nginx.conf"), lbconfig.Base(lbconfig.DefaultBase()))
}

func TestBaseOfAPrivateNginx(t *testing.T) {
	golden(t, filepath.Join("testdata", "base-private.conf"), lbconfig.Base(lbconfig.BaseOptions{
		PIDFile:   "/tmp/a b/nginx.pid",
		ErrorLog:  "/tmp/a b/error.log",
		MimeTypes: "/etc/nginx/mime.types",
		Root:      "/tmp/a b/supervisord.d/",
		CacheDir:  "/tmp/a b/cache",
		TempDir:   "/tmp/a b/temp",
	}))
}

// golden compares got with a file, or writes the file if -update is set.
func golden(t *testing.T, file string, got []byte) {
	t.Helper()
	if *update {
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(string(want), string(got)); diff != "" {
		t.Errorf("%s differs (-want +got); run with -update after looking at it:\n%s", file, diff)
	}
}
