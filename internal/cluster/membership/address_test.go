package membership

import (
	"net"
	"testing"
)

func TestFirstHostPrefersAPrivateAddress(t *testing.T) {
	on := func(flags net.Flags, addresses ...string) link {
		l := link{name: addresses[0], flags: flags}
		for _, a := range addresses {
			l.addresses = append(l.addresses, net.ParseIP(a))
		}
		return l
	}
	const public = "203.0.113.7"
	outer := on(net.FlagRunning, public, "10.19.0.5")
	private := on(net.FlagRunning, "10.0.0.2")
	tunnel := on(net.FlagRunning|net.FlagPointToPoint, "10.8.0.1")
	down := on(0, "10.1.0.2")
	docker := on(net.FlagRunning, "172.17.0.1")
	docker.bridge = true
	for _, tc := range []struct {
		outbound, want string
		links          []link
	}{
		{public, "10.0.0.2", []link{outer, docker, tunnel, down, private}},
		{public, public, []link{outer, docker, tunnel, down}},
		{"192.168.0.2", "192.168.0.2", []link{private, on(net.FlagRunning, "192.168.0.2")}},
	} {
		if got := networkOf(net.ParseIP(tc.outbound), tc.links).Preferred(); got.String() != tc.want {
			t.Errorf("%v: got %s, want %s", tc.links, got, tc.want)
		}
	}
}
