package files

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/supervisord/supervisord/internal/base/durable"
)

// serve makes nginx read the union of some copies. The previous view stays until the next change, because
// nginx may be in the middle of opening a path there.
func (s Store) serve(site string, served []string) error {
	dir := filepath.Join(s.Root, site)
	names, err := list(dir)
	if err != nil {
		return err
	}
	previous, view := s.currentView(site), viewName(served)
	switch {
	case len(served) == 0 && previous != "":
		return os.Remove(filepath.Join(dir, currentLink))
	case len(served) == 0, previous == view && slices.Contains(names, view):
		return nil
	case !slices.Contains(names, view):
		if err := s.build(filepath.Join(dir, view), func(to string) error { return s.unite(site, served, to) }); err != nil {
			return err
		}
	}
	if err := durable.Symlink(view, filepath.Join(dir, currentLink)); err != nil {
		return err
	}
	for _, name := range names {
		if strings.HasPrefix(name, viewPrefix) && name != view && name != previous {
			err = errors.Join(err, s.discard(filepath.Join(dir, name)))
		}
	}
	return err
}

// unite links the files of the served copies into a directory. Pages come only from the first copy, so that a
// page that a release removes is gone.
func (s Store) unite(site string, served []string, to string) error {
	for n, id := range served {
		from := s.copyDir(site, id)
		err := fs.WalkDir(os.DirFS(from), ".", func(name string, e fs.DirEntry, err error) error {
			if err != nil || e.IsDir() || name == linksFile || (n > 0 && isPage(name)) {
				return err
			}
			err = link(filepath.Join(from, name), filepath.Join(to, name))
			if errors.Is(err, fs.ErrExist) || errors.Is(err, syscall.ENOTDIR) {
				// A copy with precedence has this name.
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func isPage(name string) bool {
	extension := strings.ToLower(filepath.Ext(name))
	return extension == ".html" || extension == ".htm"
}

// link creates a hard link, and its directory if necessary.
func link(existing, name string) error {
	if err := os.MkdirAll(filepath.Dir(name), dirMode); err != nil {
		return err
	}
	return os.Link(existing, name)
}
