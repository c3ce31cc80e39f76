package nginx_test

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// The main file of early releases does not include the modules' directory.
func TestInstalledLuaModuleThatIsNotIncluded(t *testing.T) {
	p := startNginx(t, func(base string) string {
		return strings.Replace(base, "include /etc/nginx/modules-enabled", "include /none", 1)
	})
	if err := os.Symlink("/etc/nginx/modules-enabled", p.path("modules-enabled")); err != nil {
		t.Fatal(err)
	}
	a := p.applier(withLua)
	if _, err := a.Apply(t.Context(), p.config(site("a", backend(t, "ok")))); err != nil {
		t.Fatal(err)
	}
	want := `"include ` + p.path("modules-enabled") + `/*.conf;"`
	if m := a.Mode(); !m.Reloads || !strings.Contains(m.Why, want) || strings.Contains(m.Why, "package") {
		t.Errorf("mode %+v, want a reason with %s", m, want)
	}
}

func TestDroppedForwardedForIsLogged(t *testing.T) {
	p := startNginx(t)
	s := site("a", backend(t, "ok"))
	const header = "X-Forwarded-For: 192.0.2.1"
	trusting := p.config(s)
	trusting.Frontend.TrustedProxies = []string{"127.0.0.1"}
	if _, err := p.applier().Apply(t.Context(), trusting); err != nil {
		t.Fatal(err)
	}
	p.do("GET /", "Host: a.test", header)
	p.serve(s)
	p.do("GET /", "Host: a.test")
	for range 2 {
		p.do("GET /", "Host: a.test", header)
	}
	// Stopping nginx flushes its logs.
	p.stop()
	p.start()
	wait.Until(t, "only the two untrusted requests with the header are logged", func(context.Context) error {
		text, err := os.ReadFile(nginx.ForwardedLog(p.path("access.log")))
		return wait.Expect(string(text) == "127.0.0.1\n127.0.0.1\n", "logged %q, %v", text, err)
	})
}
