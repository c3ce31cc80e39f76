package hosts

import (
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/lbconfig"
)

func TestDetectNginxBase(t *testing.T) {
	for _, c := range []struct {
		name, build, conf    string
		dirs                 []string
		user, cache, modules string
	}{
		{"Debian", "--prefix=/usr/share/nginx", "user www-data;\n", []string{"/var/lib/nginx", "/var/cache/nginx"}, "www-data", "/var/lib/nginx/supervisord", ""},
		{"nginx.org", "--user=nginx --group=nginx", "\nuser  nginx;\n", []string{"/var/cache/nginx"}, "nginx", "/var/cache/nginx/supervisord", ""},
		{"RHEL", "--user=nginx", "user nginx;\ninclude /usr/share/nginx/modules/*.conf;\n", []string{"/var/lib/nginx"}, "nginx", "/var/lib/nginx/supervisord", "/usr/share/nginx/modules/*.conf"},
		{"no user directive", "--user=http", "#user nobody;\n", nil, "http", "/var/lib/nginx/supervisord", ""},
		{"user and group", "", "user web web;\n", nil, "web", "/var/lib/nginx/supervisord", ""},
		{"group with another name", "", "user nobody nogroup;\n", nil, "www-data", "/var/lib/nginx/supervisord", ""},
		{"workers never run as root", "--user=nginx", "user root;\n", nil, "nginx", "/var/lib/nginx/supervisord", ""},
	} {
		exists := func(path string) bool { return slices.Contains(c.dirs, path) }
		o := detectNginxBase(c.build, c.conf, exists)
		if o.User != c.user || o.CacheDir != c.cache || o.Modules != c.modules {
			t.Errorf("%s: %+v", c.name, o)
		}
		if again := detectNginxBase(c.build, string(lbconfig.Base(o)), exists); again != o {
			t.Errorf("%s: a second installation uses %+v, the first used %+v", c.name, again, o)
		}
	}
}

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
