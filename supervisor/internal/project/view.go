package project

import (
	"bytes"
	"io/fs"
	"os"
	"path"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

// view is this host's root file system with some files replaced. It maps absolute paths
// to their files, or to nil for files that are hidden.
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
func (i fileInfo) Mode() fs.FileMode { return fs.FileMode(i.file.Mode).Perm() }

// ModTime implements fs.FileInfo.
func (fileInfo) ModTime() time.Time { return time.Time{} }

// IsDir implements fs.FileInfo.
func (fileInfo) IsDir() bool { return false }

// Sys implements fs.FileInfo.
func (i fileInfo) Sys() any { return i.file }

// revisionView returns the files of a spec, whatever the directory has.
func (h *Host) revisionView(spec state.Spec) view {
	v := view{}
	if spec.Inputs == nil {
		return v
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
	for name, was := range r.Files {
		path := h.path(name)
		disk := readDisk(path)
		f, stored := spec.Inputs.File(name)
		switch {
		case stored && (disk.stamp == was.stamp || f.Kind == state.InputSeed):
		case !disk.exists():
			if stored && isParsed(f.Kind) {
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
	return v
}
