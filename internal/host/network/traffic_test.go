package network

import (
	"testing"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/state"
)

func TestOneUnreachableInstanceIsReported(t *testing.T) {
	c := state.New()
	c.Hosts = c.Hosts.Put("b", state.Host{Name: "b", Format: state.Format})
	link := plan.Link{Service: "db-ro", Instances: []state.Instance{{ID: "db-2.7", Name: "db-2", Host: "b"}}}
	for problem, want := range map[string]string{"": "", relay.NotProbed: "", "i/o timeout": "db-2 on b: i/o timeout"} {
		endpoints := []relay.EndpointStatus{{Instance: "db-1.3"}, {Instance: "db-2.7", Problem: problem}}
		if got := brokenPath(c, link, endpoints); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
