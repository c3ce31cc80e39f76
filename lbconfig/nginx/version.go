package nginx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

// version is an nginx version. The zero value means unknown.
type version struct{ major, minor, patch int }

var versionForm = regexp.MustCompile(`^(\d{1,4})\.(\d{1,4})\.(\d{1,4})\b`)

// parseVersion parses the value of nginx's nginx_version variable.
func parseVersion(text string) (version, error) {
	m := versionForm.FindStringSubmatch(text)
	if m == nil {
		return version{}, fmt.Errorf("%.100q is not an nginx version", text)
	}
	var v version
	for n, to := range []*int{&v.major, &v.minor, &v.patch} {
		i, err := strconv.Atoi(m[n+1])
		if err != nil {
			return version{}, fmt.Errorf("version of nginx: %w", err)
		}
		*to = i
	}
	return v, nil
}

// atLeast reports whether v is the given version or later.
func (v version) atLeast(major, minor, patch int) bool {
	for _, part := range [][2]int{{v.major, major}, {v.minor, minor}, {v.patch, patch}} {
		if part[0] != part[1] {
			return part[0] > part[1]
		}
	}
	return true
}

// keepIdle is how long idle connections survive a reload, if nginx supports
// keepalive_min_timeout (1.27.4 and later). It is short because old workers
// keep running for that long and may send a request to a removed instance.
const keepIdle = time.Second

// detectVersion determines the version of the running nginx, if it is not known yet. If
// that fails, version-dependent features are omitted.
func (a *Applier) detectVersion(ctx context.Context) {
	if a.version != (version{}) {
		return
	}
	text, err := a.process.Version(ctx)
	if err == nil {
		a.version, err = parseVersion(text)
	}
	if err != nil {
		a.log.Debug("unknown nginx version; assuming an old one", "err", err)
	}
}

// supportsVersion reports whether both the running nginx and the one that tests
// configurations are at least the given version. They may be different
// binaries.
func (a *Applier) supportsVersion(major, minor, patch int) bool {
	return a.version.atLeast(major, minor, patch) && !a.testsOlder
}

// limitsHTTP2 reports whether nginx has separate limits for HTTP/2. Later versions only warn about those directives.
func (a *Applier) limitsHTTP2() bool { return a.version != (version{}) && !a.version.atLeast(1, 19, 7) }

// withVersionFeatures enables the features that the nginx version supports. Each uses a
// separate directive, and newer matches an older version's error for it.
func (a *Applier) withVersionFeatures(cfg lbconfig.Config) lbconfig.Config {
	cfg.HTTP2On = a.supportsVersion(1, 25, 1)
	cfg.HTTP2Limits = a.limitsHTTP2()
	if cfg.KeepIdle = 0; a.supportsVersion(1, 27, 4) {
		cfg.KeepIdle = keepIdle
	}
	// This depends only on the running nginx, because every version accepts the directive.
	cfg.DefaultKeepalive = a.version.atLeast(1, 29, 7)
	return cfg
}

// LacksGRPC returns the reason why nginx cannot serve gRPC, or "" if it can. Before version 1.19.5, nginx fails a call
// whose server responds before the request has ended.
func (h Host) LacksGRPC(ctx context.Context) (string, error) {
	text, err := h.Version(ctx)
	if err != nil {
		// The status server exists only once nginx serves a configuration from this package.
		output, failed := exec.CommandContext(ctx, cmp.Or(h.Binary, "nginx"), "-v").CombinedOutput()
		if failed != nil {
			return "", errors.Join(err, fmt.Errorf("running nginx -v: %w", failed))
		}
		_, text, _ = strings.Cut(string(output), "/")
	}
	v, err := parseVersion(text)
	if err != nil || v.atLeast(1, 19, 5) {
		return "", err
	}
	return fmt.Sprintf("protocol: grpc needs nginx 1.19.5 or later, not %d.%d.%d", v.major, v.minor, v.patch), nil
}

var newer = regexp.MustCompile(`unknown directive "(?:http2|keepalive_min_timeout)"`)
