package state_test

import (
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

var writeHooksLog = flag.Bool("write-hooks-log", false, "write the log with hooks, which must never change again")

func hookedSpec() state.Spec {
	hooks := []state.Hook{{Command: []string{"quiet"}, User: "7", Privileged: true, WorkingDir: "/app",
		Environment: []string{"KEY=hunter2"}}}
	web := state.Service{Name: "web", Hash: "w1", Replicas: 1, Container: state.Container{Image: "web", PostStart: hooks, PreStop: hooks}}
	return state.Spec{Hash: "1", Services: map[string]state.Service{"web": web}}
}

func commitHooks(commit func(...state.Command), c *state.Cluster) {
	commit(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "10.0.0.1", Format: stateformat.Work})
	commit(state.SetSpec{Spec: hookedSpec(), By: "root"}, state.Place{Service: "web", Slot: 1, Host: "a", Revision: "w1"})
	id, _, _ := c.Instances.First()
	commit(state.Observe{ID: id, Phase: state.Starting, Container: "c"}, state.FinishHooks{ID: id})
	commit(state.Drain{ID: id}, state.FinishHooks{ID: id, PreStop: true})
}

func TestHooksAreRecorded(t *testing.T) {
	if *writeHooksLog {
		keepOldLog(t, filepath.Join("testdata", "v15-hooks"), commitHooks)
	}
	l := &log{Cluster: state.New(), now: epoch}
	commitHooks(func(cmds ...state.Command) { l.must(t, cmds...) }, &l.Cluster)
	if _, i, _ := l.Instances.First(); !i.PostStartDone || !i.PreStopDone {
		t.Errorf("got %+v", i)
	}
	l.must(t, state.RegisterHost{Name: "b", Address: "10.0.0.2", Format: stateformat.Work - 1})
	if err := l.CanPropose(state.SetSpec{Spec: hookedSpec()}); !errors.Is(err, state.ErrOlderHosts) {
		t.Errorf("a host that would ignore the hooks does not prevent them: %v", err)
	}
}

func TestVariablesOfHooksAreRedacted(t *testing.T) {
	c := hookedSpec().Services["web"].Container
	if text := fmt.Sprint(c.Redacted()); strings.Contains(text, "hunter2") || c.PreStop[0].Environment[0] != "KEY=hunter2" {
		t.Errorf("invariant: got %s from %v", text, c)
	}
}
