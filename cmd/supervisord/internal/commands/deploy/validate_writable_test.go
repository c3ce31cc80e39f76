package deploy

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestUnwritableBackupDirectories(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	const installed = "LoadState=loaded\nProtectSystem=strict\nPrivateTmp=yes\nStateDirectory=supervisord\nReadWritePaths=-/etc/nginx -/var/backups /run\n"
	for _, c := range []struct{ name, properties, dir, want string }{
		{"the README's directory", installed, "/var/backups/supervisord", ""},
		{"the service's own", installed, "/var/lib/supervisord/backups", ""},
		{"elsewhere", installed, "/mnt/backup", "ReadWritePaths=/mnt/backup"},
		{"allowed by a drop-in", installed + "ReadWritePaths=/mnt\n", "/mnt/backup", ""},
		{"a private /tmp", installed, "/tmp/backups", "removed when it stops"},
		{"no unit", "LoadState=not-found\nProtectSystem=strict\n", "/mnt/backup", ""},
		{"a service that is not confined", "LoadState=loaded\nProtectSystem=no\n", "/mnt/backup", ""},
		{"below a file", "LoadState=loaded\n", file + "/backups", "is not a directory"},
	} {
		err := serviceOf(c.properties).cannotWrite(c.dir)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: %s: error %v, want %q", c.name, c.dir, err, c.want)
		}
	}
}
