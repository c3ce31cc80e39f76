package docker

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/network"

	"github.com/supervisord/supervisord/internal/state"
)

func reserving(addresses string) reservation {
	r := reservation{dynamic: 7}
	for text := range strings.FieldsSeq(addresses) {
		r.fixed = append(r.fixed, netip.MustParseAddr(text))
	}
	return r
}

func TestDynamicRangeExcludesFixedAddresses(t *testing.T) {
	for _, tc := range []struct{ subnet, declared, fixed, want string }{
		{"10.0.0.0/24", "", "10.0.0.2", "10.0.0.128/25"},
		{"10.0.0.0/24", "", "10.0.0.254", "10.0.0.0/25"},
		{"10.0.0.0/24", "", "10.0.0.2 10.0.0.254", "10.0.0.128/26"},
		{"10.0.0.0/24", "10.0.0.0/28", "10.0.0.2", "10.0.0.0/28"},
		{"10.0.0.0/24", "", "10.0.1.2 fd00::2", ""},
		{"10.0.0.0/29", "", "10.0.0.2", ""},
		{"fd00::/64", "", "fd00::2", "fd00::8000:0:0:0/96"},
	} {
		r, want := reserving(tc.fixed), state.Network{Pools: []state.Pool{{Subnet: tc.subnet, Range: tc.declared}}}
		created, added := r.applyTo(want)
		if got := created.Pools[0].Range; got != tc.want {
			t.Errorf("%+v: the range is %q", tc, got)
		}
		got := network.Summary{IPAM: *ipam(created), Labels: map[string]string{labelRanges: strings.Join(added, "\n")}}
		if keys := append(r.differences(want, got), reserving("").differences(want, got)...); len(keys) > 0 {
			t.Errorf("%+v: the created network differs in %q", tc, keys)
		}
		if keys := r.differences(want, network.Summary{IPAM: *ipam(want)}); len(keys) != len(added) {
			t.Errorf("%+v: a network from an earlier version differs in %q", tc, keys)
		}
	}
}

func TestOutgrownDynamicRangeIsADifference(t *testing.T) {
	r, want := reserving("10.0.0.2"), state.Network{Pools: []state.Pool{{Subnet: "10.0.0.0/28"}}}
	created, added := r.applyTo(want)
	r.dynamic = 13
	got := network.Summary{IPAM: *ipam(created), Labels: map[string]string{labelRanges: added[0]}}
	if keys := r.differences(want, got); len(keys) != 1 {
		t.Errorf("with %s for 13 addresses, the network differs in %q", added, keys)
	}
	created, _ = r.applyTo(want)
	if keys := r.differences(want, network.Summary{IPAM: *ipam(created)}); len(keys) > 0 {
		t.Errorf("the re-created network differs in %q", keys)
	}
}
