package state_test

import (
	"flag"
	"path/filepath"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

var writeSilenceLog = flag.Bool("write-silence-log", false, "write testdata/v13-silence, which must never change again")

// commitSilence loses a host with an instance and a run of a job, lets it return, and later removes it.
func commitSilence(commit func(...state.Command), c *state.Cluster) {
	host := func(name string) state.Command {
		return state.RegisterHost{Name: name, Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 13}
	}
	first := state.Spec{Hash: "1", Project: "acme", Services: map[string]state.Service{"web": {Name: "web", Hash: "1", Replicas: 1}}}
	commit(state.CreateCluster{ID: "c1"}, host("a"), host("b"), state.SetSpec{Spec: first})
	commit(state.Place{Service: "web", Slot: 1, Host: "a", Revision: "1"})
	web := state.InstanceID("web", 1, c.Index)
	commit(state.Observe{ID: web, Phase: state.Ready, Container: "k1"})
	second := jobSpec(1, "2")
	second.Spec.Services["web"] = first.Services["web"]
	commit(second, state.Place{Service: "migrate", Slot: 1, Host: "a", Revision: "2"})
	commit(state.LoseHost{Name: "a", Why: "no contact"})
	commit(state.HostReturned{Name: "a"}, state.ReuseInstance{ID: web})
	commit(state.LoseHost{Name: "a", Why: "no contact"})
	commit(state.RemoveHost{Name: "a"})
}

func TestRunOnLostHostFailsOnlyWithItsRemoval(t *testing.T) {
	if *writeSilenceLog {
		keepOldLog(t, filepath.Join("testdata", "v13-silence"), commitSilence)
	}
	l := &log{Cluster: state.New(), now: epoch}
	commitSilence(func(cmds ...state.Command) {
		if run, _ := l.Jobs.Get("migrate"); run.Failures > 0 {
			t.Errorf("the run has failed before %+v", cmds)
		}
		for _, err := range l.apply(cmds...) {
			if err != nil {
				t.Fatal(err)
			}
		}
	}, &l.Cluster)
	if run, _ := l.Jobs.Get("migrate"); run.Failures != 1 || run.Why != "its host a was removed" {
		t.Errorf("the run is %+v", run)
	}
}
