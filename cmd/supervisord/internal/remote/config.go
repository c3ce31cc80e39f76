package remote

import (
	"cmp"
	"context"
	"os/exec"
	"strings"
	"time"
)

// sshConfig maps the lowercase names of ssh's options to their values for one host.
type sshConfig map[string]string

// readConfig returns the user's configuration for a host. If ssh cannot print it, the
// result is empty, and the login reports the reason.
func readConfig(ctx context.Context, a Address, environ []string) sshConfig {
	ctx, cancel := context.WithTimeout(ctx, loginTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, "ssh", append([]string{"-G"}, a.arguments("")...)...)
	cmd.Env = environ
	cmd.WaitDelay = time.Second
	config := sshConfig{}
	if out, err := cmd.Output(); err == nil {
		for line := range strings.Lines(string(out)) {
			if name, value, _ := strings.Cut(strings.TrimSpace(line), " "); value != "none" {
				config[name] = value
			}
		}
	}
	return config
}

// options limits the wait for a dead host, unless the user has set a timeout or a proxy.
// The login to a proxy, which may prompt, would count against the limit.
func (c sshConfig) options() []string {
	if cmp.Or(c["connecttimeout"], c["proxyjump"], c["proxycommand"]) != "" {
		return nil
	}
	return []string{"-o", "ConnectTimeout=10"}
}

// Current returns the host in use, and its name in the network, which differs for an alias.
func (d *Dialer) Current() (a Address, hostname string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	a = d.hosts[d.current]
	return a, cmp.Or(d.configs[a]["hostname"], a.Host)
}

// Hostname returns the name that ssh connects to for an address, which may be an alias in the user's configuration.
func Hostname(ctx context.Context, a Address, environ []string) string {
	return cmp.Or(readConfig(ctx, a, environ)["hostname"], a.Host)
}
