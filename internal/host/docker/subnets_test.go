package docker

import (
	"net/netip"
	"testing"
)

func TestSubnetsAvoidRoutes(t *testing.T) {
	// The routes lead to 0.0.0.0/0, 128.0.0.0/1, 10.0.0.0/8 and 172.16.0.7/32.
	used := parseRoutes(`Iface Destination Gateway Flags RefCnt Use Metric Mask MTU
eth0 00000000 010200C0 0003 0 0 0 00000000 0
tun0 00000080 010200C0 0003 0 0 0 00000080 0
eth1 0000000A 00000000 0001 0 0 0 000000FF 0
eth1 070010AC 00000000 0001 0 0 0 FFFFFFFF 0
`)
	s, err := ParseSubnets([]string{"10.213.0.0/16", "172.16.0.0/23"})
	got, _ := s.free(used)
	if err != nil || got != netip.MustParsePrefix("172.16.1.0/24") {
		t.Fatalf("the free subnet is %s: %v", got, err)
	}
	if next, ok := s.free(append(used, got)); ok {
		t.Errorf("%s is free although the ranges are used up", next)
	}
	for _, bad := range []string{"", "10.0.0.0", "10.0.0.0/25", "0.0.0.0/0", "127.0.0.0/16", "fd00::/16"} {
		if _, err := ParseSubnets([]string{bad}); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}
