package resolve

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/state"
)

// trackedNames returns the names of the files whose change on this host is an edit.
func (h *Host) trackedNames(spec state.Spec) (names []string) {
	if spec.Inputs != nil {
		// The files to remove come first, because a directory may take the place of one.
		names, _ = h.extras(spec)
		for _, f := range spec.Inputs.Files {
			if f.Kind != state.InputSeed {
				names = append(names, f.Name)
			}
		}
		return append(names, spec.Inputs.Missing...)
	}
	// These are the mounted files that the next revision will store.
	all := bindMounts(spec)
	for _, m := range all {
		written := slices.ContainsFunc(all, func(w state.Mount) bool { return !w.ReadOnly && within(m.Source, w.Source) })
		if !written && (within(m.Source, h.dir) || (m.MustExist && strings.HasPrefix(m.Target, "/run/secrets/"))) {
			names = append(names, h.name(h.path(m.Source)))
		}
	}
	return names
}

// defers reports whether existing files must stay as they are for now. A revision without
// inputs mounts them directly, and so does one that does not store a directory yet, so a
// rollback to it needs them.
func defers(c state.Cluster) bool {
	good, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	direct := func(m state.Mount) bool {
		return m.Copy.ID != "" && mountsDirectly(good.Spec, filepath.Clean(m.Source))
	}
	mayRollBack := c.Rollout.Revision != 0 && good.Revision != 0
	return mayRollBack && (good.Spec.Inputs == nil || (len(directoriesOf(c.Spec)) > 0 && slices.ContainsFunc(bindMounts(c.Spec), direct)))
}

// Follow writes the active revision's files to the project directory, unless it already has.
// It returns the paths under which it has saved conflicting edits, even on error.
func (h *Host) Follow(c state.Cluster) (conflicts []string, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r, err := h.load()
	if err != nil || c.Spec.Revision == 0 {
		return nil, err
	}
	if r.Revision == c.Spec.Revision && h.followed && (!r.Deferred || defers(c)) {
		return nil, nil
	}
	names := h.trackedNames(c.Spec)
	var paths []string
	for _, name := range names {
		paths = append(paths, h.path(name))
	}
	for _, d := range directoriesOf(c.Spec) {
		paths = append(paths, h.path(d.Name))
	}
	h.watch(&h.tracked, paths)
	if r.Revision != c.Spec.Revision {
		h.watch(&h.consulted, nil)
	}
	f := &follower{Host: h, cluster: c, last: r, next: h.newRecord(c.Spec)}
	if r.Revision == c.Spec.Revision {
		f.next.Settings = r.Settings
		f.next.Environ = r.Environ
	}
	var errs []error
	for _, name := range names {
		if err := f.follow(name); err != nil {
			errs = append(errs, fmt.Errorf("write %s: %w", h.path(name), err))
		}
	}
	if r.Revision != c.Spec.Revision || r.Deferred {
		errs = append(errs, f.followDirectories())
	}
	sorted := slices.Sorted(slices.Values(names))
	for name, was := range r.Files {
		if _, tracked := slices.BinarySearch(sorted, name); !tracked {
			errs = append(errs, f.retire(name, was))
		}
	}
	err = errors.Join(append(errs, h.save(f.next))...)
	h.followed = err == nil
	return f.conflicts, err
}

// Follows reports whether Follow has written the files of a revision, or of a later one.
func (h *Host) Follows(revision uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.record != nil && h.record.Revision >= revision
}

// follower brings the directory from one record to the next.
type follower struct {
	*Host
	cluster    state.Cluster
	last, next record
	conflicts  []string
}

// follow updates one file and its entry.
func (f *follower) follow(name string) error {
	path := f.path(name)
	disk := readDisk(path)
	want, stored := f.cluster.Spec.Inputs.File(name)
	was, known := f.last.Files[name]
	untouched := known && disk.stamp == was.stamp
	member := f.rootOf(directoriesOf(f.cluster.Spec), name) != ""
	tracked := known || (member && !stored)
	if f.last.Revision == f.next.Revision && !untouched && tracked {
		// This edit is based on the active revision.
		f.next.Files[name] = was
		return nil
	}
	e := entry{stamp: disk.stamp, Kind: want.Kind, Given: permissionsOf(want.BundleFile), Created: was.Created}
	// A cluster that was recovered from an older state lacks the content of later revisions.
	e.Stored = untouched && was.Stored && f.last.Revision <= f.next.Revision
	e.Written = untouched && was.Written
	defer func() { f.next.Files[name] = e }()
	switch {
	case member && f.holdsData(f.cluster, path):
		return nil
	case member && (!stored || disk.Sum != checksum(want.Data)) && defers(f.cluster):
		f.next.Deferred = true
		return nil
	case member && !stored && disk.exists() && f.mirrors(filepath.Dir(path)):
		err := f.removeExtra(path, e)
		e = entry{}
		return err
	case !stored:
		if f.cluster.Spec.Inputs != nil && e.Stored && isParsed(was.Kind) && f.mirrors(path) {
			// Otherwise the next edit would bring the file back.
			e = entry{}
			return f.aside(path, "replaced")
		}
		return nil
	case disk.Sum == checksum(want.Data):
		e.Stored = true
		return nil
	case want.Writable || !f.mirrors(path):
		return nil
	case disk.exists() && defers(f.cluster):
		f.next.Deferred = true
		return nil
	}
	if err := f.preserve(path, e); err != nil {
		return err
	}
	err := writeFile(path, want.Data, hostPermissions(want, disk))
	if err != nil {
		e.stamp = readDisk(path).stamp
	} else {
		e.stamp = writtenStamp(path, want.Data)
		e.Stored, e.Written, e.Created = true, true, e.Created || !disk.exists()
	}
	return err
}

// writtenStamp returns the stamp of a file that the daemon has just written. An edit may have followed the
// write already, and must differ from the stamp.
func writtenStamp(path string, data []byte) stamp {
	return stamp{Sum: checksum(data), Perm: readDisk(path).Perm}
}

// preserve moves a file aside if its content would be lost.
func (f *follower) preserve(path string, e entry) error {
	release, _ := f.cluster.Releases.Get(state.ReleaseKey(f.cluster.Spec.Revision))
	switch {
	case !e.exists():
		return nil
	case !e.Stored:
		return f.aside(path, "conflict")
	case e.Kind == state.InputKey, !isEdit(release) && !e.Written:
		// Older backups may need the key, and a deploy or rollback may undo the only copy of an edit.
		return f.aside(path, "replaced")
	}
	return nil
}

// aside renames a file, or the target of a symbolic link.
func (f *follower) aside(path, why string) error { return f.rename(resolved(path), why) }

func asideName(path, why string) string {
	return path + "." + why + "-" + time.Now().UTC().Format("20060102T150405.000Z")
}

func (f *follower) rename(path, why string) error {
	to := asideName(path, why)
	if err := os.Rename(path, to); err != nil {
		return err
	}
	if why == "conflict" {
		f.conflicts = append(f.conflicts, to)
	}
	return nil
}

// retire handles a file that the active revision does not store. The daemon removes a file
// that it created once no retained revision has or mounts it, except for keys.
func (f *follower) retire(name string, was entry) error {
	path := f.path(name)
	ours := was.Created && was.Written && readDisk(path).stamp == was.stamp
	stores := func(spec state.Spec) bool { _, ok := spec.Inputs.File(name); return ok }
	exposes := func(m state.Mount) bool {
		// A secret stays private, even if a directory that contains it is mounted.
		return m.Copy.ID == "" && (filepath.Clean(m.Source) == path || (was.Kind == state.InputMount && within(path, m.Source)))
	}
	switch {
	case slices.ContainsFunc(bindMounts(f.cluster.Spec), exposes):
		// The file is data or local from now on, so containers see its real permissions.
		if ours && was.Given != (permissions{}) {
			return setPermissions(path, was.Given)
		}
	case slices.ContainsFunc(f.cluster.RetainedSpecs(), stores):
		f.next.Files[name] = was
	case ours && was.Kind != state.InputKey && f.cluster.HoldOnFile(name, path) == "":
		return os.Remove(path)
	}
	return nil
}

// mirrors reports whether the daemon may write a file. It writes only inside the project
// directory.
func (h *Host) mirrors(path string) bool { return within(resolved(path), resolved(h.dir)) }

// resolved follows the symbolic links in the part of a path that exists.
func resolved(path string) string {
	if target, err := filepath.EvalSymlinks(path); err == nil {
		return target
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolved(parent), filepath.Base(path))
	}
	return path
}

// hostPermissions returns the permissions of a revision's file in the project directory. An
// existing file keeps its own. A new one is private, because any file may hold a password.
func hostPermissions(want state.InputFile, disk diskFile) permissions {
	switch {
	case want.Kind == state.InputKey:
	case disk.exists():
		return disk.Perm
	case want.Mode != 0 && want.Mode&0o004 == 0:
		return permissionsOf(want.BundleFile)
	}
	return permissions{0o600 | want.Mode&0o100, os.Geteuid(), os.Getegid()}
}

// writeFile replaces a file atomically. It also replaces an empty directory, which Docker
// creates for a mounted file that is missing.
func writeFile(path string, data []byte, p permissions) error {
	path = resolved(path)
	if err := durable.MkdirAllMode(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	return durable.WritePrepared(path, data, func(temporary string) error { return setPermissions(temporary, p) })
}

func setPermissions(path string, p permissions) error {
	// A daemon that is not root cannot give files away.
	if err := os.Chown(path, p.UID, p.GID); err != nil && (os.Geteuid() == 0 || !errors.Is(err, fs.ErrPermission)) {
		return err
	}
	return os.Chmod(path, fs.FileMode(p.Mode))
}

// Edits identifies the changes made on this host since it followed the active revision, or
// returns "" if there are none. It restores secrets and mounted files that were deleted.
func (h *Host) Edits(c state.Cluster) (string, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	r, err := h.load()
	if err != nil || r.Revision != c.Spec.Revision || r.Revision == 0 {
		return "", err
	}
	var edits []string
	if now := h.newRecord(c.Spec); c.Spec.Inputs != nil && (now.Settings != r.Settings || !maps.Equal(now.Environ, r.Environ)) {
		edits = append(edits, "settings")
	}
	removable := h.removable(c.Spec)
	for _, name := range h.trackedNames(c.Spec) {
		path := h.path(name)
		was := r.Files[name]
		disk := readDisk(path)
		want, stored := c.Spec.Inputs.File(name)
		switch {
		case disk.stamp == was.stamp:
		case disk.exists() || isParsed(want.Kind) || removable(want):
			edits = append(edits, fmt.Sprint(name, disk.stamp))
		case stored && !want.Writable && h.mirrors(path):
			if err := writeFile(path, want.Data, hostPermissions(want, diskFile{stamp: was.stamp})); err != nil {
				return "", fmt.Errorf("restore %s: %w", path, err)
			}
			was.stamp = writtenStamp(path, want.Data)
			was.Stored = true
			was.Written = true
			r.Files = maps.Clone(r.Files)
			r.Files[name] = was
			if err := h.save(r); err != nil {
				return "", err
			}
		}
	}
	return strings.Join(edits, "\n"), nil
}
