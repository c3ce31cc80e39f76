package nginx_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// Newer nginx features are used if they are supported, and omitted otherwise.
func TestFeaturesFollowNginxVersion(t *testing.T) {
	for _, tc := range []struct {
		version        string
		http2On, idles bool
	}{
		{"1.18.0", false, false}, {"1.22.1", false, false}, {"1.25.0", false, false}, {"1.25.1", true, false}, {"1.27.3", true, false},
		{"1.27.4", true, true}, {"1.28.0", true, true}, {"2.0.0", true, true}, {"unknown", false, false},
	} {
		t.Run(tc.version, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake(t)
				f.version = tc.version
				begin := time.Now()
				cfg := lbconfig.Config{Generation: 1, Listen: []string{"80"}, ListenTLS: []string{"443"}, Status: "127.0.0.1:9371"}
				cfg.Fallback = lbconfig.Certificate{Chain: "/etc/chain.pem", Key: "/etc/key.pem"}
				if _, err := f.applier().Apply(t.Context(), cfg); err != nil {
					t.Fatal(err)
				}
				text, err := os.ReadFile(filepath.Join(f.root(), "current", lbconfig.CommonFile))
				if err != nil {
					t.Fatal(err)
				}
				if got := strings.Contains(string(text), "keepalive_min_timeout 1s;"); got != tc.idles {
					t.Errorf("keepalive_min_timeout is used: %v, want %v", got, tc.idles)
				}
				if got := strings.Contains(string(text), "http2_max_field_size"); got != (tc.version == "1.18.0") {
					t.Errorf("http2_max_field_size is used: %v", got)
				}
				if on, old := strings.Contains(string(text), "http2 on;"), strings.Contains(string(text), "ssl http2"); on != tc.http2On || old == tc.http2On {
					t.Errorf("http2 on: %v, listen … http2: %v", on, old)
				}
				// Old workers may proxy an idle client's request for that long.
				if tc.idles && time.Since(begin) < time.Second {
					t.Errorf("confirmed after %s already", time.Since(begin))
				}
			})
		})
	}
}

// A newer nginx may need a second configuration once its version is known. The
// first change must still be reported, even by a daemon that has just started.
func TestAChangeIsReportedWhateverTheVersion(t *testing.T) {
	for _, version := range []string{"1.22.1", "1.26.3", "1.30.4"} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			f.version = version
			for n, backend := range []string{"127.0.0.1:4000", "127.0.0.1:4001"} {
				cfg := lbconfig.Config{Generation: uint64(n + 1), Listen: []string{"80"}, Status: "127.0.0.1:9371", Sites: []lbconfig.Site{site("a", backend)}}
				if out, err := f.applier().Apply(t.Context(), cfg); err != nil || !out.Changed || !out.Reloaded {
					t.Errorf("nginx %s, change %d: %+v, %v", version, n+1, out, err)
				}
			}
		})
	}
}

// The nginx in PATH may be older than the one that is running.
func TestFeaturesAreOmittedForOlderTestingVersion(t *testing.T) {
	f := newFake(t)
	f.version, f.refuses = "1.30.4", "keepalive_min_timeout"
	a := f.applier()
	for n := range uint64(2) {
		if _, err := a.Apply(t.Context(), lbconfig.Config{Generation: n + 1, Listen: []string{"80"}, Status: "127.0.0.1:9371"}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRunningNginxReportsVersion(t *testing.T) {
	t.Parallel()
	if got, err := (nginx.Host{Status: "127.0.0.1:1"}).Version(t.Context()); err == nil {
		t.Errorf("%q is the version of no nginx", got)
	}
	if testenv.IsQuick() {
		return
	}
	p := startNginx(t)
	p.serve()
	if got, err := p.host().Version(t.Context()); err != nil || !strings.HasPrefix(got, "1.") {
		t.Errorf("the real one: %q, %v", got, err)
	}
}

func TestConfigurationIsTestedWithoutTheOptionForTheErrorLog(t *testing.T) {
	// Like nginx 1.18 without root.
	const script = `#!/bin/sh
case $* in *" -e "*) echo 'nginx: invalid option: "e"'; exit 1 ;; esac
echo 'nginx: [alert] could not open error log file: open() "/var/log/nginx/error.log" failed (13: Permission denied)'
case $* in *bad) echo 'nginx: [emerg] unknown directive'; exit 1 ;; esac
`
	old := nginx.Host{Binary: filepath.Join(t.TempDir(), "nginx")}
	if err := os.WriteFile(old.Binary, []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := old.Test(t.Context(), "good"); err != nil {
		t.Error(err)
	}
	var rejected *nginx.ConfigError
	if err := old.Test(t.Context(), "bad"); !errors.As(err, &rejected) || rejected.Reason != "unknown directive" {
		t.Errorf("a bad file: %v", err)
	}
}

func TestGRPCNeedsARecentNginx(t *testing.T) {
	for _, tc := range []struct{ running, installed, lacks string }{
		{"1.18.0", "1.22.1", "not 1.18.0"}, {"1.19.4", "", "not 1.19.4"}, {"1.19.5", "1.18.0", ""}, {"2.0.0", "", ""},
		{"", "1.18.0 (Ubuntu)", "not 1.18.0"}, {"", "1.22.1", ""},
	} {
		h := nginx.Host{Status: freeAddress(t), Binary: filepath.Join(t.TempDir(), "nginx")}
		if tc.running != "" {
			h.Status = backend(t, tc.running)
		}
		if err := os.WriteFile(h.Binary, []byte("#!/bin/sh\necho 'nginx version: nginx/"+tc.installed+"' >&2\n"), 0o755); err != nil {
			t.Fatal(err)
		}
		if why, err := h.LacksGRPC(t.Context()); err != nil || !strings.HasSuffix(why, tc.lacks) || (why == "") != (tc.lacks == "") {
			t.Errorf("%+v: got %q, %v", tc, why, err)
		}
	}
	absent := nginx.Host{Status: freeAddress(t), Binary: filepath.Join(t.TempDir(), "nginx")}
	if why, err := absent.LacksGRPC(t.Context()); why != "" || err == nil {
		t.Errorf("without an nginx: %q, %v", why, err)
	}
}
