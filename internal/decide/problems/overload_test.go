package problems

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestOverloadNamesWhatIsHeld(t *testing.T) {
	for want, o := range map[string]Overload{
		"queues 40 of its requests;":                   {},
		"requests, mainly those for GET /archive/:id;": {Route: "GET /archive/:id"},
		"requests, mainly those from 192.0.2.7; ":      {Client: "192.0.2.7"},
	} {
		o.Held, o.WaitSeconds = 40, 2
		c := state.New()
		c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Format: state.Format})
		found := overloaded(View{Cluster: c, Host: "a", Facts: map[string]Facts{"a": {Overloads: map[string]Overload{"web": o}}}}, "web")
		if len(found) != 1 || !strings.Contains(found[0].Summary, want) {
			t.Errorf("got %+v, want %q", found, want)
		}
	}
}
