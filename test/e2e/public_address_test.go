package e2e_test

import (
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestPublicAddressFollowsTheHostsLabel(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	dns := testenv.StartNameServer(t, "127.0.0.1", "www A 198.51.100.7")
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	if err := s.WriteCompose(fmt.Sprintf(`services:
  shop:
    image: %s
    deploy: {replicas: 0}
    x-ingress: {hosts: [www.example.test], port: 4000}
x-supervisor:
  public_address:
    names: [www.example.test]
    rfc2136: {server: %q, zone: example.test, key_name: svd, key_file: %s}
`, image, dns.Address, dns.KeyFile)); err != nil {
		t.Fatal(err)
	}
	for _, ip := range []string{"192.0.2.1", "192.0.2.2"} {
		s.Flags = []string{"--label", "public_ipv4=" + ip}
		if err := s.Start(s.ctx); err != nil {
			t.Fatal(err)
		}
		s.eventually("the records follow", func() string {
			if got := dns.Lookup(t, "www.example.test"); got != ip+" 198.51.100.7" {
				return "clients get " + got
			}
			return ""
		})
		s.event(state.EventAddressPublished, "the public address points to")
		if status, err := s.Client.Status(s.ctx); err != nil || !status.Hosts[0].Public {
			t.Errorf("hosts %+v: %v", status.Hosts, err)
		}
		if err := s.Stop(); err != nil {
			t.Fatal(err)
		}
	}
}
