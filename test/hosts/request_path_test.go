//go:build hosts

package hosts_test

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/test/internal/hosts"
)

// TestRequestPath checks that requests avoid Docker's userland proxy with the installed
// unit and nginx's unprivileged workers.
func TestRequestPath(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes long")
	}
	s := bootWith(t, 2, false)
	s.install()
	first, second := s.Hosts[0], s.Hosts[1]
	s.must(first.Write(s.Context(), "/etc/supervisord/docker-compose.prod.yml", file))
	s.exec(first, "systemctl", "start", "supervisord")
	s.eventually("a single host", 3*time.Minute, s.bypassesProxy(first))

	// Docker restarts while the daemon is stopped, and another container gets an instance's address.
	s.exec(first, "sh", "-ec", `systemctl stop supervisord; systemctl restart docker
docker run -d --name other --network "$(docker network ls -q --filter type=custom)" `+image+`
ip=$(docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' other)
grep -F "$ip:4000" /etc/nginx/supervisord.d/instances
curl -fs --retry 10 --retry-connrefused "http://$ip:4000/"`)
	statuses := s.exec(first, "curl", "-s", "-o", "/dev/null", "-w", "%{http_code} ", "http://127.0.0.1/?n=[1-24]")
	if strings.Count(statuses, "502") != 24 {
		t.Fatalf("requests reached another container: %s", statuses)
	}
	s.exec(first, "systemctl", "start", "supervisord")
	s.eventually("after Docker's restart", 3*time.Minute, s.bypassesProxy(first))

	s.exec(first, "sh", "-ec", "docker rm -f other; systemctl stop supervisord")
	s.exec(second, strings.Fields(s.exec(first, "supervisord", "init"))...)
	s.eventually("a cluster", 3*time.Minute, s.healthy(s.Hosts...))
	s.eventually("both hosts have instances", 3*time.Minute, s.spread(replicas/2))
	for _, h := range s.Hosts {
		s.eventually("between hosts", 3*time.Minute, s.bypassesProxy(h))
	}
}

// bypassesProxy returns a check that a host's nginx reaches all instances while the userland
// proxies of the test hosts are suspended.
func (s *scene) bypassesProxy(through *hosts.Host) func() string {
	signal := func(name string) {
		for _, h := range s.Hosts {
			s.exec(h, "sh", "-c", "for pid in $(pidof docker-proxy); do kill -"+name+" $pid || :; done")
		}
	}
	return func() string {
		signal("STOP")
		defer signal("CONT")
		out, err := through.Exec(s.Context(), "sh", "-c",
			`curl -fsi --fail-early -m 5 "http://127.0.0.1/?n=[1-60]" | grep -i ^X-Instance | sort -u`)
		if err != nil {
			return err.Error()
		}
		if strings.Count(out, ":") != replicas {
			return "only these instances responded: " + out
		}
		return ""
	}
}
