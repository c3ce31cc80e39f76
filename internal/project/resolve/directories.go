package resolve

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

// maxListed limits the entries that are read from a directory. It exceeds what a revision can store.
const maxListed = 1024

func directoriesOf(spec state.Spec) []state.InputFile {
	if spec.Inputs == nil {
		return nil
	}
	return spec.Inputs.Directories
}

// rootOf returns the outermost stored directory that contains a file, or "".
func (h *Host) rootOf(dirs []state.InputFile, name string) string {
	// This runs for every file, so the loop only compares the names, which are clean.
	path := h.path(name)
	relative := h.name(path)
	contains := func(dir, name string) bool {
		rest, ok := strings.CutPrefix(name, dir)
		return ok && (rest == "" || rest[0] == '/' || dir == "/")
	}
	for n := range dirs {
		if dir := dirs[n].Name; contains(dir, path) || contains(dir, relative) || (dir == "." && !filepath.IsAbs(relative)) {
			return dir
		}
	}
	return ""
}

// list returns the paths of the files and subdirectories below a directory. What cannot be read is
// omitted here, and reported when the project is resolved.
func list(root fs.FS, dir string) (files, dirs []string) {
	// The function never returns an error.
	_ = fs.WalkDir(root, dir[1:], func(name string, entry fs.DirEntry, err error) error {
		switch name = "/" + name; {
		case len(files)+len(dirs) >= maxListed:
			return fs.SkipAll
		case err != nil, name == dir:
		case entry.IsDir():
			dirs = append(dirs, name)
		case !compose.IsLitter(name):
			files = append(files, name)
		}
		return nil
	})
	return files, dirs
}

// extras returns the names of the files and subdirectories that this host has in the stored
// directories of a spec, and that the spec lacks.
func (h *Host) extras(spec state.Spec) (files, dirs []string) {
	stored := directoriesOf(spec)
	for _, d := range stored {
		if h.rootOf(stored, d.Name) != d.Name || !within(h.path(d.Name), h.dir) {
			continue
		}
		found, below := list(os.DirFS("/"), h.path(d.Name))
		for _, path := range found {
			if _, ok := spec.Inputs.File(h.name(path)); !ok {
				files = append(files, h.name(path))
			}
		}
		for _, path := range below {
			if !slices.ContainsFunc(stored, func(d state.InputFile) bool { return h.path(d.Name) == path }) {
				dirs = append(dirs, h.name(path))
			}
		}
	}
	return files, dirs
}

// removable returns a function that reports whether deleting a file on this host removes the file from
// its stored directory. A directory that has lost all of its files is restored instead.
func (h *Host) removable(spec state.Spec) func(state.InputFile) bool {
	intact := map[string]bool{}
	for _, d := range directoriesOf(spec) {
		if h.rootOf(directoriesOf(spec), d.Name) == d.Name {
			files, _ := list(os.DirFS("/"), h.path(d.Name))
			intact[d.Name] = len(files) > 0 && h.mirrors(h.path(d.Name))
		}
	}
	return func(f state.InputFile) bool {
		return f.Kind == state.InputMount && intact[h.rootOf(directoriesOf(spec), f.Name)]
	}
}

// editDirectories adds to a view what was added to the stored directories on this host since r.
func (h *Host) editDirectories(v view, spec state.Spec, r record) {
	edited := func(name string) bool { return h.mirrors(h.path(name)) && !r.Deferred }
	files, dirs := h.extras(spec)
	for _, name := range files {
		if edited(name) && readDisk(h.path(name)).stamp != r.Files[name].stamp {
			delete(v, h.path(name))
		} else {
			v[h.path(name)] = nil
		}
	}
	for _, name := range dirs {
		delete(v, h.path(name))
	}
	for _, d := range directoriesOf(spec) {
		if _, err := os.Stat(h.path(d.Name)); err != nil && edited(d.Name) && d.ID == "" {
			dirs = append(dirs, d.Name)
		}
	}
	for _, name := range dirs {
		v.hideIfEmpty(h.path(name))
	}
}

// addDirectories merges a client's directories into a view that has the client's files. It removes
// the files that the client lacks and may remove; the others stay, as files that are not sent do.
func (h *Host) addDirectories(v view, b state.Bundle, directories []state.BundleFile, mayRemove func(name string) bool) {
	sent := h.sentPaths(&b)
	for _, d := range directories {
		sent[h.path(d.Name)] = true
		h.putDirectory(v, d)
	}
	for _, d := range directories {
		files, dirs := list(v, h.path(d.Name))
		for _, path := range files {
			named := slices.ContainsFunc(b.Missing, func(name string) bool { return h.path(name) == path })
			if !sent[path] && !named && mayRemove(h.name(path)) {
				v[path] = nil
			}
		}
		for _, path := range dirs {
			if !sent[path] {
				v.hideIfEmpty(path)
			}
		}
	}
}

// mountsDirectly reports whether containers of a spec mount the host's own path read-only.
func mountsDirectly(spec state.Spec, path string) bool {
	return slices.ContainsFunc(bindMounts(spec), func(m state.Mount) bool {
		return m.ReadOnly && m.Copy.ID == "" && filepath.Clean(m.Source) == path
	})
}

func (h *Host) sendsDirectory(b *state.Bundle, path string) bool {
	return b != nil && b.Checkout != nil &&
		slices.ContainsFunc(b.Checkout.Directories, func(d state.BundleFile) bool { return h.path(d.Name) == path })
}

// checkOutgrown returns an error if a client cannot send its copy of something that the revision stores.
// The deploy would keep the cluster's outdated copy.
func (h *Host) checkOutgrown(b state.Bundle, in state.Inputs) error {
	if b.Checkout == nil {
		return nil
	}
	sent := h.sentPaths(&b)
	for _, f := range slices.Concat(in.Directories, in.Files) {
		own := b.Checkout.Mounts[f.Name]
		if own.HasContent() && !sent[h.path(f.Name)] && !h.sendsDirectory(&b, h.path(f.Name)) && own != compose.Fingerprint(h.path(f.Name)) {
			return fmt.Errorf("your copy of %s cannot be sent, and differs from the cluster's; "+
				"copy it to %s on every host, and set x-local: true", f.Name, h.path(f.Name))
		}
	}
	return nil
}

// followDirectories creates the active revision's directories, and removes the empty ones that it lacks.
func (f *follower) followDirectories() error {
	spec := f.cluster.Spec
	var errs []error
	for _, d := range directoriesOf(spec) {
		path := f.path(d.Name)
		if _, err := os.Stat(path); err != nil && f.mirrors(path) && !f.next.Deferred {
			errs = append(errs, os.MkdirAll(path, 0o755))
		}
	}
	_, dirs := f.extras(spec)
	for _, name := range slices.Backward(dirs) {
		path := f.path(name)
		if f.holdsData(f.cluster, path) {
			continue
		}
		if entries, err := os.ReadDir(path); err == nil && len(entries) == 0 && f.mirrors(path) && !f.next.Deferred {
			errs = append(errs, os.Remove(path))
		}
	}
	return errors.Join(errs...)
}

// removeExtra takes a file out of a stored directory that no longer has it. Otherwise the next edit
// would bring the file back.
func (f *follower) removeExtra(path string, e entry) error {
	switch {
	case e.Written && e.Stored:
		return os.Remove(path)
	case e.Stored:
		return f.rename(path, "replaced")
	}
	return f.rename(path, "conflict")
}

// writeDirectory writes the copy of a stored directory, and returns its path.
func (k *Copies) writeDirectory(in state.Inputs, root state.InputFile, name string) (string, error) {
	outside := func(f state.InputFile) bool { return f.Name != root.Name && !strings.HasPrefix(f.Name, root.Name+"/") }
	files := slices.DeleteFunc(slices.Clone(in.Files), outside)
	dirs := slices.DeleteFunc(slices.Clone(in.Directories), outside)
	parent := k.Dir
	if slices.ContainsFunc(files, func(f state.InputFile) bool { return isProgram(f, f.Mode) }) {
		parent = k.ProgramDir
	}
	if err := os.MkdirAll(parent, 0o700); err != nil {
		return "", err
	}
	pathOf := func(f state.InputFile) string {
		return filepath.Join(parent, name, strings.TrimPrefix(f.Name, root.Name))
	}
	for _, d := range dirs {
		if err := os.MkdirAll(pathOf(d), 0o700); err != nil {
			return "", err
		}
		if err := setPermissions(pathOf(d), permissionsOf(d.BundleFile)); err != nil {
			return "", err
		}
	}
	for _, f := range files {
		if readDisk(pathOf(f)).Sum == checksum(f.Data) {
			continue
		}
		if err := writeFile(pathOf(f), f.Data, permissionsOf(f.BundleFile)); err != nil {
			return "", err
		}
	}
	return pathOf(root), nil
}

// Fingerprints identifies this host's copies of the named files and directories.
func (h *Host) Fingerprints(names []string) map[string]state.Fingerprint {
	all := map[string]state.Fingerprint{}
	for _, name := range names {
		all[name] = compose.Fingerprint(h.path(name))
	}
	return all
}
