//go:build hosts

package hosts_test

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// TestRequestPath checks that requests avoid Docker's userland proxy with the installed
// unit and nginx's unprivileged workers.
func TestRequestPath(t *testing.T) {
	testenv.Full(t)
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

// TestDrainWaitsForRequestsFromOtherHosts holds a request that the kernel has forwarded to an
// application that exits as soon as it is signaled.
func TestDrainWaitsForRequestsFromOtherHosts(t *testing.T) {
	testenv.Full(t)
	s := bootWith(t, 2, false)
	s.install()
	first, second := s.Hosts[0], s.Hosts[1]
	s.exec(first, "mkdir", "-p", "/srv/shared")
	s.must(first.Copy(s.Context(), s.build(module+"test/e2e/testdata/app", "app", ""), "/srv/shared/app", "755"))
	s.must(first.Write(s.Context(), "/etc/supervisord/docker-compose.prod.yml", `services:
  web:
    image: `+image+`
    entrypoint: [/shared/app]
    environment: {PLAIN: "1"}
    volumes: ["/srv/shared:/shared"]
    x-ingress: {hosts: [_], port: 4000, drain: 10m, timeouts: {read: 10m}}
`))
	await := func(h *hosts.Host, script string) {
		s.eventually(script, 3*time.Minute, func() string {
			if _, err := h.Exec(s.Context(), "sh", "-ec", script); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	join := strings.Fields(s.exec(first, "supervisord", "init"))
	await(first, "curl -fs http://127.0.0.1/")
	want := s.exec(first, "curl", "-fs", "http://127.0.0.1/")
	s.exec(second, join...)
	await(second, "curl -fs http://127.0.0.1/")
	const connected = "ss -Htn state established 'dport >= :4000 and dport < :5000' | grep -q ."
	await(second, "! "+connected)
	s.exec(second, "systemd-run", "curl", "-s", "-o", "/root/response", "http://127.0.0.1/held?gate=/shared/gate")
	await(second, connected)
	s.exec(first, "systemd-run", "supervisord", "stop", "web")
	await(second, "! curl -fs http://127.0.0.1/")
	time.Sleep(5 * time.Second) // an idle instance would be stopped by now
	s.exec(first, "touch", "/srv/shared/gate")
	await(second, "test -s /root/response")
	if got := s.exec(second, "cat", "/root/response"); got != want {
		t.Errorf("the request got %q", got)
	}
	await(first, `test -z "$(docker ps -q -f name=web-1)"`)
}
