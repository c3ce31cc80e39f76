//go:build hosts

package hosts_test

import (
	"context"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// orderFile has a worker that needs its database for five seconds after its stop signal.
const orderFile = `volumes: {db: {}}
services:
  db:
    image: IMAGE
    environment: {POSTGRES_PASSWORD: secret, POSTGRES_USER: shop}
    volumes: ["db:/var/lib/postgresql/data"]
    deploy: {placement: {constraints: [node.hostname == h1]}}
  worker:
    image: IMAGE
    x-database: false
    restart: always
    depends_on: {db: {condition: service_healthy}}
    stop_grace_period: 1m
    stop_signal: SIGTERM
    deploy: {placement: {constraints: [node.hostname == WHERE]}}
    tmpfs: [/var/lib/postgresql/data]
    volumes: [{type: bind, source: /var/lib/worker, target: /log, x-shared: any}]
    environment: {PGPASSWORD: secret, PGUSER: shop, PGHOST: db}
    entrypoint: [sh, -c, "trap 'sleep 5; psql -qAtc \"SELECT 42\" >>/log/order 2>&1; exit 0' TERM; while sleep 0.1; do :; done"]
    pre_stop: [{command: [sh, -c, "echo quiet >/log/order"]}]
`

// TestStopOrder checks that a worker reaches its database until it has stopped, if their host is powered
// off, and if both are removed while they run on different hosts.
func TestStopOrder(t *testing.T) {
	testenv.Full(t)
	s := bootWith(t, 2, false)
	s.installDaemon()
	postgres, archive := dbtest.PostgresImage(t), filepath.Join(s.dir, "postgres.tar")
	s.command("docker", "save", "-o", archive, postgres)
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		s.exec(h, "mkdir", "-p", "/var/lib/worker")
		return h.Load(ctx, archive)
	})
	first, second := s.Hosts[0], s.Hosts[1]
	file := func(h *hosts.Host) string {
		return strings.NewReplacer("IMAGE", postgres, "WHERE", h.Name).Replace(orderFile)
	}
	const other = "services: {other: {image: IMAGE, x-database: false, " +
		"tmpfs: [/var/lib/postgresql/data], entrypoint: [sleep, 1d], init: true}}"
	finished := func(h *hosts.Host) {
		t.Helper()
		var out string
		s.eventually("the worker's last query", 3*time.Minute, func() string {
			if out = s.exec(h, "sh", "-c", "cat /var/lib/worker/order || :"); strings.Count(out, "\n") < 2 {
				return "it has written " + out
			}
			return ""
		})
		if out != "quiet\n42\n" {
			t.Errorf("invariant: the worker on %s has written %q", h.Name, out)
		}
	}
	s.must(first.Write(t.Context(), "/etc/supervisord/docker-compose.prod.yml", strings.ReplaceAll(other, "IMAGE", postgres)))
	s.exec(second, strings.Fields(s.exec(first, "supervisord", "init", "--token-hosts", "1"))...)

	s.deployText(first, file(second))
	s.must(first.Write(t.Context(), "/etc/supervisord/next.yml", strings.ReplaceAll(other, "IMAGE", postgres)))
	s.exec(first, "supervisord", "deploy", "-f", "/etc/supervisord/next.yml", "--change-storage", "db")
	finished(second)

	s.deployText(first, file(first))
	s.must(first.ShutDown(t.Context()))
	s.must(first.PowerOn(t.Context()))
	finished(first)
}
