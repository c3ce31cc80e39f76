package resolve

import (
	"bytes"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// view is this host's root file system with some files replaced. It maps absolute paths
// to their files, or to nil for files that are hidden. A directory has fs.ModeDir in its mode.
type view map[string]*state.BundleFile

// Open implements fs.FS.
func (v view) Open(name string) (fs.File, error) {
	f, replaced := v["/"+name]
	switch {
	case !replaced:
		return os.DirFS("/").Open(name)
	case f == nil:
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return openFile{bytes.NewReader(f.Data), fileInfo{*f}}, nil
}

// Stat implements fs.StatFS. Unlike Open, it does not block on a pipe.
func (v view) Stat(name string) (fs.FileInfo, error) {
	f, replaced := v["/"+name]
	switch {
	case !replaced:
		return fs.Stat(os.DirFS("/"), name)
	case f == nil:
		return nil, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrNotExist}
	}
	return fileInfo{*f}, nil
}

// opaque marks a directory whose entries on disk are hidden.
const opaque = uint32(fs.ModeIrregular)

// ReadDir implements fs.ReadDirFS. It merges the view's entries with those on disk.
func (v view) ReadDir(name string) ([]fs.DirEntry, error) {
	var entries []fs.DirEntry
	if dir, replaced := v["/"+name]; dir == nil || dir.Mode&opaque == 0 {
		var err error
		if entries, err = fs.ReadDir(os.DirFS("/"), name); err != nil && !replaced {
			return nil, err
		}
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool {
		_, replaced := v[path.Join("/", name, e.Name())]
		return replaced
	})
	prefix := "/" + name + "/"
	for at, f := range v {
		if base, below := strings.CutPrefix(at, prefix); below && f != nil && !strings.Contains(base, "/") {
			named := *f
			named.Name = at
			entries = append(entries, fs.FileInfoToDirEntry(fileInfo{named}))
		}
	}
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return entries, nil
}

// putDirectory adds a stored directory to a view. Outside the project directory, the host's directory
// of that name is unrelated: a client's ../ssl is the host's /etc/ssl.
func (h *Host) putDirectory(v view, d state.BundleFile) {
	path := h.path(d.Name)
	if d.Mode |= uint32(fs.ModeDir); !within(path, h.dir) {
		d.Mode |= opaque
	}
	v[path] = &d
}

// hideIfEmpty hides a directory that has no files at any depth.
func (v view) hideIfEmpty(dir string) {
	if files, _ := list(v, dir); len(files) == 0 {
		v[dir] = nil
	}
}

type openFile struct {
	*bytes.Reader
	info fileInfo
}

// Stat implements fs.File.
func (f openFile) Stat() (fs.FileInfo, error) { return f.info, nil }

// Close implements fs.File.
func (openFile) Close() error { return nil }

// fileInfo describes a replaced file in the way that compose.Gathering expects.
type fileInfo struct{ file state.BundleFile }

// Name implements fs.FileInfo.
func (i fileInfo) Name() string { return path.Base(i.file.Name) }

// Size implements fs.FileInfo.
func (i fileInfo) Size() int64 { return int64(len(i.file.Data)) }

// Mode implements fs.FileInfo.
func (i fileInfo) Mode() fs.FileMode { return fs.FileMode(i.file.Mode) & (fs.ModeDir | fs.ModePerm) }

// ModTime implements fs.FileInfo.
func (fileInfo) ModTime() time.Time { return time.Time{} }

// IsDir implements fs.FileInfo.
func (i fileInfo) IsDir() bool { return i.Mode().IsDir() }

// Sys implements fs.FileInfo.
func (i fileInfo) Sys() any { return i.file }

// revisionView returns the files of a spec, whatever the directory has.
func (h *Host) revisionView(spec state.Spec) view {
	v := view{}
	if spec.Inputs == nil {
		return v
	}
	files, dirs := h.extras(spec)
	for _, name := range slices.Concat(files, dirs) {
		v[h.path(name)] = nil
	}
	for _, d := range spec.Inputs.Directories {
		h.putDirectory(v, d.BundleFile)
	}
	for _, f := range spec.Inputs.Files {
		v[h.path(f.Name)] = &f.BundleFile
	}
	return v
}

// editedView returns the files of a spec with the edits made on this host since r. A file
// that was not edited may be outdated, so it does not count.
func (h *Host) editedView(spec state.Spec, r record) view {
	v := h.revisionView(spec)
	if r.Revision != spec.Revision {
		// The directory has yet to follow the revision, which will override any edit.
		return v
	}
	removable := h.removable(spec)
	for name, was := range r.Files {
		path := h.path(name)
		disk := readDisk(path)
		f, stored := spec.Inputs.File(name)
		switch {
		case stored && (disk.stamp == was.stamp || f.Kind == state.InputSeed):
		case !disk.exists():
			if stored && (isParsed(f.Kind) || removable(f)) {
				v[path] = nil
			}
		case disk.data == nil, !stored && was.Given == permissions{}:
			delete(v, path)
		case disk.Perm == was.Perm && was.Given != permissions{}:
			v[path] = new(was.Given.file(name, disk.data))
		default:
			v[path] = new(disk.Perm.file(name, disk.data))
		}
	}
	h.editDirectories(v, spec, r)
	return v
}
