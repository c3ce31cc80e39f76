package state_test

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestDropIn(t *testing.T) {
	const mib = 1 << 20
	type sizes struct{ rows, bytes int64 }
	for _, c := range []struct {
		name      string
		from, to  sizes
		maxDrop   float64
		uncounted bool
		want      bool
	}{
		{name: "growth", from: sizes{100, mib}, to: sizes{200, 2 * mib}},
		{name: "exactly half", from: sizes{100, mib}, to: sizes{50, mib / 2}},
		{name: "most rows", from: sizes{100, mib}, to: sizes{49, mib}, want: true},
		{name: "most bytes", from: sizes{100, mib}, to: sizes{100, mib / 4}, want: true},
		{name: "a few rows of a tiny database", from: sizes{8, 4000}, to: sizes{2, 1000}},
		{name: "all rows of a tiny database", from: sizes{3, 4000}, to: sizes{0, 4000}, want: true},
		{name: "still empty", from: sizes{0, 4000}, to: sizes{0, 4000}},
		{name: "rows not counted", from: sizes{100, mib}, to: sizes{0, mib}, uncounted: true},
		{name: "rows not counted and bytes lost", from: sizes{100, mib}, to: sizes{0, 4000}, uncounted: true, want: true},
		{name: "a stricter limit", from: sizes{100, mib}, to: sizes{80, mib}, maxDrop: 0.1, want: true},
		{name: "disabled", from: sizes{100, mib}, to: sizes{0, 4000}, maxDrop: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := withBackup(t)
			l.Spec.BackupOf("web").MaxDrop = c.maxDrop
			r := state.BackupRecord{ID: "web-3", Service: "web", Rows: c.to.rows, Size: c.to.bytes}
			if drop := l.DropIn(r, true); drop != nil {
				t.Errorf("the first backup has the drop %+v", drop)
			}
			l.Backups = l.Backups.Put("web/web-1", state.BackupRecord{ID: "web-1", Service: "web", Began: epoch, Rows: c.from.rows, Size: c.from.bytes})
			l.Backups = l.Backups.Put("web/web-2", state.BackupRecord{ID: "web-2", Service: "web", Began: epoch.Add(time.Hour), Damaged: "checksum mismatch"})
			if drop := l.DropIn(r, !c.uncounted); (drop != nil) != c.want || (c.want && drop.Previous != "web-1") {
				t.Errorf("drop %+v, want one: %t", drop, c.want)
			}
		})
	}
}

// backUpRows takes a backup of web with the given number of rows and returns its ID.
func backUpRows(l *log, commit func(...state.Command), rows int64) string {
	commit(state.BeginTask{Kind: state.TaskBackup, Service: "web", Host: "a", By: "schedule"})
	task, _ := l.Tasks.Get("web")
	r := state.BackupRecord{Service: "web", Began: l.Time, Ended: l.Time, Rows: rows, Copies: []string{"/b"}}
	r.Drop = l.DropIn(r, true)
	commit(state.FinishTask{ID: task.ID, Service: "web", Record: &r})
	return task.Backup
}

func TestAcknowledgeDrop(t *testing.T) {
	l := withBackup(t)
	commit := func(cmds ...state.Command) { l.must(t, cmds...) }
	full, small, empty := backUpRows(l, commit, 1000), backUpRows(l, commit, 100), backUpRows(l, commit, 0)
	for range 1000 {
		backUpRows(l, commit, 0)
	}
	for _, id := range []string{full, small, empty} {
		if _, ok := l.FindBackup(id); !ok {
			t.Fatalf("%s was forgotten", id)
		}
	}
	for _, cmd := range []state.AcknowledgeDrop{{Backup: "none", By: "root"}, {Backup: full, By: "root"}, {Backup: small}} {
		if err := l.apply(cmd)[0]; !errors.Is(err, state.ErrRefused) {
			t.Errorf("%+v: %v", cmd, err)
		}
	}
	for _, id := range []string{small, empty} {
		if r, _ := l.OpenDrop("web"); r.ID != id {
			t.Fatalf("the open drop is %q, want %s", r.ID, id)
		}
		commit(state.AcknowledgeDrop{Backup: id, By: "root"}, state.AcknowledgeDrop{Backup: id, By: "again"})
	}
	if r, open := l.OpenDrop("web"); open {
		t.Errorf("%s still holds pruning", r.ID)
	}
}

var writeDropLog = flag.Bool("write-drop-log", false, "write testdata/v6-drops, which must never change again")

func TestWriteDropLog(t *testing.T) {
	testenv.OnRequest(t, *writeDropLog, "-write-drop-log")
	var written bytes.Buffer
	l := &log{Cluster: state.New(), now: epoch}
	commit := func(cmds ...state.Command) {
		entry, err := state.Encode(state.Proposal{At: l.now.Add(time.Second), Commands: cmds})
		if err != nil {
			t.Fatal(err)
		}
		written.Write(append(entry, '\n'))
		l.must(t, cmds...)
	}
	s := withBackup(t).Spec
	s.Backup = state.BackupSettings{S3VirtualHosted: true, S3RoleEndpoint: "http://127.0.0.1:1", StallTimeout: time.Minute}
	s.BackupOf("web").MaxDrop = 0.25
	commit(state.CreateCluster{ID: "c1"}, host("a"), state.SetSpec{Spec: s, Host: "a"})
	backUpRows(l, commit, 1000)
	commit(state.AcknowledgeDrop{Backup: backUpRows(l, commit, 100), By: "root"})
	commit(state.BeginTask{Kind: state.TaskRestoreTest, Service: "web", Host: "a", Backup: backUpRows(l, commit, 0), By: "schedule"})
	commit(state.PostponeRestoreTest{Service: "web"})
	if err := errors.Join(os.WriteFile("testdata/v6-drops.log", written.Bytes(), 0o644), os.WriteFile("testdata/v6-drops.state.json", bytesOf(t, l.Cluster), 0o644)); err != nil {
		t.Fatal(err)
	}
}
