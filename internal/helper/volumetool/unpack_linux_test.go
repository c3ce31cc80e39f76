package volumetool

import (
	"archive/tar"
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func archiveOf(t *testing.T, headers ...tar.Header) *bytes.Buffer {
	t.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for _, h := range headers {
		h.Mode, h.Uid, h.Gid = 0o777, os.Getuid(), os.Getgid()
		must(t, w.WriteHeader(&h))
	}
	must(t, w.Close())
	return &archive
}

func TestArchiveCannotReachOutsideItsTree(t *testing.T) {
	base := t.TempDir()
	outside, into := filepath.Join(base, "outside"), filepath.Join(base, "into")
	write(t, outside, map[string]string{"victim": "untouched"})
	must(t, os.Mkdir(into, 0o700))
	dir := func(name string) tar.Header { return tar.Header{Name: name, Typeflag: tar.TypeDir} }
	file := func(name string) tar.Header { return tar.Header{Name: name, Typeflag: tar.TypeReg} }
	symlink := func(name, to string) tar.Header {
		return tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: to}
	}
	link := func(name, to string) tar.Header { return tar.Header{Name: name, Typeflag: tar.TypeLink, Linkname: to} }
	victim, root := filepath.Join(outside, "victim"), dir("tree/")
	want := inventory(t, outside)
	for name, headers := range map[string][]tar.Header{
		"parent":                 {root, file("tree/../outside/victim")},
		"absolute":               {root, file(victim)},
		"other tree":             {root, dir("outside/")},
		"root twice":             {root, root},
		"root as a link":         {symlink("tree", outside), file("tree/victim")},
		"no root":                {file("tree/file")},
		"no entries":             {},
		"through a link":         {root, symlink("tree/l", outside), file("tree/l/victim")},
		"file over a link":       {root, symlink("tree/l", victim), file("tree/l")},
		"directory over a link":  {root, symlink("tree/l", outside), dir("tree/l/")},
		"pipe over a link":       {root, symlink("tree/l", victim), {Name: "tree/l", Typeflag: tar.TypeFifo}},
		"absolute hard link":     {root, link("tree/l", victim)},
		"relative hard link":     {root, link("tree/l", "tree/../outside/victim")},
		"hard link via a link":   {root, symlink("tree/d", outside), link("tree/l", "tree/d/victim")},
		"hard link to a link":    {root, symlink("tree/s", victim), link("tree/l", "tree/s")},
		"device":                 {root, {Name: "tree/null", Typeflag: tar.TypeChar, Devmajor: 1, Devminor: 3}},
		"working directory":      {root, dir("tree/" + ReservedPrefix + "before-1/")},
		"overlay file attribute": {root, {Name: "tree/f", Typeflag: tar.TypeReg, PAXRecords: map[string]string{attributePrefix + "trusted.overlay.redirect": "/"}}},
	} {
		// The extraction itself must reject the archive, not the checksum afterward.
		err := new(session).unpack(archiveOf(t, headers...), []Root{{Name: "tree", Dir: into}})
		if !errors.Is(err, ErrInvalid) {
			t.Errorf("%s: got %v, want ErrInvalid", name, err)
		}
		if diff := cmp.Diff(want, inventory(t, outside)); diff != "" {
			t.Fatalf("%s changed files outside:\n%s", name, diff)
		}
		must(t, new(session).empty(into))
	}
}

func TestFailedRestoreLeavesNothingBehind(t *testing.T) {
	dir := t.TempDir()
	write(t, dir, map[string]string{"a/one": "first file", "two": "second file"})
	var archive bytes.Buffer
	sum := succeed(t, Request{Op: OpPack, Roots: []Root{{Name: "tree", Dir: dir}}}, nil, &archive).Trees[0].Sum
	for name, data := range map[string][]byte{
		"changed content":      bytes.Replace(archive.Bytes(), []byte("second file"), []byte("sec0nd file"), 1),
		"cut in a file":        archive.Bytes()[:bytes.Index(archive.Bytes(), []byte("second file"))+3],
		"cut between the rest": archive.Bytes()[:archive.Len()-1024-2048],
	} {
		into := t.TempDir()
		_, err := serve(t, Request{Op: OpUnpack, Roots: []Root{{Name: "tree", Dir: into, Sum: sum}}}, bytes.NewReader(data), nil)
		if left, _ := os.ReadDir(into); !errors.Is(err, ErrInvalid) || len(left) > 0 {
			t.Errorf("%s: error %v, left %v", name, err, left)
		}
	}
	_, err := serve(t, Request{Op: OpUnpack, Roots: []Root{{Name: "tree", Dir: dir, Sum: sum}}}, &archive, nil)
	if files := contents(t, dir); !errors.Is(err, ErrNotEmpty) || len(files) != 2 {
		t.Errorf("into a tree with files: error %v, files %v", err, files)
	}
}

func TestOneTreeOfAnArchiveIsRestored(t *testing.T) {
	first, second, into := t.TempDir(), t.TempDir(), t.TempDir()
	write(t, first, map[string]string{"d/one": "1"})
	write(t, second, map[string]string{"two": "2"})
	must(t, os.Link(filepath.Join(first, "d/one"), filepath.Join(second, "linked")))
	var archive bytes.Buffer
	trees := succeed(t, Request{Op: OpPack, Roots: []Root{{Name: "a", Dir: first}, {Name: "b", Dir: second}}}, nil, &archive).Trees
	succeed(t, Request{Op: OpUnpack, Roots: []Root{{Name: "a"}, {Name: "b", Dir: into, Sum: trees[1].Sum}}}, &archive, nil)
	if diff := cmp.Diff(map[string]string{"two": "2", "linked": "1"}, contents(t, into)); diff != "" {
		t.Error(diff)
	}
}

// Manifests store the checksum, so a change to it would make existing backups look damaged.
func TestChecksumIsStable(t *testing.T) {
	var s summary
	e := entry{Name: "a/b", Mode: 0o100640, UID: 1, GID: 2, Size: 3 * blockSize, Attributes: map[string]string{"user.a": "b"}}
	b := newBody(e)
	b.add(blockSize, append(make([]byte, blockSize), "data"...))
	s.add(e, b.digest())
	if got, want := s.tree(), (Tree{Files: 1, Sum: "0313d69ee6a31450fc87773a43bec044a3031d6064061d8573ccaa12cf4f327e"}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
