//go:build hosts

package hosts_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
	"github.com/supervisord/supervisord/test/internal/stacks"
)

// ledgerFile is an ordinary file for docker compose. VERSION makes a deploy replace every container.
const ledgerFile = `version: "3.8"
services:
  web:
    image: APP
    restart: always
    init: true
    environment: {VERSION: "${VERSION:-0}"}
    ports: ["8080:8000"]
    volumes: ["uploads:/app/uploads"]
    depends_on: [db, cache, queue]
  db:
    image: DATABASE
    restart: always
    environment: {POSTGRES_PASSWORD: secret, VERSION: "${VERSION:-0}"}
    volumes: ["db:/var/lib/postgresql/data"]
  cache:
    image: REDIS
    restart: always
    command: [redis-server, --appendonly, "yes", --appendfsync, always]
    environment: {VERSION: "${VERSION:-0}"}
    ports: ["6379:6379"]
    volumes: ["cache:/data"]
  queue:
    image: RABBITMQ
    restart: always
    environment: {VERSION: "${VERSION:-0}"}
    volumes: ["queue:/var/lib/rabbitmq"]
volumes: {uploads: {}, db: {}, cache: {}, queue: {}}
`

// moved is an application with PostgreSQL, Redis, RabbitMQ and uploads, which runs on one host of a cluster.
type moved struct {
	*scene
	host    *hosts.Host
	address string
	entries int
}

// add checks that every entry is in each store, and adds ten.
func (l *moved) add(after string) {
	l.Helper()
	var got string
	l.eventually("the application responds after "+after, 10*time.Minute, func() string {
		var err error
		if got, err = l.host.Exec(l.Context(), "curl", "-fsS", "--max-time", "30", l.address); err != nil {
			return err.Error()
		}
		return ""
	})
	if want := fmt.Sprintf("rows=%d keys=%[1]d messages=%[1]d files=%[1]d", l.entries); got != want {
		l.Fatalf("invariant: after %s, the application has %s, want %s", after, got, want)
	}
	l.Logf("after %s: %s", after, got)
	for range 10 {
		l.entries++
		l.exec(l.host, "curl", "-fsS", "-d", "", fmt.Sprint(l.address, "entry-", l.entries))
	}
}

// compose runs this machine's docker compose against the host's engine.
func (l *moved) compose(dir string, args ...string) {
	l.Helper()
	root, err := l.host.Root(l.Context())
	l.must(err)
	cmd := exec.CommandContext(l.Context(), testenv.Tool(l.T, "docker-compose"), args...)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "DOCKER_HOST=unix://"+root+"/run/docker.sock", "COMPOSE_HTTP_TIMEOUT=300")
	if out, err := cmd.CombinedOutput(); err != nil {
		l.Fatalf("docker-compose %v: %v: %s", args, err, out)
	}
}

func (l *moved) container(service string) string {
	l.Helper()
	return strings.TrimSpace(l.exec(l.host, "docker", "ps", "-q", "-f", "label=io.supervisord.service="+service))
}

func TestMoveFromDockerComposeKeepsEverything(t *testing.T) {
	testenv.Full(t)
	s := boot(t, 3)
	s.installDaemon()
	// Any other host has more room, and no data.
	l := &moved{scene: s, host: s.Hosts[2], address: "http://127.0.0.1:8080/"}
	app := stacks.Build(t, "ledger", stacks.CopyDir(t, "testdata/ledger"), stacks.StandIn(t, "python"))
	images := []string{app, dbtest.PostgresImage(t), dbtest.RedisImage(t), stacks.StandIn(t, "rabbitmq")}
	archive := filepath.Join(s.dir, "images.tar")
	s.command("docker", append([]string{"save", "-o", archive}, images...)...)
	s.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Load(ctx, archive) })
	file := strings.NewReplacer("APP", images[0], "DATABASE", images[1], "REDIS", images[2], "RABBITMQ", images[3]).Replace(ledgerFile)
	dir := filepath.Join(s.dir, "ledger")
	s.must(os.Mkdir(dir, 0o755))
	s.must(os.WriteFile(filepath.Join(dir, "docker-compose.yml"), []byte(file), 0o644))
	l.compose(dir, "up", "-d")
	l.add("docker compose up")
	l.compose(dir, "down")

	first := s.Hosts[0]
	join := strings.Fields(s.exec(first, "supervisord", "init", "--token-hosts", "2"))
	for _, h := range s.Hosts[1:] {
		s.exec(h, join...)
	}
	s.eventually("three voters", 3*time.Minute, s.voters(3))
	s.must(first.Write(t.Context(), "/srv/ledger/docker-compose.yml", file))
	run := func(script string) string { return s.exec(first, "sh", "-ec", "cd /srv/ledger; "+script) }
	t.Log(run("supervisord new --from docker-compose.yml; cat docker-compose.prod.yml; supervisord up 2>&1"))
	l.address = "http://127.0.0.1/"
	l.add("the move")
	if out, err := first.Exec(t.Context(), "bash", "-c", "exec 3<>/dev/tcp/"+l.host.IP+"/6379"); err == nil {
		t.Errorf("invariant: another host reaches Redis: %s", out)
	}

	for _, service := range []string{"queue", "db", "cache", "web"} {
		old := l.container(service)
		s.exec(l.host, append([]string{"docker", "kill"}, strings.Fields(old)...)...)
		l.add("a crash of " + service)
	}
	for _, version := range []string{"1", "2"} {
		run("VERSION=" + version + " supervisord up")
		l.add("deploy " + version)
	}
	s.exec(l.host, "systemctl", "restart", "docker")
	l.add("a restart of Docker")
	for _, service := range []string{"queue", "db", "cache", "web"} {
		run("supervisord backup now " + service)
	}
	l.add("the backups")
}
