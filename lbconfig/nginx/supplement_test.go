package nginx_test

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// stock returns a main file like the one in nginx's packages, plus the line
// that includes the sites. The log directive is in an included file.
func (p *private) stock(logs string) string {
	if err := os.WriteFile(p.path("logs.conf"), []byte(logs), 0o644); err != nil {
		p.Fatal(err)
	}
	return fmt.Sprintf(`user root;
worker_processes 1; # one is "enough"
pid %s;
include /etc/nginx/modules-enabled/*.conf;
events { worker_connections 768; }
http {
	include /etc/nginx/mime.types;
	log_format main '$remote_addr "${request}" $status;{';
	map $status $loggable { "~^[23]" 0; default 1; }
	include logs.conf;
	include %s/current/*.conf;
}
`, p.path("nginx.pid"), p.path("supervisord.d"))
}

// attempts counts the requests to an instance in the request log.
func (p *private) attempts(address string) (n int) {
	p.Helper()
	text, err := os.ReadFile(nginx.RequestLog(p.path("access.log")))
	if err != nil && !os.IsNotExist(err) {
		p.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		for a := range accesslog.Parse([]byte(line)) {
			if a.Address == address && a.Status == http.StatusOK && a.Client != 0 {
				n++
			}
		}
	}
	return n
}

// A custom main file has neither the request log nor a cache. Both are added,
// and the file's own logs keep working.
func TestCustomMainFile(t *testing.T) { bothWays(t, testCustomMainFile) }

func testCustomMainFile(t *testing.T, p *private) {
	p.stop()
	base, err := os.ReadFile(p.path("nginx.conf"))
	if err != nil {
		t.Fatal(err)
	}
	p.writeConf(p.stock("access_log " + p.path("access.log") + " main;\n"))
	p.start()
	plain, logging := site("a", backend(t, "ok")), site("b", backend(t, "ok"))
	plain.Ingress.Static = []lbconfig.Static{{Path: "/assets", MaxAge: time.Hour}}
	logging.Ingress.Directives = lbconfig.Text{File: "b.conf", Text: "access_log " + p.path("b.log") + " main;\n"}
	p.serve(plain, logging)
	for range 3 {
		p.do("GET /", "Host: a.test")
		p.do("GET /", "Host: b.test")
	}
	for _, want := range []string{"MISS", "HIT"} {
		if a := p.do("GET /assets/x", "Host: a.test"); a.Header.Get("X-Cache-Status") != want {
			t.Errorf("the cache says %q, want %q", a.Header.Get("X-Cache-Status"), want)
		}
	}
	if n, err := nginx.Purge(t.Context(), p.path("nginx.conf"), func(string) bool { return true }); n != 1 || err != nil {
		t.Errorf("%d answers were purged, %v", n, err)
	}
	// nginx flushes its logs once a second.
	wait.Until(t, "4 and 3 requests are counted", func(context.Context) error {
		a, b := p.attempts(plain.Servers[0].Address), p.attempts(logging.Servers[0].Address)
		return wait.Expect(a == 4 && b == 3, "%d and %d are", a, b)
	})
	// The operator switches to our main file, which nginx must accept with the
	// existing site files.
	p.stop()
	p.writeConf(strings.Replace(string(base), "http {", "http {\nlog_format main '$request';", 1))
	p.start()
	p.serve(plain, logging)
	if a := p.do("GET /assets/x", "Host: a.test"); a.body != "ok" {
		t.Errorf("with our main file: %d %q", a.StatusCode, a.body)
	}
	for log, want := range map[string]int{"access.log": 5, "b.log": 3} {
		text, err := os.ReadFile(p.path(log))
		if n := strings.Count(string(text), "GET /"); err != nil || n != want {
			t.Errorf("%s has %d requests, want %d; %v", log, n, want, err)
		}
	}
}

// If the main file has no log or disables logging, none is added and the
// operator is notified.
func TestRequestsThatCannotBeCounted(t *testing.T) {
	t.Parallel()
	for logs, want := range map[string]string{
		"": "add \"access_log ", "access_log off;": "add \"access_log ",
		"access_log 'ACCESS' supervisord;": "", "access_log /dev/null main;": "",
	} {
		t.Run(fmt.Sprint(want != "", len(logs)), func(t *testing.T) {
			p := startNginx(t)
			p.stop()
			logs := strings.ReplaceAll(logs, "ACCESS", p.path("access.log"))
			if strings.Contains(logs, " supervisord") {
				logs = "log_format supervisord 'x';\n" + logs
			}
			p.writeConf(p.stock(logs))
			p.start()
			a := p.applier()
			if _, err := a.Apply(t.Context(), p.config(site("a", backend(t, "ok")))); err != nil {
				t.Fatal(err)
			}
			got := a.Mode().Uncounted
			if (got == "") != (want == "") || !strings.Contains(got, want) {
				t.Errorf("it says %q, want %q", got, want)
			}
		})
	}
}
