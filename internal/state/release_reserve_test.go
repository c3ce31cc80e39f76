package state_test

import (
	"flag"
	"path/filepath"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

var writeReserveLog = flag.Bool("write-reserve-log", false, "write testdata/v18-reserve, which must never change again")

// commitReserve holds an instance in reserve, and reinstates it after a rollback.
func commitReserve(commit func(...state.Command), c *state.Cluster) {
	spec := func(hash string) state.Spec {
		return state.Spec{Hash: hash, Project: "acme", Services: map[string]state.Service{"web": {Name: "web", Hash: hash, Replicas: 1}}}
	}
	host := state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 18}
	commit(state.CreateCluster{ID: "c1"}, host, state.SetSpec{Spec: spec("1"), By: "root"})
	commit(state.Place{Service: "web", Slot: 1, Host: "a", Revision: "1"})
	web := state.InstanceID("web", 1, c.Index)
	commit(state.Observe{ID: web, Phase: state.Ready, Container: "k1"}, state.FinishRollout{Revision: 1})
	commit(state.SetSpec{Spec: spec("2"), By: "root", Base: 1}, state.Drain{ID: web, Reserve: true})
	commit(state.ConfirmRoutes{Host: "a", Index: c.Index})
	commit(state.RollBack{Revision: 2, To: 1}, state.Reinstate{ID: web, Why: "a rollback"})
}

func TestReserveIsReinstatedOnlyAfterRollback(t *testing.T) {
	if *writeReserveLog {
		keepOldLog(t, filepath.Join("testdata", "v18-reserve"), commitReserve)
	}
	l := &log{Cluster: state.New(), now: epoch}
	commitReserve(func(cmds ...state.Command) {
		l.apply(cmds...)
		for i := range l.Of("web") {
			if !i.Reserve {
				l.refused(t, "not in reserve", state.Reinstate{ID: i.ID})
				continue
			}
			l.refused(t, "newer definition", state.Reinstate{ID: i.ID})
			if l.Unrouted(i, "a") {
				t.Error("an instance in reserve may be stopped")
			}
		}
	}, &l.Cluster)
}
