//go:build hosts

package hosts_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// balancedStack has a client on the first host, and a backend with the given placement.
const balancedStack = `services:
  client:
    image: ` + image + `
    deploy: {placement: {constraints: [node.hostname == h1]}}
  backend:
    image: ` + image + `
    deploy: {replicas: 2, update_config: {monitor: 100ms}, placement: {%s}}
    x-ingress: {hosts: [_], port: 4000, health: {path: /admin/monitoring/health}}
`

// TestBalancedNames checks that the address of a name on one host leads to the instances on
// all hosts, wherever they move.
func TestBalancedNames(t *testing.T) {
	testenv.Full(t)
	s := bootWith(t, 2, false)
	s.install()
	first := s.Hosts[0]
	s.must(first.Write(s.Context(), "/etc/supervisord/docker-compose.prod.yml", "services: {client: {image: "+image+"}}\n"))
	s.exec(s.Hosts[1], strings.Fields(s.exec(first, "supervisord", "init"))...)
	s.eventually("the client runs", 3*time.Minute, s.serves(first, "client", 1))
	s.deploy(first, fmt.Sprintf(balancedStack, "max_replicas_per_node: 2"))

	const find = `docker inspect -f '{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' $(docker ps -q --filter name=supervisord-vip-backend)`
	const request = `curl -sf -m 30 -o /dev/null -w '%header{x-instance}\n' "http://$address:4000/" || echo failed`
	address := "address=" + strings.TrimSpace(s.exec(first, "sh", "-ec", find)) + "; "
	reachesBoth := func(prelude string) func() string {
		return func() string {
			out, err := first.Exec(s.Context(), "sh", "-c", prelude+"for n in 1 2 3 4; do "+request+"; done | sort -u")
			if err != nil || strings.Contains(out, "failed") || len(strings.Fields(out)) != 2 {
				return fmt.Sprintf("%q, %v", out, err)
			}
			return ""
		}
	}
	runsOnBoth := func() string {
		for _, h := range s.Hosts {
			if n := len(strings.Fields(s.exec(h, "docker", "ps", "-q", "--filter", "label=io.supervisord.service=backend"))); n != 1 {
				return fmt.Sprintf("%s runs %d instances", h.Name, n)
			}
		}
		return ""
	}
	s.eventually("each host has an instance", 3*time.Minute, runsOnBoth)
	s.eventually("the address leads to both", 3*time.Minute, reachesBoth(address))

	for _, constraint := range []string{"node.hostname == h2", "node.hostname == h1"} {
		s.exec(first, "sh", "-c", "rm -f /tmp/stop /tmp/stopped; ("+address+"until [ -e /tmp/stop ]; do "+request+"; sleep 0.05; done; touch /tmp/stopped) >/tmp/responses 2>&1 </dev/null &")
		s.deploy(first, fmt.Sprintf(balancedStack, "constraints: ["+constraint+"]"))
		s.eventually("the instances have moved", 3*time.Minute, func() string {
			if runsOnBoth() == "" {
				return "both hosts have an instance"
			}
			return s.serves(first, "backend", 2)()
		})
		s.eventually("the address leads to both", 3*time.Minute, reachesBoth(address))
		responses := s.exec(first, "sh", "-c", "touch /tmp/stop; until [ -e /tmp/stopped ]; do sleep 0.1; done; cat /tmp/responses")
		failed := strings.Count(responses, "failed")
		if s.Logf("moving to %s: %d of %d requests failed", constraint, failed, len(strings.Fields(responses))); failed > 0 {
			s.Errorf("invariant: requests failed:\n%s", first.Journal(s.Context(), 40))
		}
	}

	s.exec(first, "systemctl", "restart", "docker")
	s.eventually("the name works after a restart of the engine", 5*time.Minute, reachesBoth("address=$("+find+"); "))
}
