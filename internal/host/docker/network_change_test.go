package docker

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/network"

	"github.com/supervisord/supervisord/internal/state"
)

func TestNetworkDifferences(t *testing.T) {
	// Docker has added a gateway, a default option and IPv6.
	existing := network.Summary{
		Driver: "bridge", EnableIPv6: true, Options: map[string]string{"mtu": "1400"},
		IPAM: network.IPAM{Driver: "default", Config: []network.IPAMConfig{{Subnet: "10.1.0.0/24", Gateway: "10.1.0.1"}, {Subnet: "fd00::/64"}}},
	}
	for _, c := range []struct {
		network           state.Network
		createdWith, want string
	}{
		{},
		{network: state.Network{Driver: "bridge", IPv6: true, Pools: []state.Pool{{Subnet: "FD00:0::/64"}, {Subnet: "10.1.0.0/24"}}}},
		{network: state.Network{External: true, Internal: true}},
		{network: state.Network{Internal: true, Driver: "macvlan", IPAMDriver: "dhcp"}, want: "driver internal ipam.driver"},
		{network: state.Network{Pools: []state.Pool{{Subnet: "10.2.0.0/24"}}}, want: "ipam.config[0]"},
		{network: state.Network{Pools: []state.Pool{{Subnet: "10.1.0.0/24", Gateway: "10.1.0.254"}}}, want: "ipam.config[0]"},
		{network: state.Network{Pools: []state.Pool{{Subnet: "10.1.0.0/24", Range: "10.1.0.0/25"}}}, want: "ipam.config[0]"},
		{network: state.Network{Options: map[string]string{"mtu": "9000"}, Labels: map[string]string{"team": ""}}, want: "driver_opts.mtu labels.team"},
		{createdWith: "driver_opts.mtu\nenable_ipv6", want: "driver_opts.mtu enable_ipv6"},
	} {
		existing.Labels = map[string]string{labelSettings: c.createdWith}
		if got := strings.Join(networkDifferences(c.network, existing), " "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestSettingsThatOlderEnginesDrop(t *testing.T) {
	spec := state.Spec{Services: map[string]state.Service{"web": {Container: state.Container{
		Settings: state.Settings{Annotations: map[string]string{"a": "b"}},
		Mounts:   []state.Mount{{Type: "volume", Source: "data", Target: "/data", Subpath: "web"}},
	}}}}
	for api, want := range map[string]int{"1.41": 2, "1.43": 1, "1.45": 0} {
		if got := unsupportedSettings(spec, api); len(got) != want {
			t.Errorf("API %s: got %q, want %d messages", api, got, want)
		}
	}
}
