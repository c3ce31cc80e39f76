//go:build hosts

package hosts_test

import (
	"fmt"
	"strings"
	"time"

	"github.com/supervisord/supervisord/test/internal/hosts"
)

// backedUp has one database in a container and one on the host itself, whose
// tools the daemon runs on the host. The systemd service may write to the first
// backup directory but not the second.
const backedUp = file + `  cache:
    image: supervisord-test-redis:1
    command: [redis-server, --requirepass, geheim]
    volumes: ["cache:/data"]
    deploy: {placement: {constraints: ["node.hostname == %[1]s"]}}
    x-backup: {engine: redis, verify: never, to: [/var/backups/supervisord, /mnt/backups]}
volumes: {cache: {}}
x-supervisor:
  databases:
    - name: sessions
      engine: redis
      address: "127.0.0.1:6380"
      backup: {host: %[1]s, credentials_file: /etc/supervisord/sessions, to: [/var/backups/supervisord]}
`

// backUp takes backups on a host with a standard installation.
func backUp(s *scene, h *hosts.Host) {
	s.exec(h, "sh", "-ec", `printf geheim >/etc/supervisord/sessions; chmod 600 /etc/supervisord/sessions
systemd-run --quiet --unit=sessions redis-server --port 6380 --requirepass geheim --dir /tmp
until redis-cli -p 6380 --no-auth-warning -a geheim PING | grep -q PONG; do sleep 0.1; done
programs="/bin/sh /bin/cat /bin/rm /usr/bin/head /usr/bin/tail /usr/bin/tr /usr/bin/redis-server /usr/bin/redis-cli"
tar -chf - $programs $(ldd $programs 2>/dev/null | grep -o '/[^ :]* ' | sort -u) | docker import -c "WORKDIR /data" - supervisord-test-redis:1`)
	text := fmt.Sprintf(backedUp, h.Name)
	s.must(h.Write(s.Context(), "/tmp/backups.yml", text))
	const refused = "/mnt/backups: the systemd service cannot write there; allow it with ReadWritePaths=/mnt/backups"
	out, err := h.Exec(s.Context(), "sh", "-c", "supervisord validate /tmp/backups.yml 2>&1")
	if err == nil || !strings.Contains(out, refused) || strings.Count(out, "cannot be written") != 1 {
		s.Errorf("validate ends with %v, and says\n%s", err, out)
	}
	s.exec(h, "supervisord", "deploy", "-f", "/tmp/backups.yml", "--no-backup")
	out, _ = h.Exec(s.Context(), "sh", "-c", "supervisord backup now cache 2>&1")
	if !strings.Contains(out, "ReadWritePaths=/mnt/backups") {
		s.Errorf("the first backup says\n%s", out)
	}
	s.exec(h, "supervisord", "backup", "now", "sessions")
	if out := s.exec(h, "sh", "-c", "ls /var/backups/supervisord/*/*/*.rdb.zst"); strings.Count(out, "\n") != 2 {
		s.Errorf("there are\n%s", out)
	}
	// The remaining tests use the original compose file.
	s.must(h.Write(s.Context(), "/tmp/before.yml", file))
	s.exec(h, "supervisord", "deploy", "-f", "/tmp/before.yml", "--no-backup")
	s.exec(h, "systemctl", "stop", "sessions")
	s.eventually("the database is gone", 3*time.Minute, func() string {
		if out := s.exec(h, "docker", "ps", "-q", "--filter", "ancestor=supervisord-test-redis:1"); strings.TrimSpace(out) != "" {
			return "it runs"
		}
		return ""
	})
}
