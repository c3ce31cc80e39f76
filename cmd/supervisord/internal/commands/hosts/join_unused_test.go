package hosts

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/cluster/membership"
)

func TestAFailedJoinRestoresAnUnusedHost(t *testing.T) {
	dir := t.TempDir()
	var verbs []string
	if err := os.WriteFile(filepath.Join(dir, "keys"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	o := membership.JoinOptions{StateDir: dir, To: "127.0.0.1:1", Token: "mistyped"}
	_, err := joinInstead(t.Context(), cli.Env{Err: io.Discard}, o, func(_ context.Context, verb string) error {
		verbs = append(verbs, verb)
		return nil
	})
	if restored := cli.Exists(filepath.Join(dir, "keys")); err == nil || !restored || !slices.Equal(verbs, []string{"stop", "start"}) {
		t.Errorf("the state is restored: %t, systemctl %v: %v", restored, verbs, err)
	}
}

// A symbolic link takes the same path as a mount point, which a test cannot create without root.
func TestStateOnAnotherDiskIsSetAsideInPlace(t *testing.T) {
	disk, dir := t.TempDir(), filepath.Join(t.TempDir(), "state")
	create := func(name string) error { return os.MkdirAll(filepath.Join(dir, name), 0o700) }
	if err := errors.Join(os.Symlink(disk, dir), create("keys/old"), create("lost+found")); err != nil {
		t.Fatal(err)
	}
	want := func(names ...string) {
		t.Helper()
		var got []string
		err := fs.WalkDir(os.DirFS(disk), ".", func(name string, _ fs.DirEntry, err error) error {
			got = append(got, name)
			return err
		})
		if err != nil || !slices.Equal(got[1:], names) {
			t.Fatalf("the disk has %q, want %q: %v", got, names, err)
		}
	}
	aside, putBack, err := setStateAside(dir, "before")
	if err != nil || aside != filepath.Join(dir, "before") {
		t.Fatalf("got %q, %v", aside, err)
	}
	want("before", "before/keys", "before/keys/old", "lost+found")
	if err := errors.Join(create("keys/new"), putBack()); err != nil {
		t.Fatal(err)
	}
	want("keys", "keys/old", "lost+found")
}
