package hosts

import (
	"context"
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/lbconfig"
)

// nginxBase returns the options of nginx's main configuration for the installed nginx.
// Debian, nginx.org and RHEL packages differ in their user and directories. current is
// the main configuration that is installed now.
func (i installation) nginxBase(ctx context.Context, current []byte) lbconfig.BaseOptions {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	var build []byte
	if i.root == "" {
		// If nginx cannot run, the defaults apply and nginx -t reports the error.
		build, _ = exec.CommandContext(ctx, "nginx", "-V").CombinedOutput()
	}
	return detectNginxBase(string(build), string(current), func(path string) bool { return cli.Exists(i.root + path) })
}

// detectNginxBase derives the options from the output of nginx -V, the current main
// configuration and the directories that exist.
func detectNginxBase(build, current string, exists func(path string) bool) lbconfig.BaseOptions {
	o := lbconfig.DefaultBase()
	// The generated file names no group, so nginx uses the group with the user's name.
	m := regexp.MustCompile(`(?m)^\s*user\s+([\w.-]+)\s*([\w.-]*)\s*;`).FindStringSubmatch(current)
	if m != nil && m[1] != "root" && (m[2] == "" || m[2] == m[1]) {
		o.User = m[1]
	} else if m := regexp.MustCompile(`--user=([\w.-]+)`).FindStringSubmatch(build); m != nil {
		o.User = m[1]
	}
	if !exists("/var/lib/nginx") && exists("/var/cache/nginx") {
		o.CacheDir = "/var/cache/nginx/supervisord"
	}
	const rhelModules = "/usr/share/nginx/modules/*.conf"
	if strings.Contains(current, rhelModules) {
		o.Modules = rhelModules
	}
	return o
}

// warnAboutSELinux names the changes that nginx needs if SELinux is enforcing.
func (i installation) warnAboutSELinux() {
	if mode, err := os.ReadFile(i.root + "/sys/fs/selinux/enforce"); err != nil || strings.TrimSpace(string(mode)) != "1" {
		return
	}
	i.say(`SELinux is enforcing. To let nginx reach containers and bind its status port, run:
  setsebool -P httpd_can_network_connect 1
  semanage port -a -t http_port_t -p tcp 9371`)
}

// generatedConfs holds the fingerprint of each main configuration that a version of install has written, oldest first.
var generatedConfs = []string{"0213b4a2fc93d1ad", "44c7bcdff7c91dbe", "a898c9cfb84cd600"}

var (
	confComment = regexp.MustCompile(`(?m)(^|\s)#.*`)
	// hostSpecific matches the values that detectNginxBase chooses.
	hostSpecific = regexp.MustCompile(`(?m)^user [\w.-]+;|/var/(lib|cache)/nginx/supervisord |/etc/nginx/modules-enabled/|/usr/share/nginx/modules/`)
	sitesInclude = regexp.MustCompile(`\binclude\s[^;]*supervisord\.d/`)
)

// fingerprint identifies the directives of a main configuration on any host.
func fingerprint(conf []byte) string {
	directives := hostSpecific.ReplaceAllString(confComment.ReplaceAllString(string(conf), ""), "")
	sum := sha256.Sum256([]byte(strings.Join(strings.Fields(directives), " ")))
	return fmt.Sprintf("%x", sum[:8])
}

// isEdited reports whether a main configuration includes the daemon's sites, and has directives that the operator chose.
func isEdited(conf []byte) bool {
	return sitesInclude.Match(confComment.ReplaceAll(conf, nil)) && !slices.Contains(generatedConfs, fingerprint(conf))
}
