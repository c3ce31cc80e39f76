package state_test

import (
	"errors"
	"flag"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

var writeExitLog = flag.Bool("write-exit-log", false, "write testdata/v15-exits, which must never change again")

// commitExits commits a first release in which an instance crashes and its successor exits cleanly.
func commitExits(commit func(...state.Command), c *state.Cluster) {
	commit(state.CreateCluster{ID: "c1"})
	for _, name := range []string{"a", "b", "c"} {
		commit(state.RegisterHost{Name: name, Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: stateformat.Work})
	}
	worker := state.Service{Name: "worker", Hash: "1", Replicas: 1}
	commit(state.SetSpec{By: "root", Spec: state.Spec{Hash: "1", Services: map[string]state.Service{"worker": worker}}})
	start := func() string {
		commit(state.Place{Service: "worker", Slot: 1, Host: "a", Revision: "1"})
		id := state.InstanceID("worker", 1, c.Index)
		commit(state.Observe{ID: id, Phase: state.Ready, Container: id})
		return id
	}
	crashed := start()
	commit(state.Fail{ID: crashed, Reason: "exit code 1"}, state.Gone{ID: crashed})
	exited := start()
	commit(state.ReportExit{ID: exited, Uptime: 11 * time.Second}, state.Gone{ID: exited})
	commit(state.ReportExit{ID: start(), Uptime: 11 * time.Second})
}

func logWithExits(t *testing.T) *log {
	l := &log{Cluster: state.New(), now: epoch}
	commitExits(func(cmds ...state.Command) { l.must(t, cmds...) }, &l.Cluster)
	return l
}

func TestCleanExitCountsAgainstNothing(t *testing.T) {
	if *writeExitLog {
		keepOldLog(t, filepath.Join("testdata", "v15-exits"), commitExits)
	}
	l := logWithExits(t)
	if f, failing := l.Failures.Get("worker"); failing {
		t.Errorf("the streak continues: %+v", f)
	}
	if n := l.Rollout.Failed["worker"]; n != 1 {
		t.Errorf("%d failures count against the release, want only the crash", n)
	}
	if slices.ContainsFunc(l.EventsAfter(0), func(e state.Event) bool { return e.Kind == state.EventInstanceGone }) {
		t.Error("an instance that has exited is reported as drained and stopped")
	}
	id, _, _ := l.Instances.First()
	if err := errors.Join(l.apply(state.ReportExit{ID: id})...); !errors.Is(err, state.ErrRefused) {
		t.Errorf("a second report: %v", err)
	}
}

func TestCleanExitDoesNotHideALaterCrash(t *testing.T) {
	l := logWithExits(t)
	old := l.on(t, "a", "worker", 2)
	l.must(t, state.Fail{ID: l.on(t, "b", "worker", 3), Reason: "exit code 1"})
	l.must(t, state.ReportExit{ID: old, Uptime: time.Minute})
	if f, _ := l.Failures.Get("worker"); f.Count != 1 {
		t.Errorf("the streak is %+v, want the crash", f)
	}
}

func TestCleanExitsDisplaceOnlyEachOther(t *testing.T) {
	l := logWithExits(t)
	// No series of one kind on one host is long enough to displace only itself.
	const others = 700
	for n := range others {
		l.must(t, state.Note{Event: state.Event{Kind: state.EventOrphanRemoved, Host: string(rune('A' + n))}})
	}
	for n := range 300 {
		id := l.on(t, []string{"a", "b", "c"}[n%3], "worker", 2)
		l.must(t, state.ReportExit{ID: id, Uptime: 11 * time.Second}, state.Gone{ID: id})
	}
	kept := slices.DeleteFunc(l.EventsAfter(0), func(e state.Event) bool { return e.Kind != state.EventOrphanRemoved })
	if len(kept) != others {
		t.Errorf("%d of %d other events are left", len(kept), others)
	}
}
