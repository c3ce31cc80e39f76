package health

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/observe/probe"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
)

const (
	phpChecked = `<?php http_response_code((int) ($_GET["status"] ?? 404));
echo "front ", $_SERVER["HTTP_HOST"], " ", $_SERVER["HTTP_X_LONG"] ?? "", str_repeat(".", 300000);`
	wsgiChecked = `def application(env, start):
    start((env["QUERY_STRING"][7:] or "404") + " Status", [])
    return [("front %s %s" % (env["HTTP_HOST"], env.get("HTTP_X_LONG", ""))).encode(), b"." * 300000]
`
)

func TestGatewayChecks(t *testing.T) {
	testenv.CI(t)
	root := t.TempDir()
	testenv.WriteFiles(t, root, map[string]string{"index.php": phpChecked, "up.php": `<?php echo "up", $_SERVER["PATH_INFO"];`, "broken.php": "<?php syntax error"})
	php, python := testenv.PHP(t, "php_flag[display_errors] = off"), testenv.UWSGI(t, wsgiChecked)
	web := httptest.NewServer(http.NotFoundHandler())
	defer web.Close()
	long := strings.Repeat("x", 200)
	type test struct {
		name, address string
		health        lbconfig.Health
		scripts       lbconfig.FastCGI
		fails         string
	}
	either := func(address string) []test {
		return []test{
			{name: "any response of the application", address: address},
			{name: "a path", address: address, health: lbconfig.Health{Path: "/up?status=200", Headers: map[string]string{"X-Long": long}, Body: "front a.test " + long}},
			{name: "a missing path", address: address, health: lbconfig.Health{Path: "/up"}, fails: "404"},
			{name: "an error", address: address, health: lbconfig.Health{Path: "/up?status=503"}, fails: "503"},
			{name: "another body", address: address, health: lbconfig.Health{Body: "other"}, fails: "does not contain"},
			{name: "an HTTP server", address: web.Listener.Addr().String(), health: lbconfig.Health{Timeout: 100 * time.Millisecond}, fails: "GET /"},
		}
	}
	for protocol, tests := range map[string][]test{
		lbconfig.ProtocolUWSGI: append(either(python), test{name: "no application", address: testenv.UWSGI(t, "syntax error"), fails: "500"}),
		lbconfig.ProtocolFastCGI: append(either(php),
			test{name: "a script", address: php, scripts: lbconfig.FastCGI{Scripts: []string{"/*.php"}}, health: lbconfig.Health{Path: "/up.php/a", Body: "up/a"}},
			test{name: "a script that is not listed", address: php, health: lbconfig.Health{Path: "/up.php"}, fails: "404"},
			test{name: "a wrong root", address: php, scripts: lbconfig.FastCGI{Root: "/missing"}, fails: "cannot run /missing/index.php"},
			test{name: "a broken front controller", address: php, scripts: lbconfig.FastCGI{Index: "broken.php"}, fails: "500"},
		),
	} {
		for _, tc := range tests {
			in := lbconfig.Ingress{Hosts: []string{"a.test"}, Port: 9000, Protocol: protocol, Health: tc.health, FastCGI: tc.scripts}
			if in.FastCGI.Root == "" {
				in.FastCGI.Root = root
			}
			if in.Health.Timeout == 0 {
				in.Health.Timeout = time.Minute
			}
			check, _ := CheckOf(state.Service{Ingress: &in}, tc.address, "")
			err := probe.New().Check(t.Context(), check)
			if (err == nil) != (tc.fails == "") || (err != nil && !strings.Contains(err.Error(), tc.fails)) {
				t.Errorf("%s, %s: got %v, want %q", protocol, tc.name, err, tc.fails)
			}
			check.Address = testenv.FreeAddress(t)
			if err := probe.New().Check(t.Context(), check); tc.fails == "" && !errors.Is(err, probe.ErrRefused) {
				t.Errorf("%s without a server: %v", protocol, err)
			}
		}
	}
}
