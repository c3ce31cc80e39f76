package systemd

import (
	"os/exec"
	"strings"
	"testing"
)

func TestPackageRemovalWarnsAboutPoolMachines(t *testing.T) {
	// The functions replace every command that would reach a daemon.
	const script = `systemctl() { :; }; timeout() { echo "$HOSTS"; [ -n "$HOSTS" ]; }; . package/prerm`
	const machines = `{"pool": {"machines": [{"phase": "joined"}]}}`
	for _, c := range []struct {
		action, hosts string
		warns         bool
	}{
		{"remove", machines, true},
		{"upgrade", machines, false},
		{"remove", `{"hosts": [{"phases": {}}], "pool": {"machines": []}}`, false},
		{"remove", "", false},
	} {
		cmd := exec.CommandContext(t.Context(), "sh", "-c", script, "prerm", c.action)
		cmd.Env = append(cmd.Environ(), "HOSTS="+c.hosts)
		if out, err := cmd.CombinedOutput(); err != nil || strings.Contains(string(out), "bills") != c.warns {
			t.Errorf("%+v: output %q, error %v", c, out, err)
		}
	}
}
