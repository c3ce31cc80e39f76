package state_test

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

var writeLedgerLog = flag.Bool("write-ledger-log", false, "write testdata/v9-ledgers, which must never change again")

// TestLedger follows a state that finds another copy's backups and WAL, and is then moved to another machine.
func TestLedger(t *testing.T) {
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
	held := func(want bool) {
		t.Helper()
		if got := l.HoldOnBackups("web") == state.HeldByOtherCopy; got != want {
			t.Fatalf("the backups of another service are held: %t, want %t", got, want)
		}
	}
	id := func(d time.Duration) string { return state.BackupID("db", epoch.Add(d), 7) }
	report := func(f state.UnknownFile) state.Command {
		f.Target, f.At = "s3://b", state.BackupTime(f.ID)
		return state.ReportUnknownFiles{Service: "db", Files: []state.UnknownFile{f}}
	}
	s, a := spec("1"), host("a")
	db := s.Services["db"]
	db.Backup = &state.Backup{Engine: "postgres", To: []string{"s3://b"}, Continuous: &state.Continuous{Keep: time.Hour}}
	s.Services["db"], a.Format = db, 9
	commit(state.CreateCluster{ID: "c1"}, a, state.SetSpec{Spec: s, Host: "a"})
	chain := state.Chain{ID: "one", Receiver: "a", Source: state.ChainSource{SegmentSize: 10}, Copies: []state.ChainCopy{{Target: "s3://b"}}}
	commit(state.BeginChain{Service: "db", Host: "a", Chain: chain}, state.ClaimBackup{Service: "db", Host: "a", Machine: "first"})
	commit(state.ClaimBackup{Service: "db", Host: "a", Machine: "first", ID: id(3 * time.Second)})
	known, ahead := report(state.UnknownFile{ID: id(3 * time.Second)}), report(state.UnknownFile{ID: id(time.Hour)})

	commit(ahead, report(state.UnknownFile{Chain: "one", Archive: true}))
	held(true)
	if archive, _ := l.Archives.Get("db"); !archive.Chains[0].Forked || archive.Chains[0].Open() || !archive.Chains[0].Head().Complete {
		t.Errorf("the chain continues: %+v", archive.Chains[0])
	}
	commit(state.ReconcileBackups{By: "root"})
	held(false)
	commit(state.ClaimBackup{Service: "db", Host: "a", Machine: "second"})
	held(true)
	commit(report(state.UnknownFile{ID: id(2 * time.Hour)}))
	if *writeLedgerLog {
		if err := errors.Join(os.WriteFile("testdata/v9-ledgers.log", written.Bytes(), 0o644), os.WriteFile("testdata/v9-ledgers.state.json", bytesOf(t, l.Cluster), 0o644)); err != nil {
			t.Fatal(err)
		}
	}

	l.must(t, state.ReconcileBackups{By: "root"})
	for _, cmd := range []state.Command{known, ahead, report(state.UnknownFile{ID: id(-time.Hour)}), report(state.UnknownFile{Chain: "one"})} {
		l.refused(t, "the state knows", cmd)
	}
	l.refused(t, "is forked", state.RecordWAL{Service: "db", Chain: "one", Copy: state.ChainCopy{Target: "s3://b", End: 5}})
	held(false)
}

// A backup from a wrong clock must neither be reported later nor hide the unknown backups before its time.
func TestLedgerStaysSmallAndExplainsEveryClaim(t *testing.T) {
	l := founded(t)
	ids := []string{state.BackupID("db", epoch.AddDate(1, 0, 0), 0)}
	l.must(t, state.ClaimBackup{Service: "db", Host: "a", ID: ids[0]})
	for range 200 {
		ids = append(ids, state.BackupID("db", l.now, l.index))
		l.must(t, state.ClaimBackup{Service: "db", Host: "a", ID: ids[len(ids)-1]})
	}
	for _, id := range ids {
		if !l.Explains("db", id) {
			t.Errorf("%s was claimed, but is unknown", id)
		}
	}
	if ledger, _ := l.Ledgers.Get("db"); len(ledger.Claimed)+len(ledger.Accepted) > 51 || l.Explains("db", state.BackupID("db", l.now, 9999)) {
		t.Errorf("the ledger is %+v", ledger)
	}
}
