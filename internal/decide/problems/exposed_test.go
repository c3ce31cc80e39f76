package problems

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestInstancesOnAPublicAddressAreReported(t *testing.T) {
	for address, want := range map[string]int{
		"203.0.113.7": 1, "2001:db8::1": 1, "10.0.0.1": 0, "127.0.0.1": 0, "100.64.0.1": 0, "198.18.0.1": 0, "": 0,
	} {
		c := state.New()
		c.Spec.Services = map[string]state.Service{"web": {Name: "web", Ingress: &lbconfig.Ingress{}}}
		c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Address: address, Format: state.Format})
		c.Hosts = c.Hosts.Put("b", state.Host{Name: "b", Address: "10.0.0.2", Format: state.Format})
		if got := Of(Find(View{Cluster: c, Connected: true}), "cluster"); len(got) != want || Worst(got) != state.SeverityInfo {
			t.Errorf("%q: got %+v", address, got)
		}
	}
}

func TestPlainTextNeedsASecondHost(t *testing.T) {
	c := state.New()
	c.Spec.Services = map[string]state.Service{"web": {Name: "web", Ingress: &lbconfig.Ingress{}}}
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Address: "203.0.113.7", Format: state.Format})
	if got := publicInstances(View{Cluster: c}); len(got) > 0 {
		t.Errorf("one host: %+v", got)
	}
	c.Hosts = c.Hosts.Put("b", state.Host{Name: "b", Address: "10.0.0.2", Format: state.Format})
	if got := publicInstances(View{Cluster: c}); len(got) != 1 || !strings.Contains(got[0].Summary, "on a cross a public network") {
		t.Errorf("two hosts: %+v", got)
	}
}
