//go:build hosts

package hosts_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
	"github.com/supervisord/supervisord/test/internal/releases"
)

// TestDirectoriesAcrossHosts upgrades two hosts from format 9, which is below the floor of rolling upgrades. A laptop
// then deploys a directory that only the second host has, and an htpasswd file.
func TestDirectoriesAcrossHosts(t *testing.T) {
	testenv.Full(t)
	old := releases.Binary(t, releases.Format9)
	l := newProject(bootWith(t, 2, false))
	first, second := l.Hosts[0], l.Hosts[1]
	const url = "--url=ssh://root@h1"
	l.onAll(func(ctx context.Context, h *hosts.Host) error {
		if err := h.Copy(ctx, old, "/root/old", "755"); err != nil {
			return err
		}
		_, err := h.Exec(ctx, "sh", "-ec", "rm -f /etc/nginx/sites-enabled/default; /root/old install")
		return err
	})
	l.exec(second, strings.Fields(l.exec(first, "supervisord", "init"))...)
	l.exec(second, "sh", "-ec", "mkdir /etc/supervisord/conf.d; echo host >/etc/supervisord/conf.d/a.conf")
	upgrade := func(h *hosts.Host, want int) {
		l.exec(h, "/root/supervisord", "install")
		l.eventually(h.Name+" is upgraded", remoteWait, func() string {
			out, err := first.Exec(l.Context(), "supervisord", "hosts")
			if err != nil || strings.Count(out, "v0.0.1") != want {
				return fmt.Sprint(out, err)
			}
			return ""
		})
	}
	file := strings.Replace(fmt.Sprintf(remoteFile, l.repository), "    secrets:", "    volumes: [./conf.d:/conf.d:ro]\n    secrets:", 1)
	l.write("docker-compose.prod.yml", file)
	l.must(os.Mkdir(filepath.Join(l.project, "conf.d"), 0o755))
	l.write("conf.d/a.conf", "laptop")

	upgrade(first, 1)
	l.awaitOutput(first, "which is older than "+stateformat.FloorVersion, "supervisord", "status")
	upgrade(second, 2)
	l.expect(0, "revision 1", url, "up", "--build", "--overwrite", "conf.d")
	l.awaitInstances(l.Hosts, "code-1")
	for _, h := range l.Hosts {
		l.eventually(h.Name+" has the directory", remoteWait, func() string {
			const read = `cat /etc/supervisord/conf.d/a.conf
docker cp $(docker ps --format '{{.ID}} {{.Image}}' | grep " $1:" | cut -d' ' -f1):/conf.d/a.conf - | tar -xO`
			if out, err := h.Exec(l.Context(), "sh", "-ec", read, "sh", l.repository); err != nil || out != "laptoplaptop" {
				return fmt.Sprint(out, " ", err)
			}
			return ""
		})
	}
	if saved := l.exec(second, "sh", "-c", "cat /etc/supervisord/conf.d/a.conf.conflict-*"); saved != "host\n" {
		t.Errorf("the host's file was saved as %q", saved)
	}

	// This is "secret" as hashed by htpasswd -s.
	l.write("users", "ann:{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n")
	l.write("docker-compose.prod.yml", strings.Replace(file, "port: 4000,", "port: 4000, basic_auth: users,", 1))
	l.expect(0, "revision 2", url, "up")
	for _, h := range l.Hosts {
		l.eventually(h.Name+" requires the password", remoteWait, func() string {
			const probe = `stat -c '%a %G' /etc/nginx/supervisord.d/texts/*.users
for user in ann:wrong ann:secret; do curl -so /dev/null -w '%{http_code} ' -u $user http://127.0.0.1/; done`
			if out, err := h.Exec(l.Context(), "sh", "-ec", probe); err != nil || out != "640 www-data\n401 200 " {
				return fmt.Sprint(out, " ", err)
			}
			return ""
		})
	}
}
