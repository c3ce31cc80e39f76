package tasks

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestResticKeepsSnapshotsThatHaveNotExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newSigningFixture(t)
		retained := f.takeBackup().ID
		restic, repositories := f.withRestic()
		restic.snapshots = append(restic.snapshots,
			resticSnapshot{"retained", []string{retained}},
			resticSnapshot{"untagged", nil},
			resticSnapshot{"taken by an operator", []string{"manual"}},
			resticSnapshot{"tagged by an operator", []string{f.backup, "keep"}},
		)
		if cmd := f.prune(f.backup); cmd.Error != "" || !slices.Equal(restic.forgotten[repositories[0]], []string{"expired"}) {
			t.Errorf("the prune ended with %+v, and restic forgot %v", cmd, restic.forgotten)
		}
	})
}

func TestMissingResticRepositoryDoesNotBlockPruning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newSigningFixture(t)
		restic, repositories := f.withRestic()
		if err := os.Remove(filepath.Join(repositories[0], "config")); err != nil {
			t.Fatal(err)
		}
		if cmd := f.prune(f.backup); cmd.Error != "" || len(cmd.Removed) != 1 || len(restic.forgotten) != 1 {
			t.Errorf("the prune ended with %+v, and restic forgot %v", cmd, restic.forgotten)
		}
	})
}

func TestDumpIsPrunedWithoutAResticKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newSigningFixture(t)
		if cmd := f.prune(f.backup); cmd.Error != "" || f.hasArchive(f.backup) {
			t.Errorf("the prune ended with %+v, and left %v", cmd, f.files())
		}
	})
}

// lastCommand records the arguments of restic's last run.
type lastCommand struct {
	*fakeRestic
	argv []string
}

func (l *lastCommand) Run(ctx context.Context, dir string, c dump.Command) (int, error) {
	l.argv = c.Argv
	return l.fakeRestic.Run(ctx, dir, c)
}

func TestResticDoesNotRepackOnAFullDisk(t *testing.T) {
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=1m"); err != nil {
		testenv.Missing(t, "the right to mount a small disk: "+err.Error())
	}
	defer func() {
		if err := syscall.Unmount(disk, 0); err != nil {
			t.Error(err)
		}
	}()
	if err := os.WriteFile(filepath.Join(disk, "pack"), make([]byte, 1000<<10), 0o600); err != nil {
		t.Fatal(err)
	}
	f := newRestoreFixture(t)
	restic, _ := f.withRestic()
	last := &lastCommand{fakeRestic: restic}
	f.runner.Containers = last
	task := state.Task{Service: "db"}
	err := resticFormat{f.runner.hostTools}.withRepository(t.Context(), task, repositoryAt{target: disk}, func(r repository) error {
		return r.forget(t.Context(), f.c, sink.NewDir(disk), task)
	})
	if err != nil || !slices.Contains(last.argv, "--max-repack-size=0") {
		t.Errorf("got %v after %q, want a prune without repacking", err, last.argv)
	}
}

func TestResticKeepsARecordedSnapshotWhoseManifestHasJustVanished(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newSigningFixture(t)
		restic, repositories := f.withRestic()
		// The backup has failed in the second target, so its snapshot there is a leftover.
		b := state.BackupRecord{ID: state.BackupID("db", time.Now(), 98), Service: "db", Copies: []string{f.dirs[0]}}
		f.c.Backups = f.c.Backups.Put(state.BackupKey("db", b.ID), b)
		restic.snapshots = append(restic.snapshots, resticSnapshot{"recorded", []string{b.ID}})
		cmd := f.prune(f.backup)
		for n, want := range [][]string{{"expired"}, {"expired", "recorded"}} {
			if got := restic.forgotten[repositories[n]]; cmd.Error != "" || !slices.Equal(got, want) {
				t.Errorf("restic forgot %v in target %d, want %v (%s)", got, n, want, cmd.Error)
			}
		}
	})
}
