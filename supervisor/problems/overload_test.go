package problems

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/supervisor/state"
)

func TestOverloadNamesThresholdsThatAddNoInstance(t *testing.T) {
	c := state.New()
	policy := &autoscale.Policy{Min: 1, Max: 9, Bands: autoscale.Bands{autoscale.CPU: {Above: 0.7, Below: 0.3}}}
	c.Spec.Services = map[string]state.Service{"web": {Name: "web", Autoscale: policy}}
	if limit, hint := overloadLimit(View{Cluster: c}, "web"); !strings.Contains(limit, "thresholds") || !strings.Contains(hint, "in_flight") {
		t.Errorf("got %q and %q", limit, hint)
	}
}

func TestOverloadNamesWhatIsHeld(t *testing.T) {
	for want, o := range map[string]Overload{
		"queues 40 of its requests;":                   {},
		"requests, mainly those for GET /archive/:id;": {Route: "GET /archive/:id"},
		"requests, mainly those from 192.0.2.7; ":      {Client: "192.0.2.7"},
	} {
		o.Held, o.WaitSeconds = 40, 2
		c := state.New()
		c.Hosts = c.Hosts.Put("a", state.Host{Name: "a"})
		found := overloaded(View{Cluster: c, Host: "a", Facts: map[string]Facts{"a": {Overloads: map[string]Overload{"web": o}}}}, "web")
		if len(found) != 1 || !strings.Contains(found[0].Summary, want) {
			t.Errorf("got %+v, want %q", found, want)
		}
	}
}
