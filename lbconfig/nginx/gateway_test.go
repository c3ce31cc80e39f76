package nginx_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
)

// raw sends a request target without normalizing it.
func (p *private) raw(method, target, host, body string) answer {
	p.Helper()
	return p.send("127.0.0.1", fmt.Sprintf("%s %s HTTP/1.1\r\nHost: %s\r\nContent-Length: %d\r\n\r\n%s", method, target, host, len(body), body))
}

// send writes text to a new connection from a loopback address, and reads the response.
func (p *private) send(from, text string) answer {
	p.Helper()
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	conn, err := dialer.Dial("tcp", p.public)
	if err != nil {
		p.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		p.Fatal(err)
	}
	if _, err := io.WriteString(conn, text); err != nil {
		p.Fatal(err)
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		p.Fatal(err)
	}
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		p.Fatal(err)
	}
	return answer{resp, string(body)}
}

// phpSite returns a site that is laid out like WordPress. Its php-fpm runs files
// of any extension, and its first instance refuses connections.
func phpSite(t *testing.T) lbconfig.Site {
	const script = `<?php /* SOURCE */ echo trim(substr(__FILE__, strlen($_SERVER["DOCUMENT_ROOT"])) . " " . ($_SERVER["PATH_INFO"] ?? "") . file_get_contents("php://input"));`
	const upload = `<?php echo "EXEC" . "UTED";`
	root := t.TempDir()
	testenv.WriteFiles(t, root, map[string]string{
		"index.php": script, "login.php": script, "admin/index.php": script, "admin/users/edit.php": script,
		"vars.php":   `<?php header("X-Powered-By: php"); echo json_encode($_SERVER);`,
		"lib/db.php": script, "lib/db.inc": script, "lib/OLD.PHP": script, "login.php.bak": script, "login.php~": script, ".env": "SOURCE",
		"uploads/a.php": upload + "// SOURCE", "uploads/a.phtml": upload + "// SOURCE", "uploads/a.jpg": upload, "uploads/index.php": upload,
		"admin/logo.jpg": upload, "style.css": "css", "admin/a.theme.css": "css", "docs/index.html": "html",
	})
	if err := os.Symlink("../lib/db.php", filepath.Join(root, "uploads/link.txt")); err != nil {
		t.Fatal(err)
	}
	s := site("blog", freeAddress(t), testenv.PHP(t, "security.limit_extensions ="))
	s.Ingress.Protocol = lbconfig.ProtocolFastCGI
	s.Ingress.FastCGI = lbconfig.FastCGI{Root: root, Scripts: []string{"/*.php", "/admin/"}}
	s.Ingress.Files = []lbconfig.Files{{Path: "/", Dir: root}, {Path: "/media/", Dir: root + "/uploads"}}
	return s
}

func TestFastCGI(t *testing.T) { t.Parallel(); bothWays(t, testFastCGI) }

func testFastCGI(t *testing.T, p *private) {
	blog := phpSite(t)
	bare := blog
	bare.Service, bare.Ingress.Hosts, bare.Ingress.Files, bare.Ingress.FastCGI.Scripts = "bare", []string{"bare.test"}, nil, nil
	p.serve(blog, bare)
	for request, want := range map[string]string{
		"GET blog /":                        "200 /index.php",
		"GET blog /2026/hello?a=b":          "200 /index.php",
		"GET blog /index.php/a/b":           "200 /index.php /a/b",
		"GET blog /login.php":               "200 /login.php",
		"POST blog /login.php":              "200 /login.php body",
		"POST blog /comments":               "200 /index.php body",
		"GET blog /admin/":                  "200 /admin/index.php",
		"GET blog /admin?a=b":               "308 http://blog.test/admin/?a=b",
		"GET blog /admin/users/edit.php/7":  "200 /admin/users/edit.php /7",
		"GET blog /admin/a.theme.css":       "200 css",
		"GET blog /style.css":               "200 css",
		"GET blog /docs/":                   "200 html",
		"GET blog /uploads/a.jpg":           `200 <?php echo "EXEC" . "UTED";`,
		"GET blog /media/a.jpg":             `200 <?php echo "EXEC" . "UTED";`,
		"GET blog /media/missing.jpg":       "200 /index.php",
		"GET bare /login.php":               "200 /index.php",
		"GET bare /style.css":               "200 /index.php",
		"GET bare /index.php/uploads/a.php": "200 /index.php /uploads/a.php",
	} {
		f, body := strings.Fields(request), ""
		if f[0] == http.MethodPost {
			body = "body"
		}
		for range 4 { // cover either instance being first
			a := p.raw(f[0], f[2], f[1]+".test", body)
			if a.StatusCode == http.StatusPermanentRedirect {
				a.body = a.Header.Get("Location")
			}
			if got := fmt.Sprint(a.StatusCode, " ", a.body); got != want {
				t.Errorf("%s: %q, want %q", request, got, want)
			}
		}
	}
	checkNoSourceOrUpload(t, p, "blog.test")
	checkNoSourceOrUpload(t, p, "bare.test")

	blog.Servers = nil
	p.serve(blog)
	for path, want := range map[string]int{"/": 503, "/login.php": 503, "/style.css": 200} {
		if a := p.do("GET "+path, "Host: blog.test"); a.StatusCode != want {
			t.Errorf("%s without instances: %d %q, want %d", path, a.StatusCode, a.body, want)
		}
	}
}

// checkNoSourceOrUpload requests each sensitive file of phpSite in many spellings.
func checkNoSourceOrUpload(t *testing.T, p *private, host string) {
	t.Helper()
	files := []string{
		"login.php", "login.php.bak", "login.php~", "login.ph%70", "login%2ephp", "lib/db.php", "lib/db.inc", "lib/OLD.PHP", ".env",
		"uploads/", "uploads/a.php", "uploads/a.phtml", "uploads/a.jpg", "uploads/link.txt", "media/a.php", "media../login.php", "admin/logo.jpg",
	}
	for _, file := range files {
		for _, before := range []string{"/", "//", "/admin/../", "/admin/%2e%2e/", "/admin%2f..%2f", "/admin/%252e%252e/", "/index.php/../", "/login.php/"} {
			for _, after := range []string{"", "/", "/.", "/x.php", "/.php", "%00.php", "%0a", "/%0a.php", "%20", ";.css", "%3f.php", "?.php"} {
				target := before + file + after
				a := p.raw(http.MethodGet, target, host, "")
				if strings.Contains(a.body, "SOURCE") || strings.Contains(a.body, "EXECUTED") || strings.HasPrefix(a.body, "/lib/") || a.StatusCode >= 500 {
					t.Errorf("%s%s: %d %q", host, target, a.StatusCode, a.body)
				}
			}
		}
	}
}

// A site that serves the directory of one of its parts must not reveal the source.
func TestFastCGIPart(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	part, whole := phpSite(t), site("web", backend(t, "web"))
	whole.Ingress.Hosts, whole.Ingress.Files = part.Ingress.Hosts, []lbconfig.Files{{Path: "/lib/", Dir: part.Ingress.FastCGI.Root + "/lib"}}
	part.Ingress.Files, part.Ingress.Paths = nil, []string{"/admin"}
	p.serve(whole, part)
	for path, want := range map[string]string{"/": "200 web", "/admin/": "200 /admin/index.php", "/admin/x": "200 /index.php", "/lib/db.php": "404 "} {
		for range 4 {
			if a := p.do("GET "+path, "Host: blog.test"); !strings.HasPrefix(fmt.Sprint(a.StatusCode, " ", a.body), want) {
				t.Errorf("%s: %d %q, want %s", path, a.StatusCode, a.body, want)
			}
		}
	}
}

const wsgiVariables = `import json
def application(env, start):
    start("200 OK", [("X-Powered-By", "python")])
    env["body"] = env["wsgi.input"].read().decode()
    return [json.dumps({k: v for k, v in env.items() if isinstance(v, str)}).encode()]
`

func uwsgiSite(t *testing.T, source string) lbconfig.Site {
	s := site("py", freeAddress(t), testenv.UWSGI(t, source))
	s.Ingress.Protocol = lbconfig.ProtocolUWSGI
	return s
}

func variables(t *testing.T, a answer) map[string]string {
	t.Helper()
	var all map[string]json.RawMessage
	if err := json.Unmarshal([]byte(a.body), &all); err != nil {
		t.Fatalf("%d %q: %v", a.StatusCode, a.body, err)
	}
	texts := map[string]string{}
	for name, value := range all {
		texts[name] = strings.ReplaceAll(strings.Trim(string(value), `"`), `\/`, "/")
	}
	return texts
}

func TestUWSGI(t *testing.T) { t.Parallel(); bothWays(t, testUWSGI) }

func testUWSGI(t *testing.T, p *private) {
	dir, s := t.TempDir(), uwsgiSite(t, wsgiVariables)
	testenv.WriteFiles(t, dir, map[string]string{"robots.txt": "robots", "index.html": "spa"})
	s.Ingress.Files = []lbconfig.Files{{Path: "/", Dir: dir}, {Path: "/app/", Dir: dir, Fallback: "index.html"}}
	part := s
	part.Service, part.Ingress.Files, part.Ingress.Part = "api", nil, lbconfig.Part{Paths: []string{"/api"}, StripPrefix: true}
	p.serve(s, part)
	for range 4 {
		for _, path := range []string{"/a%20b?c=d", "/api/a%20b?c=d"} {
			got := variables(t, p.raw(http.MethodPost, path, "py.test", "text"))
			if got["PATH_INFO"] != "/a b" || got["QUERY_STRING"] != "c=d" || got["body"] != "text" || got["wsgi.url_scheme"] != "http" {
				t.Errorf("%s: %v", path, got)
			}
		}
	}
	for path, want := range map[string]string{"/robots.txt": "robots", "/app/page": "spa"} {
		if a := p.do("GET "+path, "Host: py.test"); a.body != want {
			t.Errorf("%s: %d %q", path, a.StatusCode, a.body)
		}
	}
}

func TestGatewayHeaders(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	testenv.WriteFiles(t, p.dir, map[string]string{"users": "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n"})
	sites := []lbconfig.Site{phpSite(t), uwsgiSite(t, wsgiVariables)}
	for n := range sites {
		sites[n].Ingress.Access = lbconfig.Access{
			BasicAuth: p.path("users"), RequestHeaders: map[string]string{"X-Tenant": "acme", "Cookie": ""}, ResponseHeaders: map[string]string{"X-Powered-By": ""},
		}
	}
	claims := []string{
		"Authorization: Basic YW5uOnNlY3JldA==", "X-Forwarded-For: 192.0.2.7", "X-Forwarded-Proto: https", "X_Real_IP: 192.0.2.8",
		"Proxy: http://127.0.0.1:1", "X_Tenant: other", "Cookie: a=b", "X-Own: kept",
	}
	for trusted, want := range map[string]map[string]string{
		"10.0.0.1":  {"REMOTE_ADDR": "127.0.0.1", "HTTP_X_REAL_IP": "127.0.0.1", "HTTPS": "", "REQUEST_SCHEME": "http"},
		"127.0.0.1": {"REMOTE_ADDR": "192.0.2.7", "HTTP_X_REAL_IP": "192.0.2.7", "HTTPS": "on", "REQUEST_SCHEME": "https", "SERVER_PORT": "443"},
	} {
		c := p.config(sites...)
		c.Frontend.TrustedProxies = []string{trusted}
		p.apply(c)
		for _, host := range []string{"blog.test", "py.test"} {
			if a := p.do("GET /vars.php", "Host: "+host); a.StatusCode != http.StatusUnauthorized {
				t.Errorf("%s without a password: %d", host, a.StatusCode)
			}
			a := p.do("GET /vars.php", append(claims, "Host: "+host)...)
			want["HTTP_HOST"], want["HTTP_X_TENANT"], want["HTTP_X_OWN"] = host, "acme", "kept"
			want["HTTP_PROXY"], want["HTTP_AUTHORIZATION"], want["HTTP_COOKIE"] = "", "", ""
			got := variables(t, a)
			for name, value := range want {
				if got[name] != value {
					t.Errorf("%s, trusting %s: %s is %q, want %q", host, trusted, name, got[name], value)
				}
			}
			if by := a.Header.Get("X-Powered-By"); by != "" {
				t.Errorf("%s: X-Powered-By is %q", host, by)
			}
		}
	}
}
