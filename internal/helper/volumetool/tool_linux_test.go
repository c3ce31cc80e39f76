package volumetool

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// serve runs a request the way the daemon does.
func serve(t testing.TB, r Request, in io.Reader, out io.Writer) (Result, error) {
	t.Helper()
	argv, err := r.Argv()
	must(t, err)
	if in == nil {
		in = strings.NewReader("")
	}
	var reports Reports
	must(t, Serve(t.Context(), argv[2], in, out, &reports))
	return reports.Outcome(0)
}

func succeed(t testing.TB, r Request, in io.Reader, out io.Writer) Result {
	t.Helper()
	result, err := serve(t, r, in, out)
	must(t, err)
	return result
}

func write(t testing.TB, dir string, files map[string]string) {
	t.Helper()
	for name, text := range files {
		name = filepath.Join(dir, name)
		must(t, os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644))
	}
}

// contents returns the regular files under a directory.
func contents(t testing.TB, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		text, err := os.ReadFile(filepath.Join(dir, name))
		all[name] = string(text)
		return err
	}))
	return all
}

// inventory describes a tree without the help of the code under test.
func inventory(t testing.TB, dir string) map[string]string {
	t.Helper()
	all := map[string]string{}
	must(t, filepath.WalkDir(dir, func(name string, d fs.DirEntry, err error) error {
		var st unix.Stat_t
		must(t, err, unix.Lstat(name, &st))
		text := fmt.Sprintf("mode %o owner %d:%d time %v", st.Mode, st.Uid, st.Gid, st.Mtim)
		if d.Type().IsRegular() {
			data, err := os.ReadFile(name)
			must(t, err)
			text += fmt.Sprintf(" links %d sparse %t sum %x", st.Nlink, st.Blocks*512 < st.Size/2, sha256.Sum256(data))
		}
		if target, err := os.Readlink(name); err == nil {
			text += " to " + target
		}
		buffer := make([]byte, 4096)
		n, err := unix.Llistxattr(name, buffer)
		must(t, err)
		for _, attribute := range slices.Sorted(strings.SplitSeq(string(buffer[:n]), "\x00")) {
			if n, err := unix.Lgetxattr(name, attribute, buffer); err == nil && attribute != "security.selinux" {
				text += fmt.Sprintf(" %s=%q", attribute, buffer[:n])
			}
		}
		all[strings.TrimPrefix(name, dir)] = text
		return nil
	}))
	return all
}

// awkwardTree returns a tree with every kind of file and metadata.
func awkwardTree(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	write(t, dir, map[string]string{
		"plain": "text", "empty": "", "a/b/linked": "shared", "not utf-8 \xff\n": "x", "acl/file": "y", "setuid": "z",
		strings.Repeat("long/", 60) + strings.Repeat("n", 255): "deep", "large": strings.Repeat("0123456789", 300_000), "a/lost+found/kept": "k",
	})
	sparse, err := os.Create(at("sparse \xff"))
	must(t, err)
	_, err1 := sparse.WriteAt([]byte("start"), 10)
	_, err2 := sparse.WriteAt(bytes.Repeat([]byte("middle"), 2000), 3<<20-7)
	must(t, err1, err2, sparse.Truncate(9<<20+1), sparse.Close(), os.WriteFile(at("hole"), nil, 0o600), os.Truncate(at("hole"), 1<<20))
	must(t, os.Link(at("a/b/linked"), at("second")), os.Link(at("a/b/linked"), at("a/third")), os.Link(at("sparse \xff"), at("a/sparse")),
		os.Symlink("/etc/passwd", at("absolute")), os.Symlink("../../missing", at("a/dangling")), unix.Mkfifo(at("pipe"), 0o640),
		os.Chtimes(at("plain"), time.Time{}, time.Unix(-5, 123456789)), os.Chmod(at("a"), 0o750|fs.ModeSticky|fs.ModeSetgid), os.Chmod(dir, 0o711))
	// The owner has all rights, user 1234 and the mask may read, and the others have none.
	acl := []byte("\x02\x00\x00\x00\x01\x00\x07\x00\xff\xff\xff\xff\x02\x00\x04\x00\xd2\x04\x00\x00\x04\x00\x00\x00\xff\xff\xff\xff\x10\x00\x04\x00\xff\xff\xff\xff\x20\x00\x00\x00\xff\xff\xff\xff")
	err = errors.Join(unix.Setxattr(at("plain"), "user.binary", []byte("\x00\xff\n="), 0), unix.Setxattr(at("a"), "user.empty", nil, 0),
		unix.Setxattr(at("sparse \xff"), "user.x", []byte("1"), 0),
		unix.Setxattr(at("acl"), "system.posix_acl_default", acl, 0), unix.Setxattr(at("large"), "system.posix_acl_access", acl, 0))
	if !errors.Is(err, unix.ENOTSUP) {
		must(t, err)
	}
	if os.Geteuid() == 0 {
		netBindService := []byte("\x01\x00\x00\x02\x00\x04\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00")
		must(t, os.Chown(dir, 70, 71), os.Chown(at("setuid"), 3_000_000, 5), os.Lchown(at("absolute"), 8, 9), os.Chown(at("pipe"), 10, 11),
			os.Chmod(at("a/b"), 0), unix.Setxattr(at("setuid"), "security.capability", netBindService, 0))
	}
	must(t, os.Chmod(at("setuid"), 0o755|fs.ModeSetuid))
	return dir
}

func restored(t testing.TB, archive []byte, packed Result) string {
	t.Helper()
	dir := t.TempDir()
	got := succeed(t, Request{Op: OpUnpack, Roots: []Root{{Name: "tree", Dir: dir, Sum: packed.Trees[0].Sum}}}, bytes.NewReader(archive), nil)
	if got.Trees[0] != packed.Trees[0] {
		t.Errorf("restored %+v, packed %+v", got.Trees[0], packed.Trees[0])
	}
	return dir
}

func TestFilesSurviveWithTheirMetadata(t *testing.T) {
	dir := awkwardTree(t)
	want := inventory(t, dir)
	for _, stage := range []string{"", t.TempDir()} {
		r := Request{Roots: []Root{{Name: "tree", Dir: dir}}, Stage: stage}
		if stage != "" {
			r.Op = OpPrecopy
			r.Op, r.Precopied = OpCapture, succeed(t, r, nil, nil).Began
			succeed(t, r, nil, nil)
		}
		var archive bytes.Buffer
		r.Op = OpPack
		packed := succeed(t, r, nil, &archive)
		if archive.Len() > 4<<20 || len(packed.Notes) > 0 {
			t.Errorf("the archive has %d bytes, so it includes holes, or there are notes: %q", archive.Len(), packed.Notes)
		}
		if diff := cmp.Diff(want, inventory(t, restored(t, archive.Bytes(), packed))); diff != "" {
			t.Errorf("stage %q (-original +restored):\n%s", stage, diff)
		}
	}
}

func TestGNUTarExtractsAnArchive(t *testing.T) {
	if out, err := exec.Command("tar", "--version").Output(); err != nil || !bytes.Contains(out, []byte("GNU")) {
		testenv.Missing(t, "GNU tar")
	}
	dir, into := awkwardTree(t), t.TempDir()
	var archive bytes.Buffer
	succeed(t, Request{Op: OpPack, Roots: []Root{{Name: "tree", Dir: dir}}}, nil, &archive)
	extract := exec.Command("tar", "-xp", "--numeric-owner", "--xattrs", "--xattrs-include=*", "-C", into)
	extract.Stdin = &archive
	if out, err := extract.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	want, got := inventory(t, dir), inventory(t, filepath.Join(into, "tree"))
	for _, name := range []string{"/sparse \xff", "/hole", "/second", "/large", "/absolute"} {
		if got[name] != want[name] {
			t.Errorf("%q is %q, want %q", name, got[name], want[name])
		}
	}
}

// churn creates, rewrites, renames and deletes files until the returned function is called.
func churn(t *testing.T, dir string) (stop func()) {
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for n := 0; ; n++ {
			select {
			case <-done:
				return
			case <-time.After(50 * time.Microsecond):
			}
			name := filepath.Join(dir, fmt.Sprint("busy", n%7))
			err := os.RemoveAll(name)
			switch n % 3 {
			case 0:
				err = errors.Join(err, os.WriteFile(name, bytes.Repeat([]byte("x"), n%5000), 0o600), os.Truncate(name, 3))
			case 1:
				err = errors.Join(err, os.MkdirAll(filepath.Join(name, "sub"), 0o700))
			case 2:
				err = errors.Join(err, os.Symlink("/", name))
			}
			if err != nil {
				t.Error(err)
			}
		}
	})
	return func() { close(done); wg.Wait() }
}

func TestLiveArchiveOfAChangingTreeRestores(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, map[string]string{"still": "there", "lost+found/x": "", ReservedPrefix + "before-1/old": "old"})
	defer churn(t, dir)()
	for range 15 {
		var archive bytes.Buffer
		packed := succeed(t, Request{Op: OpPack, Roots: []Root{{Name: "tree", Dir: dir}}}, nil, &archive)
		for name, text := range contents(t, restored(t, archive.Bytes(), packed)) {
			if name == "still" != (text == "there") || (name != "still" && !strings.HasPrefix(name, "busy")) {
				t.Fatalf("restored %q with %q", name, text)
			}
		}
	}
}

// meddler changes a file whenever a part of the archive is written.
type meddler struct {
	bytes.Buffer
	change func()
}

func (m *meddler) Write(p []byte) (int, error) {
	m.change()
	return m.Buffer.Write(p)
}

func TestFileThatShrinksWhileItIsReadIsReported(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, map[string]string{"log": strings.Repeat("x", 3*bufferSize)})
	archive := &meddler{change: func() { must(t, os.Truncate(filepath.Join(dir, "log"), 1)) }}
	packed := succeed(t, Request{Op: OpPack, Roots: []Root{{Name: "tree", Dir: dir}}}, nil, archive)
	if want := []string{`files that changed while they were read may be incomplete: "log"`}; !slices.Equal(packed.Notes, want) {
		t.Errorf("notes %q, want %q", packed.Notes, want)
	}
	restored(t, archive.Bytes(), packed)
}

func TestCaptureHasTheChangesSinceThePrecopy(t *testing.T) {
	// With a precopy in the future, files look as if they had not changed for a long time.
	for name, age := range map[string]time.Duration{"recent files": 0, "settled files": time.Hour} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			at := func(name string) string { return filepath.Join(dir, name) }
			write(t, dir, map[string]string{"a/f": "aaa", "b/f": "bbb", "deleted": "d", "shrunk": "long text", "same size": "old"})
			r := Request{Op: OpPrecopy, Roots: []Root{{Name: "tree", Dir: dir}}, Stage: t.TempDir()}
			r.Precopied = succeed(t, r, nil, nil).Began.Add(age)
			must(t, exchange(at("a"), at("b")), os.Remove(at("deleted")))
			write(t, dir, map[string]string{"new": "n", "shrunk": "short"})
			if age == 0 {
				write(t, dir, map[string]string{"same size": "new"})
			}
			want := contents(t, dir)
			r.Op = OpCapture
			succeed(t, r, nil, nil)
			write(t, dir, map[string]string{"new": "after the pause", "later": "l"})
			var archive bytes.Buffer
			r.Op = OpPack
			packed := succeed(t, r, nil, &archive)
			if diff := cmp.Diff(want, contents(t, restored(t, archive.Bytes(), packed))); diff != "" {
				t.Errorf("(-at the capture +restored):\n%s", diff)
			}
		})
	}
}

func TestCaptureFailsIfAWriterIsNotPaused(t *testing.T) {
	dir := t.TempDir()
	defer churn(t, dir)()
	// On a busy machine, the writer may not get to run during a capture.
	for {
		_, err := serve(t, Request{Op: OpCapture, Roots: []Root{{Name: "tree", Dir: dir}}, Stage: t.TempDir()}, nil, nil)
		if errors.Is(err, ErrChanged) {
			return
		}
		must(t, err)
	}
}

func TestOnlyWrittenDatabasesAreReported(t *testing.T) {
	sqlite := "SQLite format 3\x00" + strings.Repeat("\x00", 496)
	for written, want := range map[string]string{
		"app.db": "tree/app.db", "app.db-wal": "tree/app.db", "pg/base/1": "tree/pg/PG_VERSION",
		"app.db-shm": "", "app.db.log": "", "pg.log": "", "upload.db": "",
	} {
		dir := t.TempDir()
		write(t, dir, map[string]string{"app.db": sqlite, "pg/PG_VERSION": "16\n"})
		since := time.Now()
		// The kernel's timestamps lag by up to one tick.
		time.Sleep(20 * time.Millisecond)
		content := sqlite
		if !strings.HasSuffix(written, ".db") {
			content = "x"
		}
		write(t, dir, map[string]string{written: content})
		if got := succeed(t, Request{Op: OpFindWritten, Since: since, Roots: []Root{{Name: "tree", Dir: dir}}}, nil, nil).Database; got != want {
			t.Errorf("after a write to %s: found %q, want %q", written, got, want)
		}
	}
}

func TestDatabasesAreRecognized(t *testing.T) {
	page := func(head string) string { return head + strings.Repeat("\x00", 4096-len(head)) }
	for _, c := range []struct {
		name, text string
		want       bool
	}{
		{"deep/app.data", page("SQLite format 3\x00"), true},
		{"pg/PG_VERSION", "16\n", true},
		{"level/MANIFEST-000004", "x", true},
		{"photo.db", page("JFIF"), false},
		{"notes.txt", "SQLite format 3\x00 is a header", false},
	} {
		dir := t.TempDir()
		write(t, dir, map[string]string{c.name: c.text})
		found := succeed(t, Request{Op: OpFindDatabase, Roots: []Root{{Name: "tree", Dir: dir}}}, nil, nil).Database
		if found == "tree/"+c.name != c.want {
			t.Errorf("%s: found %q", c.name, found)
		}
	}
}
