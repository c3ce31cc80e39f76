package nginx_test

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

func text(file, content string) lbconfig.Text { return lbconfig.Text{File: file, Text: content} }

func (p *private) expect(t *testing.T, want map[string]string) {
	t.Helper()
	for line, want := range want {
		host, path, _ := strings.Cut(line, " ")
		if a := p.do("GET "+path, "Host: "+host); fmt.Sprint(a.StatusCode, " ", a.body) != want {
			t.Errorf("%s: %d %q, want %s", line, a.StatusCode, a.body, want)
		}
	}
}

func TestCustomDirectives(t *testing.T) { bothWays(t, testCustomDirectives) }

func testCustomDirectives(t *testing.T, p *private) {
	shop := site("shop", backend(t, "", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.URL.Path) }))
	with := func(content string) lbconfig.Site {
		s := shop
		s.Ingress.Directives = text("./shop.conf", content)
		return s
	}
	good := with("location = /robots.txt {\n\treturn 200 none;\n}\nlocation /old/ {\n\trewrite ^/old(/.*)$ $1 break;\n\tproxy_pass http://service_shop;\n}\n")
	p.serve(good, site("other", backend(t, "other")))
	serves := map[string]string{"shop.test /robots.txt": "200 none", "shop.test /old/a": "200 /a", "shop.test /b": "200 /b", "other.test /": "200 other"}
	p.expect(t, serves)

	for content, want := range map[string]string{
		"gzip off;\nfoo bar;\n":        `unknown directive "foo" in ./shop.conf:2`,
		"}\nserver {\nlisten 1;\n":     `unexpected "}" in ./shop.conf:1`,
		"location /x {\n":              `unexpected end of file, expecting "}" in ./shop.conf:2`,
		"location / { return 200; }\n": `duplicate location "/"`,
		"http { }":                     `"http" directive is not allowed here in ./shop.conf:1`,
	} {
		// A change to another site is still applied.
		out, err := p.applier().Apply(t.Context(), p.config(with(content), site("other", backend(t, content))))
		if err != nil || !strings.Contains(out.Rejected["shop"], want) || strings.Contains(out.Rejected["shop"], p.dir+"/supervisord.d/texts") {
			t.Errorf("%q is rejected with %q, want %q: %v", content, out.Rejected["shop"], want, err)
		}
		serves["other.test /"] = "200 " + content
		p.expect(t, serves)
	}
	// The served files survive an nginx restart, and unused files are removed.
	p.stop()
	p.start()
	p.expect(t, serves)
	for n := range 3 {
		shop.Ingress.MaxBody = int64(n + 1)
		p.serve(shop)
	}
	if left, err := filepath.Glob(p.path("supervisord.d/texts/*")); len(left) > 0 || err != nil {
		t.Errorf("left over are %v, %v", left, err)
	}
}

func TestErrorPages(t *testing.T) { bothWays(t, testErrorPages) }

func testErrorPages(t *testing.T, p *private) {
	pages := func(s lbconfig.Site) lbconfig.Site {
		s.Ingress.ErrorPages = map[int]lbconfig.Text{502: text("502.html", "broken"), 503: text("503.html", "busy"), 504: text("504.html", "late")}
		s.Ingress.Maintenance.Page = text("closed.html", "back at 4")
		return s
	}
	own := backend(t, "", func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprint(w, "the application's")
	})
	hangs := backend(t, "", func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	late := pages(site("late", hangs))
	late.Ingress.Timeouts.Read = 100 * time.Millisecond
	closed := pages(site("closed", backend(t, "open")))
	closed.Closed = true
	bare := site("bare", backend(t, "open"))
	bare.Closed = true
	part := pages(site("part", freeAddress(t)))
	part.Ingress.Hosts, part.Ingress.Paths = []string{"own.test"}, []string{"/part"}
	shut := pages(site("shut", freeAddress(t)))
	shut.Ingress.Hosts, shut.Ingress.Paths, shut.Closed = []string{"own.test"}, []string{"/shut"}, true
	p.serve(pages(site("down", freeAddress(t))), pages(site("downs", freeAddress(t), freeAddress(t), freeAddress(t), freeAddress(t))),
		pages(site("none")), pages(site("own", own)), late, closed, bare, part, shut)
	p.expect(t, map[string]string{
		"down.test /":                      "502 broken",
		"downs.test /":                     "502 broken",
		"none.test /":                      "503 busy",
		"own.test /":                       "503 the application's",
		"own.test /part/a":                 "502 broken",
		"own.test /shut/a":                 "503 back at 4",
		"late.test /":                      "504 late",
		"closed.test /a":                   "503 back at 4",
		"bare.test /":                      "503 " + `{"error":"maintenance","message":"closed for maintenance"}` + "\n",
		"closed.test /.supervisord/503":    "503 back at 4",
		"own.test /.supervisord/502_own/x": "503 the application's",
	})
	a := p.do("POST /a", "Host: closed.test")
	if a.StatusCode != 503 || a.body != "back at 4" || !strings.HasPrefix(a.Header.Get("Content-Type"), "text/html") || a.Header.Get("Retry-After") == "" {
		t.Errorf("a POST to a closed site: %d %q %v", a.StatusCode, a.body, a.Header)
	}
}

func TestFiles(t *testing.T) { bothWays(t, testFiles) }

func testFiles(t *testing.T, p *private) {
	for name, content := range map[string]string{
		"www/index.html": "<p>start", "www/app.js": "js", "www/docs/index.html": "docs", "www/.env": "secret", "www/.git/config": "secret",
		"www/.well-known/security.txt": "contact", "outside": "secret", "static-old/x": "secret",
	} {
		if err := os.MkdirAll(filepath.Dir(p.path(name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(p.path(name), []byte(content), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink(p.path("outside"), p.path("www/link")); err != nil {
		t.Fatal(err)
	}
	pages := lbconfig.Site{Service: "pages", Ingress: lbconfig.Ingress{Hosts: []string{"pages.test"}}}
	pages.Ingress.Files = []lbconfig.Files{{Path: "/", Dir: p.path("www"), MaxAge: time.Hour, Fallback: "index.html"}}
	app := site("app", backend(t, "", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, "app ", r.URL.Path) }))
	app.Ingress.Files = []lbconfig.Files{{Path: "/static/", Dir: p.path("www")}}
	p.serve(pages, app)
	p.expect(t, map[string]string{
		"pages.test /":                              "200 <p>start",
		"pages.test /app.js":                        "200 js",
		"pages.test /docs/":                         "200 docs",
		"pages.test /users/7":                       "200 <p>start",
		"pages.test /link":                          "200 <p>start",
		"pages.test /.well-known/security.txt":      "200 contact",
		"app.test /":                                "200 app /",
		"app.test /static":                          "200 app /static",
		"app.test /static/app.js":                   "200 js",
		"app.test /static/docs/":                    "200 docs",
		"app.test /static-old/x":                    "200 app /static-old/x",
		"app.test /static/.well-known/security.txt": "200 contact",
	})
	if a := p.do("GET /.env", "Host: pages.test"); a.StatusCode != 404 {
		t.Errorf("/.env: %d %q", a.StatusCode, a.body)
	}
	for _, path := range []string{"/static/.env", "/static/%2eenv", "/static/.git/config", "/static/none", "/static/link", "/static/../outside", "/static/%2e%2e/outside", "/static/..%2foutside", "/static../outside"} {
		if a := p.do("GET "+path, "Host: app.test"); (a.StatusCode == 200 && !strings.HasPrefix(a.body, "app ")) || strings.Contains(a.body, "secret") {
			t.Errorf("%s: %d %q", path, a.StatusCode, a.body)
		}
	}
	for line, want := range map[string]string{
		"pages.test /": "no-cache", "pages.test /app.js": "max-age=3600", "pages.test /users": "no-cache", "app.test /static/app.js": "no-cache",
	} {
		host, path, _ := strings.Cut(line, " ")
		if a := p.do("GET "+path, "Host: "+host); a.Header.Get("Cache-Control") != want || a.Header.Get("Etag") == "" || a.Header.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: %v, want Cache-Control: %s", line, a.Header, want)
		}
	}
	if a := p.do("GET /static/docs", "Host: app.test"); a.StatusCode != 301 || a.Header.Get("Location") != "/static/docs/" {
		t.Errorf("a directory without its slash: %d to %q", a.StatusCode, a.Header.Get("Location"))
	}
}

// A WebSocket may be idle for longer than the response timeout, even after a
// retry on the second instance.
func TestTimeoutOfWebSockets(t *testing.T) { bothWays(t, testTimeoutOfWebSockets) }

func testTimeoutOfWebSockets(t *testing.T, p *private) {
	var sockets []func() error
	socket := backend(t, "", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/ws" {
			t.Errorf("asked for %s", r.URL.Path)
		}
		echo(t, w)
	})
	long := func(s lbconfig.Site) lbconfig.Site {
		s.Ingress.Timeouts = lbconfig.Timeouts{Read: time.Second, Send: time.Second, WebSocket: time.Minute}
		return s
	}
	chat := long(site("chat", socket))
	part := long(site("part", socket))
	part.Ingress.Hosts, part.Ingress.Part = []string{"whole.test"}, lbconfig.Part{Paths: []string{"/ws"}}
	p.serve(chat, long(site("second", freeAddress(t), socket)), site("whole", backend(t, "whole")), part)
	for _, host := range []string{"chat.test", "second.test", "second.test", "whole.test"} {
		sockets = append(sockets, p.webSocket(host))
	}
	time.Sleep(2500 * time.Millisecond)
	for n, ask := range sockets {
		if err := ask(); err != nil {
			t.Errorf("WebSocket %d was cut: %v", n, err)
		}
	}
}

func TestGRPC(t *testing.T) { bothWays(t, testGRPC) }

func testGRPC(t *testing.T, p *private) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Trailer", "Grpc-Status")
		// Each message is echoed before the next is sent.
		buffer := make([]byte, 4)
		for {
			if _, err := io.ReadFull(r.Body, buffer); err != nil {
				break
			}
			_, _ = w.Write(buffer)
			_ = http.NewResponseController(w).Flush()
		}
		w.Header().Set("Grpc-Status", "0")
	}))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)

	secure := freeAddress(t)
	fallback, _ := p.certificate("fallback")
	cert, pool := p.certificate("calls", "calls.test")
	calls := secureSite("calls", cert, freeAddress(t), server.Listener.Addr().String())
	calls.Ingress.Protocol = lbconfig.ProtocolGRPC
	c := p.config(calls)
	c.ListenTLS, c.Fallback = []string{secure}, fallback
	if out, err := p.applier().Apply(t.Context(), c); err != nil || len(out.Rejected) > 0 {
		t.Fatal(out.Rejected, err)
	}
	transport := &http.Transport{TLSClientConfig: &tls.Config{ServerName: "calls.test", RootCAs: pool}, ForceAttemptHTTP2: true}
	defer transport.CloseIdleConnections()
	for range 4 { // half try the dead instance first
		r, w := io.Pipe()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+secure+"/chat.Chat/Talk", r)
		if err != nil {
			t.Fatal(err)
		}
		req.Host = "calls.test"
		req.Header.Set("Content-Type", "application/grpc")
		go func() { _, _ = io.WriteString(w, "ping") }()
		resp, err := transport.RoundTrip(req)
		if err != nil {
			t.Fatal(err)
		}
		buffer := make([]byte, 4)
		if _, err := io.ReadFull(resp.Body, buffer); err != nil || string(buffer) != "ping" {
			t.Fatalf("%s %q: %v", resp.Status, buffer, err)
		}
		if _, err := io.WriteString(w, "pong"); err != nil {
			t.Fatal(err)
		}
		_ = w.Close()
		rest, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if string(rest) != "pong" || err != nil || resp.Trailer.Get("Grpc-Status") != "0" {
			t.Errorf("%q %v: %v", rest, resp.Trailer, err)
		}
	}
}
