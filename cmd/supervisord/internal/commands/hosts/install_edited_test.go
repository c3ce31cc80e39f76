package hosts

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/lbconfig"
)

func TestEditedMainConfigurationIsRecognized(t *testing.T) {
	base := string(lbconfig.Base(lbconfig.DefaultBase()))
	if isEdited([]byte(base)) {
		t.Fatalf("append %q to generatedConfs", fingerprint([]byte(base)))
	}
	rhel := lbconfig.DefaultBase()
	rhel.User, rhel.CacheDir, rhel.Modules = "nginx", "/var/cache/nginx/supervisord", "/usr/share/nginx/modules/*.conf"
	for name, c := range map[string]struct {
		conf string
		want bool
	}{
		"another distribution": {string(lbconfig.Base(rhel)), false},
		"an earlier version":   {strings.Replace(base, "flush=100ms", "flush=1s", 1), false},
		"without the sites":    {"# include /etc/nginx/supervisord.d/current/*.conf;\nevents {}", false},
		"a changed value":      {strings.Replace(base, "worker_connections 4096", "worker_connections 16384", 1), true},
		"a disabled line":      {strings.Replace(base, "sendfile on", "# sendfile on", 1), true},
		"the operator's own":   {"http { include supervisord.d/current/*.conf; }", true},
	} {
		if got := isEdited([]byte(c.conf)); got != c.want {
			t.Errorf("%s: %t, want %t", name, got, c.want)
		}
	}
}
