//go:build hosts

package hosts_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// shop has a backend on one host and its database on another, on an internal
// network, plus a service that must not reach the database.
const shop = `services:
  db:
    image: IMAGE
    command: [postgres, -c, fsync=off]
    environment: {POSTGRES_PASSWORD: secret}
    volumes: ["db:/data"]
    networks: {data: {aliases: [database]}}
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1], interval: 1s}
    deploy: {placement: {constraints: [node.hostname == h1]}}
  app: &idle
    image: IMAGE
    command: [tail, -f, /dev/null]
    stop_grace_period: 1s
    environment: {PGPASSWORD: secret, PGUSER: postgres, PGCONNECT_TIMEOUT: "5"}
    networks: [data, front]
    deploy: {placement: {constraints: [node.hostname == h2]}}
  other:
    <<: *idle
    networks: [front]
networks: {data: {internal: true}, front: {}}
volumes: {db: {}}
`

// names checks that a service on one host reaches the database on another by
// name.
func names(s *scene) {
	first, second, third := s.Hosts[0], s.Hosts[1], s.Hosts[2]
	databases := dbtest.Image(s.T)
	archive := filepath.Join(s.dir, "databases.tar")
	s.command("docker", "save", "-o", archive, databases)
	s.must(first.Load(s.Context(), archive))
	s.must(second.Load(s.Context(), archive))

	begin := time.Now()
	s.must(first.Write(s.Context(), "/etc/supervisord/docker-compose.prod.yml", strings.ReplaceAll(shop, "IMAGE", databases)))
	ask := func(host, query string) func() string {
		return func() string {
			out, err := second.Exec(s.Context(), "docker", "exec", "app-1", "psql", "-h", host, "-tAc", query)
			if err != nil {
				return err.Error()
			}
			return strings.TrimPrefix(strings.TrimSpace(out), "1")
		}
	}
	s.eventually("the database answers by its name", 3*time.Minute, ask("db", "SELECT 1"))
	s.Logf("the backend reached a new database on another host after %s", time.Since(begin).Round(100*time.Millisecond))
	s.eventually("and by its alias", wait.Limit, ask("database", "SELECT 1"))

	// Both share a network, so each has a relay on the other's host.
	for h, want := range map[*hosts.Host]string{first: "gateway link-app", second: "gateway link-db", third: ""} {
		s.eventually("the relays of "+h.Name, wait.Limit, func() string {
			var got []string
			for name := range strings.FieldsSeq(s.exec(h, "docker", "ps", "--filter", "label=io.supervisord.relay", "--format", "{{.Names}}")) {
				if !strings.HasPrefix(name, "supervisord-vip-") {
					got = append(got, strings.TrimPrefix(name[:strings.LastIndex(name, "-")], "supervisord-"))
				}
			}
			if slices.Sort(got); strings.Join(got, " ") != want {
				return fmt.Sprintf("%q run, want %q", got, want)
			}
			return ""
		})
	}

	// A service outside the database's network cannot reach it, even by
	// address.
	address := strings.TrimSpace(s.exec(second, "sh", "-ec", `docker inspect -f '{{range $name, $n := .NetworkSettings.Networks}}{{if ne $name "0-supervisord"}}{{$n.IPAddress}}{{end}}{{end}}' $(docker ps -q --filter name=supervisord-link-db)`))
	for _, host := range []string{"db", address} {
		if out, err := second.Exec(s.Context(), "docker", "exec", "other-1", "psql", "-h", host, "-c", "SELECT 1"); err == nil {
			s.Errorf("a service of another network reached %s: %s", host, out)
		}
	}
	if out, err := third.Exec(s.Context(), "curl", "-sk", "--max-time", "3", "https://"+first.IP+":7947/"); err == nil {
		s.Errorf("a stranger got %q from the gateway", out)
	}

	// A connection survives when the daemons at both ends are killed.
	ended := make(chan string, 1)
	go func() { ended <- ask("db", "SELECT 1 FROM pg_sleep(4)")() }()
	time.Sleep(time.Second)
	s.must(first.KillDaemon(s.Context()))
	s.must(second.KillDaemon(s.Context()))
	if why := <-ended; why != "" {
		s.Errorf("invariant: a query across the end of both daemons: %s", why)
		s.Logf("the database's log:\n%s", s.exec(first, "sh", "-c", "docker logs --tail 30 db-1 2>&1"))
		s.Logf("%s:\n%s\n%s:\n%s", first.Name, first.Journal(s.Context(), 40), second.Name, second.Journal(s.Context(), 40))
	}
	s.eventually("new connections work", 5*time.Second, ask("db", "SELECT 1"))

	// Clients wait while the database restarts.
	stop := make(chan struct{})
	failed := make(chan string)
	go func() {
		var bad []string
		for n := 0; ; n++ {
			select {
			case <-stop:
				failed <- fmt.Sprintf("%d of %d connections failed: %s", len(bad), n, strings.Join(bad, "; "))
				return
			default:
				if why := ask("db", "SELECT 1")(); why != "" {
					bad = append(bad, why)
				}
			}
		}
	}()
	s.exec(first, "docker", "kill", "db-1")
	s.eventually("the database is back", wait.Limit, ask("db", "SELECT 1"))
	close(stop)
	s.Logf("while the database was killed and came back, %s", <-failed)

	// The cluster's file is an edit on a host.
	s.deploy(first, file, "--replace-project", "supervisord", "--overwrite", "docker-compose.prod.yml")
	s.eventually("all is well, and no relay is left", 3*time.Minute, s.healthy(s.Hosts...))
}
