package pitr

import (
	"context"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestOtherHostsLookForAbsentFilesOfLostHost(t *testing.T) {
	for _, c := range []struct{ lost, absent bool }{{true, true}, {true, false}, {false, true}} {
		cluster, home := state.New(), state.Host{Name: "a", Format: state.Format}
		if c.lost {
			home.Lost = hour(1)
		}
		cluster.Spec.Services = map[string]state.Service{"db": {Name: "db", Stateful: true}}
		cluster.Hosts = cluster.Hosts.Put("a", home).Put("b", state.Host{Name: "b", Format: state.Format})
		cluster.Homes = cluster.Homes.Put("db", state.Home{Service: "db", Host: "a"})
		chain := state.Chain{ID: "one", Receiver: "a", Copies: []state.ChainCopy{{Target: "s3://b"}}, Bases: []state.BaseBackup{{Absent: c.absent}}}
		work := map[string]func(context.Context){}
		New(Options{Host: "b"}).addArchiveWork(work, cluster, state.Archive{Service: "db", Chains: []state.Chain{chain}}, hour(2))
		if (len(work) == 1) != (c.lost && c.absent) {
			t.Errorf("with %+v, host b has the work %v", c, work)
		}
	}
}
