package agent

import (
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestHealthyInstancesInTheSameZoneAreNear(t *testing.T) {
	c := state.New()
	for name, zone := range map[string]string{"a": "east", "b": "east", "c": "west", "d": ""} {
		c.Hosts = c.Hosts.Put(name, state.Host{Name: name, Labels: map[string]string{state.LabelZone: zone}})
	}
	site := lbconfig.Site{Service: "web"}
	for _, i := range []state.Instance{{Host: "a", Address: "a1"}, {Host: "b", Address: "b1"}, {Host: "b", Address: "b2", Unhealthy: "503"}, {Host: "c", Address: "c1"}, {Host: "d", Address: "d1"}} {
		i.Phase = state.Ready
		c.Instances = c.Instances.Put(i.Address, i)
		site.Servers = append(site.Servers, lbconfig.Server{Address: i.Address})
	}
	for host, want := range map[string][]string{"a": {"a1", "b1"}, "c": {"c1"}, "d": nil} {
		var got []string
		for _, s := range withZone(lbconfig.Config{Sites: []lbconfig.Site{site}}, c, host).Sites[0].Servers {
			if s.Near {
				got = append(got, s.Address)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("near %s: got %v, want %v", host, got, want)
		}
	}
}
