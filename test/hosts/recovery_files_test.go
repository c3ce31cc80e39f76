//go:build hosts

package hosts_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
	"github.com/supervisord/supervisord/test/internal/script"
)

// filesSite has uploads that two instances and a worker share, and a directory.
const filesSite = `name: shop
x-supervisor:
  backup:
    s3: {endpoint: "http://127.0.0.1:9000", credentials_file: /etc/s3-keys}
volumes: {uploads: {x-shared: host}}
services:
  backend:
    image: ` + image + `
    deploy: {replicas: 2}
    volumes: ["uploads:/uploads", {type: bind, source: /srv/exports, target: /exports, x-shared: host, bind: {create_host_path: true}}]
    x-ingress: {hosts: [_], port: 4000, drain: 1s, health: {path: /admin/monitoring/health, timeout: 10s}}
    x-backup: {engine: files, consistency: pause, max_pause: 5m, to: ["s3://bucket"], verify: never}
  worker:
    image: ` + image + `
    volumes: ["uploads:/uploads"]
`

// TestFilesRecovery restores files under the daemon's systemd sandbox, then kills their host and
// recovers the services that share them by following the host_lost runbook.
func TestFilesRecovery(t *testing.T) {
	testenv.Full(t)
	s := bootWith(t, 3, false)
	s.install()
	s.serveBucket()
	first, second := s.Hosts[0], s.Hosts[1]
	for _, h := range s.Hosts {
		s.exec(h, "sh", "-ec", s3Keys)
	}
	s.must(first.Write(s.Context(), "/etc/supervisord/docker-compose.prod.yml", filesSite))
	s.exec(first, "sh", "-ec", "systemctl start supervisord; supervisord up -f /etc/supervisord/docker-compose.prod.yml")
	join := s.exec(first, "supervisord", "init", "--token-hosts", "2")
	for _, h := range s.Hosts[1:] {
		s.exec(h, strings.Fields(join)...)
	}
	s.eventually("three voters", recoveryWait, s.voters(3))

	const enter = `cd "$(docker volume inspect -f '{{.Mountpoint}}' shop_uploads)"; `
	const list = enter + `cat photo /srv/exports/report; stat -c '%u:%g %a' . photo`
	s.exec(first, "sh", "-ec", enter+"echo photo >photo; echo report >/srv/exports/report; chown 70:71 . photo; chmod 750 . photo")
	want := s.exec(first, "sh", "-ec", list)
	id := regexp.MustCompile(`backend-\d+-\d+-\d+`).FindString(s.exec(first, "supervisord", "backup", "now", "backend"))
	s.exec(first, "sh", "-ec", enter+"rm photo /srv/exports/report")
	s.exec(second, "supervisord", "backup", "restore", id, "--yes")
	if got := s.exec(first, "sh", "-ec", list); got != want {
		t.Errorf("after the restore: %q, want %q", got, want)
	}
	if log := s.exec(first, "journalctl", "-u", "supervisord"); strings.Contains(log, "unguarded") {
		t.Errorf("the guard could not reach Docker:\n%s", log)
	}

	s.must(first.Kill(s.Context()))
	out := s.followHostLost(second, first)
	for _, h := range s.Hosts[1:] {
		if strings.Contains(out, "backend is ready on "+h.Name) && strings.Contains(out, "worker is ready on "+h.Name) {
			if got := s.exec(h, "sh", "-ec", list); got != want {
				t.Errorf("after the recovery: %q, want %q", got, want)
			}
			return
		}
	}
	t.Errorf("the services are not together:\n%s", out)
}

// followHostLost runs the commands of the host_lost runbook on h, and returns the output of the recovery.
func (s *scene) followHostLost(h, lost *hosts.Host) string {
	book := script.OpenRunbook(s.T, "host_lost")
	next := func() []string { return append([]string{"supervisord"}, book.Next("HOST", lost.Name)...) }
	listHosts := next()
	s.awaitOutput(h, "lost", listHosts...)
	if out := s.awaitOutput(h, "supervisord data recover --from "+lost.Name, next()...); strings.Contains(out, "--empty") {
		s.Errorf("status prints\n%s", out)
	}
	// The site has no standby.
	book.Skip("data switch SERVICE --force")
	recovery := s.exec(h, append(next(), "--yes")...)
	s.exec(h, next()...)
	book.Finish()
	s.eventually("the lost host is removed", recoveryWait, func() string {
		return regexp.MustCompile(`(?m)^` + lost.Name + `\b.*`).FindString(s.exec(h, listHosts...))
	})
	return recovery
}
