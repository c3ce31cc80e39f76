package state_test

import (
	"errors"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

var writeTimelineLog = flag.Bool("write-timeline-log", false, "write testdata/v9-timelines, which must never change again")

func archivedSpec(base uint64) state.SetSpec {
	s := pairSpec(base, true, "db")
	db := s.Spec.Services["db"]
	db.Backup = &state.Backup{Engine: "postgres", To: []string{"s3://b"}, Continuous: &state.Continuous{Keep: time.Hour}}
	s.Spec.Services["db"], s.Spec.Hash = db, "archived"
	return s
}

func TestChainFollowsTimelines(t *testing.T) {
	l := newPair(t)
	for _, name := range []string{"a", "b", "c"} {
		l.commit(state.RegisterHost{Name: name, Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 9})
	}
	l.commit(archivedSpec(l.Spec.Revision))
	wal := func(timeline uint32, end state.LSN) state.Command {
		return state.RecordWAL{Service: "db", Chain: "one", Timeline: timeline, Copy: state.ChainCopy{Target: "s3://b", End: end}}
	}
	base := func(id string, end state.LSN) state.Command {
		return state.RecordBase{Service: "db", Chain: "one", Base: &state.BaseBackup{ID: id, End: end}}
	}
	archive := func() state.Archive { a, _ := l.Archives.Get("db"); return a }
	h := state.Chain{ID: "one", Source: state.ChainSource{Timeline: 1, SegmentSize: 10}, Copies: []state.ChainCopy{{Target: "s3://b"}}}
	l.commit(state.BeginChain{Service: "db", Host: "a", Chain: h})
	l.commit(state.ReportArchiveServer{Service: "db", Host: "a", Server: state.ArchiveServer{Streaming: true}})
	l.commit(base("early", 50))
	l.commit(base("abandoned", 110))
	l.commit(wal(0, 120))
	l.commit(state.Fail{ID: l.primary().ID, Reason: "it crashed"})
	l.commit(state.SwitchPrimary{Service: "db", By: "root"})
	l.steps(state.StepPromoted)
	if archive().Server.Streaming {
		t.Error("the status of the old primary remains")
	}
	next := state.ContinueChain{Service: "db", Host: "a", Chain: "one", Timelines: []state.Timeline{{ID: 2, Start: 100}}}
	l.rejects(next, "is on b")
	next.Host = "b"
	l.commit(next)
	l.rejects(next, "does not continue")
	l.rejects(wal(0, 130), "another timeline")
	l.commit(base("late", 115))
	if h = archive().Chains[0]; h.Head().End != 100 || h.Bases[0].Damaged || !h.Bases[1].Damaged || !h.Bases[2].Damaged {
		t.Errorf("the chain has abandoned WAL: %+v", h)
	}
	l.commit(wal(2, 105))

	l.commit(state.AssignStandby{Service: "db", Host: "c", Version: l.pair().Version})
	l.synchronize()
	l.steps(state.StepLeave)
	l.commit(state.Fail{ID: l.primary().ID, Reason: "it crashed"})
	l.commit(state.SwitchPrimary{Service: "db", By: "root", Force: true})
	if archive().Chains[0].Open() {
		t.Error("the chain continues after a forced failover")
	}
}

func TestChainSkipsToALaterTimeline(t *testing.T) {
	l := &pairLog{T: t, Cluster: state.New(), now: epoch}
	l.commit(state.CreateCluster{ID: "c1"})
	l.commit(state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 9})
	l.commit(archivedSpec(0))
	h := state.Chain{ID: "one", Source: state.ChainSource{Timeline: 1, SegmentSize: 10}, Copies: []state.ChainCopy{{Target: "s3://b"}}}
	l.commit(state.BeginChain{Service: "db", Host: "a", Chain: h})
	l.commit(state.ContinueChain{Service: "db", Host: "a", Chain: "one", Timelines: []state.Timeline{{ID: 2, Start: 100}, {ID: 4, Start: 200}}})
	l.commit(state.RecordWAL{Service: "db", Chain: "one", Timeline: 4, Copy: state.ChainCopy{Target: "s3://b", End: 210}})
	l.commit(state.RecordBase{Service: "db", Chain: "one", Base: &state.BaseBackup{ID: "b", End: 205, Timeline: 4}})
	a, _ := l.Archives.Get("db")
	if h = a.Chains[0]; h.TimelineAt(99).ID != 0 || h.TimelineAt(100).ID != 2 || h.TimelineEnd(2) != 200 || h.Bases[0].Damaged {
		t.Errorf("the chain is %+v", h)
	}
	if *writeTimelineLog {
		err := os.WriteFile("testdata/v9-timelines.log", l.entries.Bytes(), 0o644)
		if err := errors.Join(err, os.WriteFile("testdata/v9-timelines.state.json", bytesOf(t, l.Cluster), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
}
