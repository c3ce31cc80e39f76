package state_test

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

var writeArchiveLog = flag.Bool("write-archive-log", false, "write testdata/v8-archives, which must never change again")

// TestArchive follows a continuous backup through a gap, a second chain and its retention.
func TestArchive(t *testing.T) {
	var written bytes.Buffer
	l := &log{Cluster: state.New(), now: epoch}
	commit := func(cmds ...state.Command) {
		t.Helper()
		entry, err := state.Encode(state.Proposal{At: l.now.Add(time.Second), Commands: cmds})
		if err != nil {
			t.Fatal(err)
		}
		written.Write(append(entry, '\n'))
		l.must(t, cmds...)
	}
	second := func(n int) time.Time { return epoch.Add(time.Duration(n) * time.Second) }
	begin := func(id string) state.Command {
		h := state.Chain{ID: id, Receiver: "a", Source: state.ChainSource{System: "1", Timeline: 1, SegmentSize: 10}, Copies: []state.ChainCopy{{Target: "s3://b"}}}
		return state.BeginChain{Service: "db", Host: "a", Chain: h}
	}
	// The server writes one byte of WAL each second.
	wal := func(id string, start, end int) state.Command {
		return state.RecordWAL{Service: "db", Chain: id, Copy: state.ChainCopy{Target: "s3://b", Start: state.LSN(start), End: state.LSN(end), Until: second(end)}}
	}
	base := func(chain, id string, end int) state.Command {
		return state.RecordBase{Service: "db", Chain: chain, Base: &state.BaseBackup{ID: id, Start: state.LSN(end - 1), End: state.LSN(end), Ended: second(end), Copies: []string{"s3://b"}}}
	}
	windows := func(want ...int) {
		t.Helper()
		a, _ := l.Archives.Get("db")
		var got []int
		for _, w := range a.Windows() {
			got = append(got, int(w.From.Sub(epoch).Seconds()), int(w.To.Sub(epoch).Seconds()))
		}
		if !slices.Equal(got, want) {
			t.Errorf("the windows are %v, want %v", got, want)
		}
	}
	s, a := spec("1"), host("a")
	db := s.Services["db"]
	db.Backup = &state.Backup{Engine: "postgres", To: []string{"s3://b"}, Continuous: &state.Continuous{Keep: time.Hour, BaseEvery: time.Minute, Buffer: 1 << 30}}
	s.Services["db"], a.Format = db, 8
	commit(state.CreateCluster{ID: "c1"}, a, state.SetSpec{Spec: s, Host: "a"})
	commit(state.ReportArchiveServer{Service: "db", Host: "a", Server: state.ArchiveServer{Installed: true}}, begin("one"), wal("one", 10, 12), base("one", "b1", 15))
	if l.Recoverable("db") {
		t.Error("a base backup counts before its WAL is uploaded")
	}
	commit(wal("one", 10, 30))
	windows(15, 29)

	// The spool has lost a segment.
	commit(wal("one", 40, 50))
	windows(15, 29)
	commit(base("one", "b2", 55), wal("one", 40, 80))
	windows(15, 29, 55, 79)
	for at, want := range map[int]bool{14: false, 15: true, 29: true, 30: false, 54: false, 79: true, 85: true} {
		if _, got := l.FindBackup(state.Point{Service: "db", At: second(at)}.ID()); got != want {
			t.Errorf("second %d can be restored: %t, want %t", at, got, want)
		}
	}

	commit(state.BeginTask{Kind: state.TaskRestoreTest, Service: "db", Host: "a", Backup: "db@latest", By: "schedule"})
	task, _ := l.Tasks.Get("db")
	commit(state.RecordReplay{Service: "db", Chain: "one", Verified: "b2", Gaps: []state.WALGap{{From: 70, To: 75, After: second(70)}}})
	commit(state.FinishTask{ID: task.ID, Service: "db", Error: "a gap", Damaged: true})
	windows(15, 29, 55, 69)
	commit(state.CloseChain{Service: "db", Host: "a", Chain: "one", Reason: "its replication slot is gone"}, begin("two"), wal("two", 90, 100), base("two", "b3", 95))
	if all := l.RecoveryBackups("db", "a"); len(all) != 1 || all[0].ID != "db@latest" || !all[0].Began.Equal(second(100)) {
		t.Errorf("a recovery would use %+v", all)
	}
	commit(state.ExpireBases{Service: "db", Chain: "one", Bases: []string{"b1"}}, state.ForgetBases{Service: "db", Chain: "one", Bases: []string{"b1", "b2"}})
	windows(55, 69, 95, 99)

	if *writeArchiveLog {
		if err := errors.Join(os.WriteFile("testdata/v8-archives.log", written.Bytes(), 0o644), os.WriteFile("testdata/v8-archives.state.json", bytesOf(t, l.Cluster), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	l.refused(t, "progressed further", wal("two", 90, 95))
	l.must(t, state.BeginTask{Kind: state.TaskRestore, Service: "db", Host: "a", Backup: state.Point{Service: "db", At: second(60)}.ID(), By: "root"})
	l.refused(t, "in progress", state.ExpireBases{Service: "db", Chain: "one", Bases: []string{"b2"}})
}
