package state_test

import (
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestPredecessors(t *testing.T) {
	type sites map[string]lbconfig.Ingress
	on := func(hosts ...string) lbconfig.Ingress { return lbconfig.Ingress{Hosts: hosts} }
	below := lbconfig.Ingress{Hosts: []string{"a"}, Paths: []string{"/api"}}
	for name, tc := range map[string]struct {
		before, after sites
		want          string
	}{
		"renamed":               {sites{"web": on("a")}, sites{"api": on("a", "b")}, "[web]"},
		"a host name moves":     {sites{"web": on("a", "b")}, sites{"web": on("b"), "api": on("a")}, "[web]"},
		"renamed below a path":  {sites{"web": on("a"), "old": below}, sites{"web": on("a"), "api": below}, "[old]"},
		"another host name":     {sites{"web": on("a")}, sites{"api": on("b")}, "[]"},
		"another protocol":      {sites{"web": on("a")}, sites{"api": {Hosts: []string{"a"}, Protocol: lbconfig.ProtocolGRPC}}, "[]"},
		"two sites are merged":  {sites{"web": on("a"), "admin": on("b")}, sites{"api": on("a", "b")}, "[]"},
		"it already has a site": {sites{"web": on("a"), "api": on("b")}, sites{"api": on("a", "b")}, "[]"},
	} {
		c := state.New()
		for n, all := range []sites{tc.before, tc.after} {
			spec := state.Spec{Hash: fmt.Sprint(n), Services: map[string]state.Service{}}
			for name, in := range all {
				spec.Services[name] = state.Service{Name: name, Hash: spec.Hash, Ingress: &in}
			}
			c, _ = state.Apply(c, c.Index+1, state.Proposal{Commands: []state.Command{state.SetSpec{Spec: spec, Base: c.Spec.Revision, By: "a test"}}})
		}
		var got []string
		for _, s := range c.Predecessors(c.Spec.Services["api"]) {
			got = append(got, s.Name)
		}
		if fmt.Sprint(got) != tc.want {
			t.Errorf("%s: got %v, want %s", name, got, tc.want)
		}
	}
}
