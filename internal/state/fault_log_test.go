package state_test

import (
	"flag"
	"path/filepath"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

var writeFaultLog = flag.Bool("write-fault-log", false, "write testdata/v19-faults, which must never change again")

func commitFault(commit func(...state.Command), c *state.Cluster) {
	spec := state.Spec{Hash: "1", Project: "acme", Services: map[string]state.Service{"web": {Name: "web", Hash: "1", Replicas: 1}}}
	host := state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 19}
	commit(state.CreateCluster{ID: "c1"}, host, state.SetSpec{Spec: spec, By: "root"})
	commit(state.Place{Service: "web", Slot: 1, Host: "a", Revision: "1"})
	commit(state.Fail{ID: state.InstanceID("web", 1, c.Index), Reason: "any wording", Fault: state.FaultDiskFull})
}

func TestFailureKeepsItsFault(t *testing.T) {
	if *writeFaultLog {
		keepOldLog(t, filepath.Join("testdata", "v19-faults"), commitFault)
	}
	l := &log{Cluster: state.New(), now: epoch}
	commitFault(func(cmds ...state.Command) { l.must(t, cmds...) }, &l.Cluster)
	if f, _ := l.Failures.Get("web"); f.LastFault() != state.FaultDiskFull {
		t.Errorf("the fault is %s", f.LastFault())
	}
}
