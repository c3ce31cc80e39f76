//go:build hosts

package hosts_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// TestPublicAddress runs three hosts in three zones behind DNS records in BIND.
func TestPublicAddress(t *testing.T) {
	testenv.Full(t)
	s := bootWith(t, 3, false)
	s.install()
	first := s.Hosts[0]
	dns := testenv.StartNameServer(t, first.IP[:strings.LastIndex(first.IP, ".")]+".1")
	s.onAll(func(ctx context.Context, h *hosts.Host) error {
		_, err := h.Exec(ctx, "sh", "-ec", `echo "SUPERVISORD_LABEL=zone=$1,public_ipv4=$2" >>/etc/default/supervisord; echo "$3" >/root/tsig; install -m 600 /root/tsig /etc/supervisord/`,
			"sh", h.Name, h.IP, testenv.NameServerKey)
		return err
	})
	s.must(first.Write(s.Context(), "/etc/supervisord/docker-compose.prod.yml", file+fmt.Sprintf(`x-supervisor:
  public_address:
    names: [example.test]
    rfc2136: {server: %q, zone: example.test, key_name: svd, key_file: /etc/supervisord/tsig}
`, dns.Address)))
	join := strings.Fields(s.exec(first, "supervisord", "init", "--token-hosts", "2"))
	for _, h := range s.Hosts[1:] {
		s.exec(h, join...)
	}
	published := func(what string, want ...*hosts.Host) {
		var ips []string
		for _, h := range want {
			ips = append(ips, h.IP)
		}
		took := s.eventually(what, 5*time.Minute, func() string {
			got := dns.Lookup(t, "example.test")
			if got == "" && what != "all hosts are published" {
				t.Fatal("the name has no address")
			}
			if got != strings.Join(ips, " ") {
				return "clients get " + got
			}
			return ""
		})
		t.Logf("%s after %s", what, took.Round(100*time.Millisecond))
	}
	s.eventually("three voters", 3*time.Minute, s.voters(3))
	s.eventually("spread evenly", 3*time.Minute, s.spread(replicas/3))
	published("all hosts are published", s.Hosts...)
	for _, h := range s.Hosts {
		s.eventually("requests stay in the zone", 3*time.Minute, s.servesLocally(h))
	}

	gone := s.leader()
	s.must(gone.Kill(s.Context()))
	published("the killed leader is withdrawn", s.without(gone)...)
	s.must(gone.PowerOn(s.Context()))
	published("the host is published again", s.Hosts...)

	broken := s.without(s.leader())[0]
	s.exec(broken, "systemctl", "mask", "--now", "nginx")
	published("the host without nginx is withdrawn", s.without(broken)...)
}

// servesLocally returns a check that a host's nginx sends all of 20 consecutive requests to
// the host's own instances.
func (s *scene) servesLocally(h *hosts.Host) func() string {
	return func() string {
		own := strings.Fields(s.exec(h, "docker", "ps", "--format", "{{.Names}} {{.ID}}"))
		out, err := h.Exec(s.Context(), "sh", "-ec", `for n in $(seq 20); do curl -sf -m 30 -o /dev/null -w '%header{x-instance}\n' http://127.0.0.1/; done`)
		served := strings.Fields(out)
		if err != nil || len(served) != 20 || slices.ContainsFunc(served, func(name string) bool { return !slices.Contains(own, name) }) {
			return fmt.Sprintf("%v served, %s runs %v: %v", served, h.Name, own, err)
		}
		return ""
	}
}
