package problems

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

func TestOnlyAHostBelowTheFloorIsTooOld(t *testing.T) {
	c := state.New()
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Format: stateformat.Floor})
	c.Hosts = c.Hosts.Put("b", state.Host{Name: "b", Format: stateformat.Floor - 1})
	if got := Find(View{Cluster: c, Connected: true}); len(got) != 1 || got[0].Key != HostTooOld || got[0].Subject != "host b" {
		t.Errorf("got %+v", got)
	}
}
