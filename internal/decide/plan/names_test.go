package plan_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestBalanced(t *testing.T) {
	type services = map[string]string
	pair := services{"web": "front", "proxy": "front"}
	for _, tc := range []struct {
		name     string
		services services
		change   func(web *state.Service, spec *state.Spec)
		want     bool
	}{
		{"a service with a neighbor", pair, nil, true},
		{"a stateful service", pair, func(s *state.Service, _ *state.Spec) { s.Stateful = true }, true},
		{"no neighbor", services{"web": "front", "db": "data"}, nil, false},
		{"an external network", services{"web": "front"}, func(_ *state.Service, spec *state.Spec) {
			spec.Networks = map[string]state.Network{"f": {Name: "front", External: true}}
		}, true},
		{"the host's network", services{"web": "host", "proxy": "host"}, nil, false},
		{"a macvlan network", pair, func(_ *state.Service, spec *state.Spec) {
			spec.Networks = map[string]state.Network{"f": {Name: "front", Driver: "macvlan"}}
		}, false},
		{"dnsrr", pair, func(s *state.Service, _ *state.Spec) { s.EndpointMode = state.EndpointDNSRR }, false},
		{"a job", pair, func(s *state.Service, _ *state.Spec) { s.Job = &state.Job{} }, false},
		{"a database", pair, func(s *state.Service, _ *state.Spec) { s.Database = &state.Database{} }, false},
		{"a database with vip", pair, func(s *state.Service, _ *state.Spec) {
			s.Database, s.EndpointMode = &state.Database{}, state.EndpointVIP
		}, true},
		{"another data store", pair, func(s *state.Service, _ *state.Spec) {
			s.Container.Image = "mirror.test:5000/library/mongo:7@sha256:00"
		}, false},
		{"its name as host name", pair, func(s *state.Service, _ *state.Spec) { s.Container.Settings.Hostname = "web" }, false},
		{"a fixed address", pair, func(s *state.Service, _ *state.Spec) { s.Container.Networks[0].IPv4 = "10.1.0.2" }, false},
		{"a neighbor with a fixed address", pair, func(_ *state.Service, spec *state.Spec) {
			spec.Services["proxy"].Container.Networks[0].IPv4 = "10.1.0.2"
		}, false},
	} {
		spec := placed(tc.services).Spec
		if web := spec.Services["web"]; tc.change != nil {
			tc.change(&web, &spec)
			spec.Services["web"] = web
		}
		if got := plan.Balanced(spec, "web"); got != tc.want {
			t.Errorf("%s: got %t", tc.name, got)
		}
	}
}

func TestBalancedServiceIsLinkedAcrossHosts(t *testing.T) {
	c := placed(map[string]string{"web": "front", "proxy": "front"}, "proxy a ready", "web a ready", "web b ready")
	if links := plan.Links(c)["a"]; len(links) != 1 || !links[0].Shared || len(links[0].Instances) != 1 || links[0].Instances[0].Host != "b" {
		t.Errorf("got %+v, want a shared link to the instance on b", links)
	}
	c.Instances = c.Instances.Delete("web-2.1")
	if links := plan.Links(c)["a"]; len(links) > 0 {
		t.Errorf("without an instance elsewhere: %+v", links)
	}
}
