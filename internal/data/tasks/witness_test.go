package tasks

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
)

// newSigningFixture returns a fixture whose next backup is signed, and is later than its ledger.
func newSigningFixture(t *testing.T) *restoreFixture {
	f := newRestoreFixture(t)
	f.runner.Signer = func(context.Context) (backup.Signer, error) { return backup.NewSigner(make([]byte, 32)) }
	time.Sleep(time.Second)
	return f
}

func (f *restoreFixture) files() (names []string) {
	f.t.Helper()
	for _, dir := range f.dirs {
		found, err := filepath.Glob(filepath.Join(dir, "c", "db", "*"))
		if err != nil {
			f.t.Fatal(err)
		}
		names = append(names, found...)
	}
	return names
}

func (f *restoreFixture) hasArchive(id string) bool {
	_, err := os.Stat(filepath.Join(f.dirs[0], "c", "db", id+".sql.zst"))
	return err == nil
}

func (f *restoreFixture) prune(id string) state.FinishTask {
	f.t.Helper()
	f.commit(state.BeginTask{Kind: state.TaskPrune, Service: "db", Host: "a", Backups: []string{id}})
	task, _ := f.c.Tasks.Get("db")
	return f.finish(&work{task: task, progress: &backup.Progress{}})
}

func TestCloneDeletesNothing(t *testing.T) {
	for name, diverge := range map[string]func(f *restoreFixture){
		"the original has a later backup": func(f *restoreFixture) { f.takeBackup() },
		"the original is writing a backup": func(f *restoreFixture) {
			id := f.takeBackup().ID
			for _, dir := range f.dirs {
				if err := os.Remove(filepath.Join(dir, "c", "db", id+".json")); err != nil {
					f.t.Fatal(err)
				}
			}
		},
		"only the machine differs": func(f *restoreFixture) { f.runner.Machine = "clone" },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newSigningFixture(t)
				f.runner.Machine = "original"
				shared := f.takeBackup().ID
				snapshot := f.c
				diverge(f)
				f.c = snapshot
				time.Sleep(time.Second)
				before := f.files()
				if cmd := f.prune(shared); len(cmd.Removed) > 0 || cmd.Error != "" || !f.c.Unreconciled() {
					t.Errorf("the prune ended with %+v, and the problem is raised: %t", cmd, f.c.Unreconciled())
				}
				f.takeBackup()
				if after := f.files(); slices.ContainsFunc(before, func(name string) bool { return !slices.Contains(after, name) }) {
					t.Errorf("the files were %v, and are %v", before, after)
				}
			})
		})
	}
}

func TestReconciledStateLeavesUnknownBackups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newSigningFixture(t)
		snapshot := f.c
		unknown := f.takeBackup().ID
		f.c = snapshot
		time.Sleep(time.Second)
		f.takeBackup()
		f.commit(state.ReconcileBackups{By: "root"})
		f.takeBackup()
		if cmd := f.prune(f.backup); len(cmd.Removed) != 1 || f.hasArchive(f.backup) || !f.hasArchive(unknown) || f.c.Unreconciled() {
			t.Errorf("the prune ended with %+v, and the files are %v", cmd, f.files())
		}
	})
}

// Whoever can write to a target must not be able to stop the pruning.
func TestBackupWithAnotherSignatureIsNoEvidence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newSigningFixture(t)
		snapshot, own := f.c, f.runner.Signer
		f.runner.Signer = func(context.Context) (backup.Signer, error) { return backup.NewSigner(slices.Repeat([]byte{1}, 32)) }
		forged := f.takeBackup().ID
		f.c, f.runner.Signer = snapshot, own
		time.Sleep(time.Second)
		if f.takeBackup(); f.c.Unreconciled() || !f.hasArchive(forged) {
			t.Errorf("the problem is raised: %t, and the files are %v", f.c.Unreconciled(), f.files())
		}
	})
}

// lagging is a follower that has not applied its own result yet, whose response was lost.
type lagging struct {
	*shared
	stale state.Cluster
}

func (l lagging) Current() (state.Cluster, <-chan struct{}) { return l.stale, nil }

func (l lagging) Propose(ctx context.Context, cmds ...state.Command) error {
	return errors.Join(l.shared.Propose(ctx, cmds...), l.shared.Propose(ctx, cmds...))
}

func TestRejectedResultLeavesTheBackupToTheSweep(t *testing.T) {
	for name, recorded := range map[string]bool{"an earlier attempt was committed": true, "the task was canceled": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newSigningFixture(t)
				w := f.begin(state.TaskBackup, "")
				cmd, _ := f.runner.do(t.Context(), f.c, w)
				if !recorded {
					f.commit(state.FinishTask{ID: w.task.ID, Service: "db", Error: "its host is lost"})
				}
				f.runner.Cluster = lagging{f.shared, f.c}
				if !f.runner.report(t.Context(), f.c, w, cmd) || !f.hasArchive(w.task.Backup) {
					t.Fatalf("after the report, the files are %v", f.files())
				}
				f.runner.Cluster = f.shared
				if f.takeBackup(); f.hasArchive(w.task.Backup) != recorded || f.c.Unreconciled() {
					t.Errorf("after the next backup, the files are %v, and the problem is raised: %t", f.files(), f.c.Unreconciled())
				}
			})
		})
	}
}
