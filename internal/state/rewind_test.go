package state_test

import (
	"flag"
	"fmt"
	"path/filepath"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

func rewindAfter(cmd state.Command) func(*scene) string {
	return resultOf(cmd, func(c state.Cluster) string {
		scale, _ := c.Scales.Get("db")
		p, _ := c.Pairs.Get("db")
		i, _ := c.PrimaryOf("db")
		a, _ := c.Archives.Get("db")
		return fmt.Sprintf("rewound=%s; held=%t; primary=%s; sync=%s; standby=%s; lineage=%s; archiving=%t",
			scale.Rewind.Host, scale.Rewind.Held, i.Phase, p.Sync, p.Standby.Host, p.Lineage, len(a.Chains) > 0 && a.Chains[0].Open())
	})
}

func restorableArchive(s *scene) {
	s.Archive("c")
	s.Chain.Bases = []state.BaseBackup{{ID: "base"}}
}

func TestRewindHoldsOnlyDatabasesWithNewerData(t *testing.T) {
	marked := statetest.With(statetest.New, func(s *scene) {
		s.A.DiskMark = 9
		s.B.DiskMark = 9
	})
	expect := statetest.Rules(t, marked, rewindAfter(state.MarkDisk{Host: "a", Mark: 3, Lost: 9}))
	olderHost := func(s *scene) { s.B.Format = stateformat.Throughput - 1 }
	expect("only the mark is known to be old", "rewound=a; held=false; primary=ready; sync=on; standby=b;")
	expect("a standby, and no check of the data", "rewound=a; held=true; primary=draining; sync=on; standby=b;", olderHost)
	expect("an archive, and no check of the data", "held=true", olderHost, (*scene).NoStandby, restorableArchive)
	expect("no other copy", "rewound=a; held=false; primary=ready", olderHost, (*scene).NoStandby)
	expect("a delayed report", "later mark", func(s *scene) { s.A.DiskMark = 4 })

	expect = statetest.Rules(t, marked, rewindAfter(state.MarkDisk{Host: "b", Mark: 3, Lost: 9}))
	expect("the standby's host", "rewound=; held=false; primary=ready; sync=;")

	expect = statetest.Rules(t, marked, rewindAfter(state.AdvancePair{Service: "db", Version: 7, Step: state.StepRewound, Instance: "db-1.1"}))
	expect("behind the standby", "held=true; primary=draining")
	expect("a report from before a restore", "has changed", func(s *scene) { s.Pair.Version++ })

	expect = statetest.Rules(t, marked, rewindAfter(state.ReportRewind{Service: "db", Host: "a", Chain: "chain"}))
	expect("an open chain", "held=true; primary=draining", restorableArchive)
	expect("a closed chain", "has changed", restorableArchive, func(s *scene) { s.Chain.Closed = s.Time })

	assigned := statetest.With(marked, func(s *scene) { s.Primary.Phase = state.Assigned })
	expect = statetest.Rules(t, assigned, rewindAfter(state.ReportRewind{Service: "db", Host: "a", Instance: "db-1.1"}))
	expect("before the start", "rewound=a; held=true", (*scene).NoStandby, restorableArchive)
	expect("it has started", "have changed", restorableArchive, func(s *scene) { s.Primary.Phase = state.Ready })
	expect("the newer data is gone", "have changed", (*scene).NoStandby)
}

func TestRewindLastsUntilAnOperatorDecides(t *testing.T) {
	held := statetest.With(statetest.New, (*scene).Async, restorableArchive, func(s *scene) {
		s.DBScale.Rewind = state.Rewind{Host: "a", Held: true}
		s.Primary = state.Instance{}
	})
	expect := func(cmd state.Command, want string, changes ...func(*scene)) {
		t.Helper()
		statetest.Rules(t, held, rewindAfter(cmd))(state.Kind(cmd), want, changes...)
	}
	swapping := func(s *scene) {
		s.StartTask(state.TaskRestore, "a")
		s.Task.Storage = s.DB.Container.Mounts
	}
	next := held().Build().Spec
	next.Hash = "2"
	expect(state.SetSpec{Spec: next, Base: 1}, "held=true")
	expect(state.Place{Service: "db", Slot: 1, Host: "a", Revision: "1"}, "gone back in time")
	expect(state.RestartService{Service: "db"}, "held=true")
	expect(state.AcceptRewind{Service: "db"}, "rewound=; held=false; primary=; sync=; standby=; lineage=101; archiving=false")
	expect(state.AcceptRewind{Service: "web"}, "has not gone back")
	expect(state.SwitchPrimary{Service: "db", Force: true}, "rewound=;")
	expect(state.RemoveHost{Name: "a", Force: true, AbandonData: true}, "rewound=;", (*scene).NoStandby)
	expect(state.FinishTask{ID: "db.90", Service: "db"}, "rewound=;", swapping)
	expect(state.FinishTask{ID: "db.90", Service: "db"}, "archiving=false", swapping)
	expect(state.FinishTask{ID: "db.90", Service: "db"}, "archiving=false", swapping, func(s *scene) { s.Task.Backup = "db@latest" })
	expect(state.FinishTask{ID: "db.90", Service: "db", Error: "no space"}, "held=true", swapping)
}

var writeRewindLog = flag.Bool("write-rewind-log", false, "write testdata/v18-rewinds, which must never change again")

// commitRewinds accepts the rewind of a host, and then finds the database behind its archive.
func commitRewinds(commit func(...state.Command), c *state.Cluster) {
	s := statetest.With(statetest.New, restorableArchive)()
	spec := state.Spec{Hash: "1", Project: "acme", Services: map[string]state.Service{"db": s.DB}}
	host := state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 18}
	commit(state.CreateCluster{ID: "c1"}, host, state.SetSpec{Spec: spec, By: "root"})
	commit(state.Place{Service: "db", Slot: 1, Host: "a", Revision: "1"})
	commit(state.Observe{ID: state.InstanceID("db", 1, c.Index), Phase: state.Ready, Container: "k1"})
	commit(state.MarkDisk{Host: "a", Mark: 2})
	commit(state.MarkDisk{Host: "a", Mark: 1, Lost: 2})
	commit(state.AcceptRewind{Service: "db", By: "root"})
	chain := state.Chain{ID: "chain", Receiver: "a", Source: state.ChainSource{SegmentSize: 16 << 20}, Copies: []state.ChainCopy{{Target: "s3://wal"}}}
	commit(state.BeginChain{Service: "db", Host: "a", Chain: chain})
	commit(state.ReportRewind{Service: "db", Host: "a", Chain: "chain"})
}

func TestAcceptedDataCanGoBackAgain(t *testing.T) {
	if *writeRewindLog {
		keepOldLog(t, filepath.Join("testdata", "v18-rewinds"), commitRewinds)
	}
	l := &log{Cluster: state.New(), now: epoch}
	commitRewinds(func(cmds ...state.Command) { l.must(t, cmds...) }, &l.Cluster)
	if !l.HeldByRewind("db") {
		t.Error("the database may run")
	}
}
