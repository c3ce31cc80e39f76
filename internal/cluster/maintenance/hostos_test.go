package maintenance

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func hostWith(t *testing.T, service bool, files map[string]string) *OS {
	root := t.TempDir()
	for name, text := range files {
		name = filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return NewOS(OSOptions{Root: root, Service: service, Log: slog.New(slog.DiscardHandler)})
}

func TestOnlyAServiceHasABoot(t *testing.T) {
	files := map[string]string{
		"proc/sys/kernel/osrelease": "6.1.0-40-amd64\n", "proc/sys/kernel/random/boot_id": "f00d\n", "run/systemd/system/x": "",
		"proc/1/stat": "1 (systemd) S" + strings.Repeat(" 0", 18) + " 4711 9 9\n",
	}
	if got := hostWith(t, true, files).Facts(); got.Kernel != "6.1.0-40-amd64" || got.Boot != "f00d-4711" {
		t.Errorf("the facts of a service are %+v", got)
	}
	if got := hostWith(t, false, files).Facts(); got.Boot != "" {
		t.Errorf("a daemon that was started by hand could reboot its host: %+v", got)
	}
}

func TestRebootIsDueForFilesFromAfterTheBoot(t *testing.T) {
	hourAgo := time.Now().Add(-time.Hour)
	for name, due := range map[string]bool{
		"boot/vmlinuz-6.1.0-41-amd64": true, "run/reboot-required": true, "run/supervisord-reboot-required": true, "boot/initrd.img-6.1": false,
	} {
		m := hostWith(t, true, map[string]string{name: ""})
		if got := m.rebootDue(hourAgo); got.After(hourAgo) != due {
			t.Errorf("with %s, a reboot is due since %s", name, got)
		}
		if got := m.rebootDue(time.Now().Add(time.Hour)); !got.IsZero() {
			t.Errorf("with %s from before the boot, a reboot is due since %s", name, got)
		}
	}
}

func TestParseUpdate(t *testing.T) {
	for properties, want := range map[string]Update{
		"LoadState=not-found ActiveState=inactive": {},
		"LoadState=loaded ActiveState=inactive":    {Started: true, Running: true},
		"LoadState=loaded ActiveState=activating":  {Started: true, Running: true},
		"LoadState=loaded ActiveState=active":      {Started: true},
		"LoadState=loaded ActiveState=failed Result=exit-code ExecMainStatus=100": {
			Started: true, Failure: "the update command exited with code 100; see journalctl -u u",
		},
		"LoadState=loaded ActiveState=failed Result=signal ExecMainStatus=9": {
			Started: true, Failure: "the update command ended with the result signal; see journalctl -u u",
		},
	} {
		if got := parseUpdate("u", strings.ReplaceAll(properties, " ", "\n")); got != want {
			t.Errorf("%s: got %+v, want %+v", properties, got, want)
		}
	}
}
