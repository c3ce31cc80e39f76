package state_test

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// storeAt deploys db with its backups at an endpoint, and returns the warnings.
func (p *pruned) storeAt(endpoint string, keys ...string) string {
	old, hash := p.Spec, fmt.Sprint(p.Spec.Revision+1)
	b := &state.Backup{Engine: "postgres", To: []string{"s3://b"}, EncryptTo: keys, Keep: backup.Retention{Last: 5}}
	b.Continuous = &state.Continuous{Keep: time.Hour, BaseEvery: time.Hour}
	spec := state.Spec{Hash: hash, Services: map[string]state.Service{"db": {Name: "db", Hash: hash, Replicas: 1, Stateful: true, Backup: b}}}
	spec.Backup.S3Endpoint = endpoint
	p.commit(state.SetSpec{By: "root", Base: old.Revision, BackedUp: true, Spec: spec})
	p.finish()
	return strings.Join(p.RetentionWarnings(old, p.now), "\n")
}

func (p *pruned) backUpToBucket() string {
	p.commit(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a"})
	task, _ := p.Tasks.Get("db")
	record := &state.BackupRecord{Began: p.now, Copies: []string{"s3://b"}, Store: p.Spec.Backup.Store()}
	p.commit(state.FinishTask{ID: task.ID, Service: "db", Record: record})
	return task.Backup
}

func (p *pruned) archiveUntil(until time.Time) {
	p.commit(state.RecordWAL{Service: "db", Chain: "one", Copy: state.ChainCopy{Target: "s3://b", Start: 10, End: state.LSN(20 + p.index), Until: until}})
}

// newStored returns a cluster with a backup and a current archive at old.test.
func newStored(t *testing.T) (p *pruned, dump string) {
	p = &pruned{log: &log{Cluster: state.New(), now: epoch}, t: t}
	a := host("a")
	a.Format = stateformat.DataFacts
	p.commit(state.CreateCluster{ID: "c1"}, a)
	p.storeAt("https://old.test")
	dump = p.backUpToBucket()
	chain := state.Chain{ID: "one", Receiver: "a", Source: state.ChainSource{SegmentSize: 10}, Copies: []state.ChainCopy{{Target: "s3://b"}}}
	p.commit(state.BeginChain{Service: "db", Host: "a", Chain: chain})
	p.commit(state.RecordBase{Service: "db", Chain: "one", Base: &state.BaseBackup{ID: "b1", Start: 14, End: 15, Ended: p.now}})
	p.wait(time.Minute)
	p.archiveUntil(p.now)
	return p, dump
}

func (p *pruned) wantRecovery(want ...string) {
	p.t.Helper()
	var got []string
	for _, r := range p.RecoveryBackups("db", "a") {
		got = append(got, r.ID)
	}
	a, _ := p.Archives.Get("db")
	if !slices.Equal(got, want) || (len(a.Windows()) > 0) != slices.Contains(want, "db@latest") {
		p.t.Errorf("a recovery tries %v with the windows %v, want %v", got, a.Windows(), want)
	}
}

func (p *pruned) wanted() string {
	line, _ := p.BackupLines.Get("db")
	return line.Wanted
}

func TestChangeOfEndpoint(t *testing.T) {
	p, dump := newStored(t)
	for _, spelling := range []string{"http://OLD.test/", "https://old.test:443", "http://old.test:80"} {
		if warning := p.storeAt(spelling); warning != "" || p.wanted() != "" {
			t.Errorf("%s warns %q and wants %q", spelling, warning, p.wanted())
		}
	}
	if warning := p.storeAt("https://new.test"); !strings.Contains(warning, "old.test") || p.wanted() == "" {
		t.Errorf("the change warns %q and wants %q", warning, p.wanted())
	}
	p.wantRecovery()
	if a, _ := p.Archives.Get("db"); a.Chains[0].Open() {
		t.Error("the chain continues in another store")
	}
	for range 5 {
		p.wait(48 * time.Hour)
		p.backUpToBucket()
	}
	if p.wanted() != "" {
		t.Errorf("a backup is still wanted: %s", p.wanted())
	}
	p.pruneNow(0)
	p.wants(holds{state.HeldByAbsence: 2})
	p.storeAt("https://old.test")
	p.wantRecovery("db@latest", dump)
	p.commit(state.PruneNow{Service: "db", Revision: p.Spec.Revision, Absent: true})
	if p.wants(holds{}); p.Backups.Len() != 1 {
		t.Errorf("%d records remain, want 1", p.Backups.Len())
	}
}

func TestBackupDuringChangeOfEndpoint(t *testing.T) {
	p, _ := newStored(t)
	p.commit(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a"})
	task, _ := p.Tasks.Get("db")
	p.storeAt("https://new.test")
	p.commit(state.FinishTask{ID: task.ID, Service: "db", Record: &state.BackupRecord{Copies: []string{"s3://b"}, Store: "old.test"}})
	p.commit(state.RecordBase{Service: "db", Chain: "one", Base: &state.BaseBackup{ID: "b2", Start: 14, End: 15, Ended: epoch}})
	if p.wantRecovery(); p.wanted() == "" {
		t.Error("no backup is wanted in the new store")
	}
}

func TestChangeOfKeys(t *testing.T) {
	p, dump := newStored(t)
	warning := p.storeAt("https://old.test", "age1")
	if a, _ := p.Archives.Get("db"); !strings.Contains(warning, "encrypt_to") || p.wanted() == "" || a.Chains[0].Encrypts([]string{"age1"}) {
		t.Errorf("the change warns %q and wants %q; the archive is %+v", warning, p.wanted(), a)
	}
	p.wantRecovery("db@latest", dump)
}

// loseAndFindFiles removes all files from the store, and puts them back.
func (p *pruned) loseAndFindFiles(dump string) {
	r, _ := p.FindBackup(dump)
	p.commit(
		state.ReportBackups{Service: "db", Target: "s3://b", Store: "old.test", Missing: []string{dump}},
		state.ReportChainFiles{Service: "db", Chain: "one", Store: "old.test", Missing: []string{"b1"}, Gaps: []state.WALGap{{From: 10, To: 20}}})
	if p.wantRecovery(); !strings.Contains(p.wanted(), "missing") {
		p.t.Errorf("a backup is wanted because %q", p.wanted())
	}
	p.commit(
		state.ReportBackups{Service: "db", Target: "s3://b", Store: "old.test", Found: []state.FoundBackup{{ID: dump, Began: r.Began}}},
		state.ReportChainFiles{Service: "db", Chain: "one", Store: "old.test"})
	p.wantRecovery("db@latest", dump)
}

func TestMissingFilesMayReturn(t *testing.T) {
	p, dump := newStored(t)
	p.loseAndFindFiles(dump)
}

func TestWrongTimeThatHasPassedDoesNotBeatTheArchive(t *testing.T) {
	p, first := newStored(t)
	p.commit(state.CorrectTime{By: 12 * time.Hour})
	dump := p.backUpToBucket()
	taken, _ := p.FindBackup(dump)
	p.commit(state.CorrectTime{By: -12 * time.Hour})
	p.wantRecovery(dump, "db@latest", first)
	p.archiveUntil(p.now)
	p.commit(state.CorrectTime{By: 24 * time.Hour})
	p.wantRecovery("db@latest", dump, first)
	if r, _ := p.FindBackup(dump); !r.Began.Equal(taken.Began) {
		t.Errorf("the backup's time has changed from %s to %s", taken.Began, r.Began)
	}
}

func TestBaseBackupFromTheFutureExpires(t *testing.T) {
	p, _ := newStored(t)
	base := func(id string, ended time.Time) {
		p.commit(state.RecordBase{Service: "db", Chain: "one", Base: &state.BaseBackup{ID: id, Start: 14, End: 15, Ended: ended}})
		p.wait(50 * time.Minute)
		p.archiveUntil(p.now)
	}
	base("future", p.now.AddDate(1, 0, 0))
	base("b2", p.now)
	base("b3", p.now)
	if !slices.ContainsFunc(p.ExpiredBases("db", p.now), func(e state.Expiry) bool { return e.ID == "future" && e.Hold == "" }) {
		t.Errorf("the expired base backups are %+v", p.ExpiredBases("db", p.now))
	}
}

var writeStoreLog = flag.Bool("write-store-log", false, "write testdata/v13-stores, which must never change again")

func TestWriteStoreLog(t *testing.T) {
	testenv.OnRequest(t, *writeStoreLog, "-write-store-log")
	p, dump := newStored(t)
	p.loseAndFindFiles(dump)
	p.commit(state.CorrectTime{By: -2 * time.Hour})
	p.storeAt("https://new.test", "age1")
	p.backUpToBucket()
	p.commit(state.PruneNow{Service: "db", Revision: p.Spec.Revision, Absent: true})
	p.storeAt("https://old.test")
	err := errors.Join(
		os.WriteFile("testdata/v13-stores.log", p.recorded.Bytes(), 0o644),
		os.WriteFile("testdata/v13-stores.state.json", []byte(indented(t, bytesOf(t, p.Cluster))+"\n"), 0o644))
	if err != nil {
		t.Fatal(err)
	}
}
