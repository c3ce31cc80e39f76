package nginx_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/supervisord/supervisord/lbconfig"
)

func TestFastCGIConnectionsAreNotReused(t *testing.T) {
	for _, tc := range []struct {
		version, protocol string
		// rejected is a directive that the nginx in PATH does not support.
		rejected string
		want     bool
	}{
		{"1.22.1", lbconfig.ProtocolFastCGI, "", false},
		{"1.29.6", lbconfig.ProtocolFastCGI, "", false},
		{"1.29.7", lbconfig.ProtocolFastCGI, "", true},
		{"1.30.4", lbconfig.ProtocolFastCGI, "keepalive_min_timeout", true},
		{"1.30.4", lbconfig.ProtocolUWSGI, "", false},
		{"1.30.4", "", "", false},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(t)
			f.version, f.refuses = tc.version, tc.rejected
			s := site("a", "127.0.0.1:4000")
			s.Ingress.Protocol = tc.protocol
			cfg := lbconfig.Config{Generation: 1, Listen: []string{"80"}, Status: "127.0.0.1:9371", Sites: []lbconfig.Site{s}}
			if _, err := f.applier().Apply(t.Context(), cfg); err != nil {
				t.Fatal(err)
			}
			text, err := os.ReadFile(filepath.Join(f.root(), "current", lbconfig.SiteFile("a")))
			if err != nil {
				t.Fatal(err)
			}
			_, upstream, _ := strings.Cut(string(text), "upstream service_a {")
			upstream, _, _ = strings.Cut(upstream, "}")
			if got := strings.Contains(upstream, "keepalive_requests 1;"); got != tc.want {
				t.Errorf("%+v: the upstream is%s", tc, upstream)
			}
		})
	}
}
