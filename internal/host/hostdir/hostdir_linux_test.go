package hostdir_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/hostdir"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestOnlyAnotherEmptyDirectoryIsLost(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "uploads")
	must(t, os.Mkdir(dir, 0o700))
	id := hostdir.ID(dir)
	expect := func(what string, want bool) {
		t.Helper()
		// A directory in memory has no ID, and is never lost.
		if lost, err := hostdir.IsLost(dir, id); lost != (want && id != "") || err != nil {
			t.Errorf("%s: lost is %t: %v", what, lost, err)
		}
	}
	expect("the same empty directory", false)
	must(t, os.Rename(dir, dir+".disk"))
	must(t, os.MkdirAll(filepath.Join(dir, "lost+found"), 0o700))
	expect("a new disk", true)
	must(t, os.WriteFile(filepath.Join(dir, "a.jpg"), nil, 0o600))
	expect("a copy", false)
}

func TestWasWritten(t *testing.T) {
	dir, now := t.TempDir(), time.Now()
	file := filepath.Join(dir, "file")
	must(t, os.WriteFile(file, nil, 0o600))
	for name, tc := range map[string]struct {
		modified, started time.Duration
		want              bool
	}{
		"copied from the image":       {-24 * time.Hour, time.Hour, false},
		"written while it starts":     {0, time.Hour, true},
		"uploaded with its own mtime": {-24 * time.Hour, -time.Hour, true},
	} {
		must(t, os.Chtimes(file, now, now.Add(tc.modified)))
		if got, err := hostdir.WasWritten(dir, now.Add(-2*time.Hour), now.Add(tc.started)); got != tc.want || err != nil {
			t.Errorf("%s: got %t: %v", name, got, err)
		}
	}
}

func TestUnmounted(t *testing.T) {
	point := filepath.Join(t.TempDir(), "shared files")
	must(t, os.MkdirAll(filepath.Join(point, "old"), 0o700))
	must(t, os.WriteFile(filepath.Join(point, "old", "a.jpg"), nil, 0o600))
	entry := "nas:/srv " + strings.ReplaceAll(point, " ", `\040`) + "/ nfs nofail 0 0\n"
	for name, tc := range map[string]struct{ fstab, dir, want string }{
		"an empty directory below the mount point": {"/dev/vda / ext4 defaults\n" + entry, point + "/uploads", point},
		"a directory with data":                    {entry, point + "/old", ""},
		"a directory with a similar name":          {entry, point + "2", ""},
		"a comment":                                {"#" + entry, point + "/uploads", ""},
		"a file system that is mounted by hand":    {strings.Replace(entry, "nofail", "ro,noauto", 1), point + "/uploads", ""},
		"a file system that is mounted":            {"proc /proc proc defaults\n", "/proc/uploads", ""},
	} {
		if got, err := hostdir.Unmounted(tc.fstab, tc.dir); got != tc.want || err != nil {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
}
