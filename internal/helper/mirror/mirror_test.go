package mirror_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/helper/mirror"
)

// tree describes everything about a directory that a service could observe.
func tree(t *testing.T, root string) map[string]string {
	t.Helper()
	all, names := map[string]string{}, map[uint64]string{}
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == root {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		name, _ := filepath.Rel(root, path)
		s := info.Sys().(*syscall.Stat_t)
		what := fmt.Sprintf("%s %d:%d %s", info.Mode(), s.Uid, s.Gid, info.ModTime().UTC().Format(time.RFC3339Nano))
		switch {
		case info.Mode()&fs.ModeSymlink != 0:
			link, err := os.Readlink(path)
			// The time of a symlink cannot be set here.
			all[name] = "link to " + link
			return err
		case info.Mode().IsRegular():
			text, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			what += fmt.Sprintf(" %x", text)
			if s.Nlink > 1 {
				if other := names[s.Ino]; other != "" {
					what += " is " + other
				} else {
					names[s.Ino] = name
				}
			}
			value := make([]byte, 100)
			if n, err := unix.Getxattr(path, "user.note", value); err == nil {
				what += " note " + string(value[:n])
			}
		}
		all[name] = what
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// bring mirrors from into to and returns the number of bytes sent.
func bring(from, to string) (int, error) {
	var have, sent bytes.Buffer
	err := mirror.Run(mirror.WorkSum, to, nil, &have)
	if err == nil {
		err = mirror.Run(mirror.WorkSend, from, &have, &sent)
	}
	size := sent.Len()
	if err == nil {
		err = mirror.Run(mirror.WorkReceive, to, &sent, nil)
	}
	return size, err
}

// places returns two roots that contain the same mount point.
func places(t *testing.T) (from, to string) {
	t.Helper()
	from, to = t.TempDir(), t.TempDir()
	for _, dir := range []string{from, to} {
		if err := os.Mkdir(filepath.Join(dir, "data"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return from, to
}

func equal(t *testing.T, from, to string) {
	t.Helper()
	if diff := cmp.Diff(tree(t, from), tree(t, to)); diff != "" {
		t.Fatalf("the copy differs (-want +got):\n%s", diff)
	}
}

func TestADirectoryOfEveryKindOfFile(t *testing.T) {
	from, to := places(t)
	data := filepath.Join(from, "data")
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}
	file := func(name, text string) { must(os.WriteFile(filepath.Join(data, name), []byte(text), 0o600)) }
	long := strings.Repeat("0123456789abcdef", 1<<17)
	must(os.MkdirAll(filepath.Join(data, "base", "1"), 0o700))
	file("base/1/rows", long+"end")
	file("empty", "")
	file("first", "two names")
	must(os.Link(filepath.Join(data, "first"), filepath.Join(data, "second")), os.Symlink("base/1", filepath.Join(data, "link")),
		syscall.Mkfifo(filepath.Join(data, "fifo"), 0o640), os.Chmod(filepath.Join(data, "empty"), 0o755|fs.ModeSetuid))
	if err := unix.Setxattr(filepath.Join(data, "empty"), "user.note", []byte("kept"), 0); err != nil && !errors.Is(err, unix.ENOTSUP) {
		t.Fatal(err)
	}
	if os.Getuid() == 0 {
		must(os.Chown(filepath.Join(data, "base"), 70, 71), os.Chown(data, 70, 71), os.Lchown(filepath.Join(data, "link"), 70, 71))
	}
	sparse, err := os.Create(filepath.Join(data, "sparse"))
	must(err)
	_, err = sparse.WriteAt([]byte("end"), 5<<20)
	must(err, sparse.Close())
	// The other host has different files under these names.
	there := filepath.Join(to, "data")
	must(os.Mkdir(filepath.Join(there, "empty"), 0o755), os.WriteFile(filepath.Join(there, "base"), nil, 0o600),
		os.WriteFile(filepath.Join(there, "old"), nil, 0o600), os.MkdirAll(filepath.Join(there, "gone", "too"), 0o755))

	_, err = bring(from, to)
	must(err)
	equal(t, from, to)
	var s syscall.Stat_t
	must(syscall.Stat(filepath.Join(there, "sparse"), &s))
	if s.Blocks*512 > 2<<20 {
		t.Errorf("a file with a hole takes %d bytes", s.Blocks*512)
	}

	// Change one block in the middle, shorten a file, and remove a name.
	f, err := os.OpenFile(filepath.Join(data, "base/1/rows"), os.O_RDWR, 0)
	must(err)
	info, err := f.Stat()
	must(err)
	_, err = f.WriteAt([]byte("changed"), 1<<20)
	// Preserve the time, as a write through a memory mapping may.
	must(err, f.Close(), os.Chtimes(f.Name(), info.ModTime(), info.ModTime()))
	must(os.Truncate(filepath.Join(data, "sparse"), 3), os.Remove(filepath.Join(data, "first")), os.Remove(filepath.Join(data, "fifo")))
	file("second", "one name")
	size, err := bring(from, to)
	must(err)
	equal(t, from, to)
	if size > 1<<20+10_000 {
		t.Errorf("a change of one block sends %d bytes", size)
	}
}

// TestACopyIsWholeAfterTheLastWriter copies during concurrent writes, renames
// and removals, and once more after they have stopped.
func TestACopyIsWholeAfterTheLastWriter(t *testing.T) {
	from, to := places(t)
	data := filepath.Join(from, "data")
	stop := make(chan struct{})
	var writer sync.WaitGroup
	writer.Go(func() {
		dice := rand.New(rand.NewPCG(1, 2))
		name := func() string { return filepath.Join(data, fmt.Sprintf("d%d", dice.IntN(3)), fmt.Sprint(dice.IntN(20))) }
		for {
			select {
			case <-stop:
				return
			default:
			}
			one := name()
			_ = os.MkdirAll(filepath.Dir(one), 0o755)
			switch dice.IntN(8) {
			case 0:
				_ = os.Remove(one)
			case 1:
				_ = os.Rename(one, name())
			case 2:
				_ = os.Link(one, name())
			case 3:
				_ = os.Truncate(one, dice.Int64N(3<<20))
			case 4:
				_ = os.RemoveAll(filepath.Dir(one))
			default:
				if f, err := os.OpenFile(one, os.O_RDWR|os.O_CREATE, 0o600); err == nil {
					_, _ = f.WriteAt([]byte(fmt.Sprint(dice.Uint64())), dice.Int64N(3<<20))
					_ = f.Close()
				}
			}
		}
	})
	for range 5 {
		if _, err := bring(from, to); err != nil {
			t.Error(err)
		}
	}
	close(stop)
	writer.Wait()
	if _, err := bring(from, to); err != nil {
		t.Fatal(err)
	}
	equal(t, from, to)
}

func TestTruncatedStreamIsAnError(t *testing.T) {
	from, to := places(t)
	if err := os.WriteFile(filepath.Join(from, "data", "rows"), []byte("rows"), 0o600); err != nil {
		t.Fatal(err)
	}
	var sent bytes.Buffer
	if err := mirror.Send(from, mirror.Index{}, &sent); err != nil {
		t.Fatal(err)
	}
	for _, length := range []int{0, 1, sent.Len() / 2, sent.Len() - 1} {
		if err := mirror.Receive(to, bytes.NewReader(sent.Bytes()[:length])); !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("after %d of %d bytes: %v", length, sent.Len(), err)
		}
	}
}

// A move sends no index to a new host, nor one that is too large for a request.
func TestEverythingIsSentWithoutAnIndex(t *testing.T) {
	from, to := places(t)
	var sent bytes.Buffer
	err := errors.Join(
		os.WriteFile(filepath.Join(from, "data", "rows"), []byte("new"), 0o600), os.WriteFile(filepath.Join(to, "data", "rows"), []byte("older"), 0o600),
		mirror.Run(mirror.WorkSend, from, bytes.NewReader(nil), &sent), mirror.Receive(to, &sent))
	if err != nil {
		t.Fatal(err)
	}
	equal(t, from, to)
}

func TestEachChangeOfMetadataArrivesOnItsOwn(t *testing.T) {
	from, to := places(t)
	name := filepath.Join(from, "data", "rows")
	then := time.Now().Add(-time.Hour)
	owner := os.Getuid()
	if owner == 0 {
		owner = 70
	}
	for n, change := range []func() error{
		func() error { return os.WriteFile(name, []byte("rows"), 0o600) },
		func() error { return nil },
		func() error { return os.Chtimes(name, then, then) },
		func() error { return os.Chown(name, owner, -1) },
		func() error { return os.Chmod(name, 0o750|fs.ModeSetuid) },
		func() error { return unix.Setxattr(name, "user.note", []byte("kept"), 0) },
		func() error { return unix.Removexattr(name, "user.note") },
		func() error { return errors.Join(os.Truncate(name, 0), os.Chtimes(name, then, then)) },
	} {
		if err := change(); err != nil && !errors.Is(err, unix.ENOTSUP) {
			t.Fatalf("change %d: %v", n, err)
		}
		if _, err := bring(from, to); err != nil {
			t.Fatalf("change %d: %v", n, err)
		}
		equal(t, from, to)
	}
}
