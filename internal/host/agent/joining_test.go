package agent

import (
	"fmt"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestJoiningHostSkipsLoopbackOfOtherHosts(t *testing.T) {
	c := state.New()
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Address: "10.0.0.1"})
	if !predatesJoin(c, "b") || predatesJoin(c, "a") {
		t.Error("only a state without the host predates its join")
	}
	c.Hosts = c.Hosts.Put("b", state.Host{Name: "b", Address: "10.0.0.2"})
	c.Spec.Services = map[string]state.Service{}
	for _, name := range []string{"api", "idle", "web"} {
		c.Spec.Services[name] = state.Service{Name: name, Ingress: &lbconfig.Ingress{}}
	}
	for _, i := range []state.Instance{
		{Service: "api", Slot: 1, Address: "127.0.0.1:20001"},
		{Service: "web", Slot: 1, Address: "127.0.0.1:20002"},
		{Service: "web", Slot: 2, Address: "10.0.0.1:20003"},
	} {
		i.ID, i.Name = state.InstanceID(i.Service, i.Slot, 1), state.InstanceName(i.Service, i.Slot)
		i.Host, i.Phase = "a", state.Ready
		c.Instances = c.Instances.Put(i.ID, i)
	}
	for host, want := range map[string][]string{"a": {"api 1", "idle 0", "web 2"}, "b": {"idle 0", "web 1"}} {
		cfg, _ := Sites(c, nil, "", c.Time)
		var got []string
		for _, site := range withoutForeignLoopback(cfg, c, host).Sites {
			got = append(got, fmt.Sprint(site.Service, " ", len(site.Servers)))
		}
		if !slices.Equal(got, want) {
			t.Errorf("host %s has sites and server counts %q, want %q", host, got, want)
		}
	}
}
