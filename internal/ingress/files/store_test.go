package files

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/decide/imagefiles"
)

type files = map[string]string

func newStore(t *testing.T) Store {
	roomy := func(string) (diskspace.Usage, error) { return diskspace.Usage{Size: 1 << 40, Free: 1 << 40}, nil }
	return Store{Root: filepath.Join(t.TempDir(), "files"), Measure: roomy}
}

// archiveOf returns an archive with the headers, followed by the files.
func archiveOf(t *testing.T, content files, headers ...tar.Header) *bytes.Buffer {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	var err error
	for _, h := range headers {
		err = errors.Join(err, w.WriteHeader(&h))
	}
	for _, name := range slices.Sorted(maps.Keys(content)) {
		err = errors.Join(err, w.WriteHeader(&tar.Header{Name: name, Size: int64(len(content[name])), Mode: 0o600}))
		_, failed := io.WriteString(w, content[name])
		err = errors.Join(err, failed)
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
	return &archive
}

func put(t *testing.T, s Store, id, base string, content files, headers ...tar.Header) {
	t.Helper()
	k := imagefiles.Copy{ID: id, Released: time.Unix(int64(id[0]), 0)}
	if err := s.Put("web", k, base, archiveOf(t, content, headers...)); err != nil {
		t.Fatal(err)
	}
}

// serve arranges the copies, removes all others, and returns what nginx reads.
func serve(t *testing.T, s Store, ids ...string) files {
	t.Helper()
	was, err := s.Layout("web")
	is := imagefiles.Layout{Copies: map[string]time.Time{}, Served: ids}
	for _, id := range ids {
		is.Copies[id] = time.Time{}
	}
	if err := errors.Join(err, s.Arrange("web", was, is)); err != nil {
		t.Fatal(err)
	}
	if got, err := s.Layout("web"); err != nil || !got.Equal(is) {
		t.Fatalf("the layout is %v, %v; want %v", got, err, is)
	}
	found, root := files{}, os.DirFS(s.Dir("web"))
	err = fs.WalkDir(root, ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		text, err := fs.ReadFile(root, name)
		found[name] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func expect(t *testing.T, got, want files) {
	t.Helper()
	if !maps.Equal(got, want) {
		t.Errorf("got %.40q, want %.40q", got, want)
	}
}

func TestViewHasThePagesOfTheFrontAndTheAssetsOfAll(t *testing.T) {
	s := newStore(t)
	put(t, s, "a", "", files{"index.html": "a", "old.html": "a", "js/a.js": "a", "sw.js": "a", "both": "a", "dir/x": "a"})
	put(t, s, "b", "a", files{"./index.html": "b", "js/b.js": "b", "sw.js": "b", "both/x": "b", "dir": "b"})
	expect(t, serve(t, s, "b", "a"), files{"index.html": "b", "js/a.js": "a", "js/b.js": "b", "sw.js": "b", "both/x": "b", "dir": "b"})
	expect(t, serve(t, s, "a", "b"), files{"index.html": "a", "old.html": "a", "js/a.js": "a", "js/b.js": "b", "sw.js": "a", "both": "a", "dir/x": "a"})
	expect(t, serve(t, s, "b"), files{"index.html": "b", "js/b.js": "b", "sw.js": "b", "both/x": "b", "dir": "b"})
}

func TestOnlyChangedFilesGetAnotherTime(t *testing.T) {
	s := newStore(t)
	long := strings.Repeat("x", 100_000)
	put(t, s, "a", "", files{"index.html": long + "a" + long, "logo.png": long, "empty": ""})
	next := files{"index.html": long + "b" + long, "logo.png": long, "empty": ""}
	put(t, s, "b", "a", next)
	expect(t, serve(t, s, "b"), next)
	for name, want := range map[string]int64{"index.html": 'b', "logo.png": 'a'} {
		if info, err := os.Stat(filepath.Join(s.Dir("web"), name)); err != nil || info.ModTime().Unix() != want || info.Mode() != fileMode {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
}

func TestArchiveCannotLeaveItsDirectory(t *testing.T) {
	s := newStore(t)
	outside := filepath.Dir(s.Root)
	if err := os.WriteFile(filepath.Join(outside, "secret"), []byte("secret"), 0o600); err != nil {
		t.Fatal(err)
	}
	put(t, s, "a", "", files{"ok": "1", "link/file": "2", "../../../escaped": "3", outside + "/absolute": "4", ".env": "5", ".well-known/x": "6"},
		tar.Header{Typeflag: tar.TypeSymlink, Name: "link", Linkname: outside},
		tar.Header{Typeflag: tar.TypeLink, Name: "hard", Linkname: "../../../secret"},
		tar.Header{Typeflag: tar.TypeLink, Name: "harder", Linkname: outside + "/secret"},
		tar.Header{Typeflag: tar.TypeChar, Name: "device"})
	expect(t, serve(t, s, "a"), files{"ok": "1", "link/file": "2", ".well-known/x": "6"})
	if names, err := list(outside); err != nil || !slices.Equal(names, []string{"files", "secret"}) {
		t.Errorf("the parent has %v, %v", names, err)
	}
}

func TestFailedCopyLeavesNothing(t *testing.T) {
	var huge bytes.Buffer
	if err := tar.NewWriter(&huge).WriteHeader(&tar.Header{Name: "huge", Size: maxBytes + 1}); err != nil {
		t.Fatal(err)
	}
	directories := slices.Repeat([]tar.Header{{Typeflag: tar.TypeDir, Name: "d/"}}, maxEntries+1)
	for want, archive := range map[string]io.Reader{
		"has no files":       archiveOf(t, files{".keep": ""}),
		"lacks the fallback": archiveOf(t, files{"app.js": "1"}),
		"limit of 1.0 GiB":   &huge,
		"100000 entries":     archiveOf(t, nil, directories...),
		"unexpected EOF":     io.LimitReader(archiveOf(t, files{"index.html": "page"}), 514),
	} {
		s := newStore(t)
		err := s.Put("web", imagefiles.Copy{ID: "a", Fallback: "index.html"}, "", archive)
		if err == nil || !strings.Contains(err.Error(), want) || imagefiles.IsInvalid(err) == (want == "unexpected EOF") {
			t.Errorf("got %v, want %q", err, want)
		}
		if left, err := filepath.Glob(filepath.Join(s.Root, "*", "*")); err != nil || len(left) > 0 {
			t.Errorf("%s: it leaves %v, %v", want, left, err)
		}
	}
}

func TestFullDiskTakesOnlyUnchangedFiles(t *testing.T) {
	s := newStore(t)
	put(t, s, "a", "", files{"app.js": "a"})
	s.Measure = func(string) (diskspace.Usage, error) { return diskspace.Usage{Size: 1 << 40}, nil }
	put(t, s, "b", "a", files{"app.js": "a"})
	err := s.Put("web", imagefiles.Copy{ID: "c"}, "a", archiveOf(t, files{"app.js": "c"}))
	if !errors.Is(err, syscall.ENOSPC) || imagefiles.IsInvalid(err) {
		t.Errorf("got %v", err)
	}
}

func TestDamagedRecordLosesNoCopy(t *testing.T) {
	s := newStore(t)
	put(t, s, "a", "", files{"app.js": "a"})
	serve(t, s, "a")
	if err := os.WriteFile(filepath.Join(s.Root, "web", layoutFile), []byte("{"), 0o644); err != nil {
		t.Fatal(err)
	}
	if l, err := s.Layout("web"); err != nil || !l.Has("a") || s.Dir("web") == "" {
		t.Errorf("got %v, %v", l, err)
	}
	expect(t, serve(t, s, "a"), files{"app.js": "a"})
}
