package nginx_test

import (
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// claimVersion returns a directive with which the Lua module reports another version of nginx.
func claimVersion(t *testing.T, version int) string {
	dir := t.TempDir()
	testenv.WriteFiles(t, dir, map[string]string{"resty/core.lua": fmt.Sprintf(`ngx.config.nginx_version = %d
return dofile(package.searchpath("resty.core", (package.path:gsub("^[^;]*;", ""))))
`, version)})
	return fmt.Sprintf("lua_package_path '%s/?.lua;;';", dir)
}

func TestUnknownNginxServesWithoutLua(t *testing.T) {
	t.Parallel()
	for _, version := range []int{1_017_010, 1_032_000} {
		p := startNginx(t, inHTTPBlock(claimVersion(t, version)))
		a := p.applier(withLua)
		if _, err := a.Apply(t.Context(), p.config(site("a", backend(t, "a")))); err != nil {
			t.Fatal(err)
		}
		if m := a.Mode(); !m.Reloads || !strings.Contains(m.Why, "verified only for nginx 1.18 to 1.31") {
			t.Errorf("the mode for version %d is %+v", version, m)
		}
		if got := p.do("GET /", "Host: a.test"); got.body != "a" {
			t.Errorf("got %d %q", got.StatusCode, got.body)
		}
	}
}

// A package upgrade restarts nginx with the configuration that it had.
func TestUpgradeToAnUnknownNginxServesBeforeTheDaemonNotices(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	p.serve(site("a", backend(t, "", httpDownload)))
	p.stop()
	base, err := os.ReadFile(p.path("nginx.conf"))
	if err != nil {
		t.Fatal(err)
	}
	p.writeConf(inHTTPBlock(claimVersion(t, 9_000_000))(string(base)))
	p.start()
	checkBuffering(t, "http://"+p.public+"/?Content-Type=text/csv", "a.test", false)
}

func TestLuaErrorNamesItsModuleAndLine(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	s := site("a", backend(t, "a"))
	s.Ingress.Directives = text("a.conf", "location = /fail { content_by_lua_block { package.loaded.supervisord_queue.report(nil) } }\n")
	p.serve(s)
	if got := p.do("GET /fail", "Host: a.test"); got.StatusCode != http.StatusInternalServerError {
		t.Fatalf("got %d", got.StatusCode)
	}
	log, err := os.ReadFile(p.path("error.log"))
	if err != nil {
		t.Fatal(err)
	}
	source, err := os.ReadFile("../templates/queue.lua")
	if err != nil {
		t.Fatal(err)
	}
	before, _, _ := strings.Cut(string(source), "function M.report(")
	// The error is in the function's first line.
	if want := fmt.Sprintf(`\bqueue\.lua:%d:`, strings.Count(before, "\n")+2); !regexp.MustCompile(want).Match(log) {
		t.Errorf("the log lacks %s: %s", want, log)
	}
}
