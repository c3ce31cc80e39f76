package hosts

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/systemd"
)

// dropIn is the drop-in that grants the daemon the write access that a custom
// nginx configuration needs.
const dropIn = "/etc/systemd/system/" + cli.UnitName + ".d/nginx.conf"

// sandbox tests nginx's configuration with the unit's write restrictions, as
// the daemon will. It returns the directories that must be made writable.
func (i installation) sandbox(ctx context.Context) (missing []string, err error) {
	const most = 20
	for range most {
		args := []string{"--quiet", "--wait", "--pipe", "--collect"}
		for _, p := range (systemd.Unit{Writable: missing}).Sandbox() {
			args = append(args, "--property="+p)
		}
		out, err := exec.CommandContext(ctx, "systemd-run", append(args, "nginx", "-t", "-q")...).CombinedOutput()
		if err == nil {
			return missing, nil
		}
		dir := readOnly(string(out))
		if dir == "" || strings.Contains(strings.Join(missing, "\n")+"\n", dir+"\n") {
			return missing, fmt.Errorf("run nginx -t with the daemon's permissions: %w: %s", err, strings.TrimSpace(string(out)))
		}
		missing = append(missing, dir)
	}
	return missing, fmt.Errorf("nginx writes to more than %d directories: %s", most, strings.Join(missing, ", "))
}

var refusedPath = regexp.MustCompile(`"([^"]+)" failed \(30: `)

// readOnly returns the directory that nginx could not write because the unit
// makes it read-only, or "" for any other error.
func readOnly(output string) string {
	if m := refusedPath.FindStringSubmatch(output); m != nil {
		return filepath.Dir(m[1])
	}
	return ""
}

// allow writes a drop-in for the unit if nginx needs more write access than the
// unit grants.
func (i installation) allow(ctx context.Context) error {
	if i.root != "" {
		return nil
	}
	missing, err := i.sandbox(ctx)
	if err != nil || len(missing) == 0 {
		return err
	}
	i.say("nginx writes to %s, which the daemon's unit must allow", strings.Join(missing, ", "))
	return i.write(dropIn, systemd.DropIn(missing...), 0o644)
}
