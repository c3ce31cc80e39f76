package hosts

import "testing"

func TestSandboxFindsReadOnlyNginxDirectory(t *testing.T) {
	for said, want := range map[string]string{
		`nginx: [emerg] open() "/srv/logs/access.log" failed (30: Read-only file system)` + "\n": "/srv/logs",
		`nginx: [emerg] mkdir() "/data/cache/a" failed (30: Read-only file system)`:              "/data/cache",
		`nginx: [emerg] open() "/srv/logs/access.log" failed (2: No such file or directory)`:     "",
		`nginx: [emerg] unknown directive "x" in /etc/nginx/nginx.conf:1`:                        "",
	} {
		if got := readOnly(said); got != want {
			t.Errorf("%q: %q, want %q", said, got, want)
		}
	}
}
