package backup_test

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/sink"
)

// unreadableManifests is a target that cannot read manifests for the moment.
type unreadableManifests struct{ backup.Target }

func (u unreadableManifests) Open(ctx context.Context, name string) (io.ReadCloser, error) {
	if strings.HasSuffix(name, ".json") {
		return nil, syscall.EIO
	}
	return u.Target.Open(ctx, name)
}

func hold(j *backup.Job) { j.Hold = true }

func TestSweepKeepsAHeldBackupThatMayBeUsable(t *testing.T) {
	for name, c := range map[string]struct {
		recorded, unreadable, damaged bool
		// left counts the archive, the manifest and the note.
		left int
	}{
		"recorded":               {recorded: true, left: 2},
		"never recorded":         {left: 0},
		"an unreadable manifest": {recorded: true, unreadable: true, left: 3},
		"a damaged manifest":     {damaged: true, left: 0},
	} {
		dir := t.TempDir()
		take(t, dir, noise(100), hold)
		var target backup.Target = sink.NewDir(dir)
		if c.unreadable {
			target = unreadableManifests{target}
		}
		if c.damaged {
			if err := os.Truncate(filepath.Join(dir, "c1/db/db-1.json"), 10); err != nil {
				t.Fatal(err)
			}
		}
		_, err := backup.Sweep(t.Context(), target, place, func(string) bool { return c.recorded })
		if left := files(t, dir); len(left) != c.left || (err != nil) != c.unreadable {
			t.Errorf("%s: got %v and %v, want %d files", name, left, err, c.left)
		}
	}
}

func TestSweepRejectsANoteThatNamesAnotherBackup(t *testing.T) {
	dir := t.TempDir()
	take(t, dir, noise(100), hold)
	if err := os.Rename(filepath.Join(dir, "c1/db/db-1.begun"), filepath.Join(dir, "c1/db/db-2.begun")); err != nil {
		t.Fatal(err)
	}
	_, err := backup.Sweep(t.Context(), sink.NewDir(dir), place, func(id string) bool { return id == "db-1" })
	if left := files(t, dir); len(left) != 3 || err == nil {
		t.Errorf("got %v and %v, want all files and an error", left, err)
	}
}
