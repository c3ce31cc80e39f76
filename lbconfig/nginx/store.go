package nginx

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/lbconfig"
)

// tree holds the files of one generation by name. Number 0 means no generation.
type tree struct {
	number uint64
	files  map[string][]byte
}

// store is the directory of generations.
type store struct {
	root string
	// private holds the names of the files that only their owner may read.
	private map[string]bool
}

const (
	currentLink = "current"
	// nextLink is renamed to currentLink, which atomically makes a generation
	// live.
	nextLink = "current.next"
	dirForm  = "gen-"
)

func (s store) dir(n uint64) string { return filepath.Join(s.root, dirForm+strconv.FormatUint(n, 10)) }

// current reads the generation that the link points to.
func (s store) current() (tree, error) {
	target, err := os.Readlink(filepath.Join(s.root, currentLink))
	if errors.Is(err, fs.ErrNotExist) {
		return tree{}, nil
	}
	if err != nil {
		return tree{}, fmt.Errorf("reading which generation is current: %w", err)
	}
	n, ok := generationOf(target)
	if !ok {
		return tree{}, fmt.Errorf("%s points to %q: expected %sN in the same directory", filepath.Join(s.root, currentLink), target, dirForm)
	}
	t := tree{number: n, files: map[string][]byte{}}
	entries, err := os.ReadDir(s.dir(n))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return tree{}, fmt.Errorf("listing generation %d: %w", n, err)
	}
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); ext != ".conf" && ext != filepath.Ext(lbconfig.MainFile) {
			continue
		}
		data, err := os.ReadFile(filepath.Join(s.dir(n), e.Name()))
		if err != nil {
			return tree{}, fmt.Errorf("reading generation %d: %w", n, err)
		}
		t.files[e.Name()] = data
	}
	return t, nil
}

// generationOf parses a directory name such as "gen-7".
func generationOf(name string) (uint64, bool) {
	digits, ok := strings.CutPrefix(name, dirForm)
	n, err := strconv.ParseUint(digits, 10, 64)
	return n, ok && err == nil && n > 0 && dirForm+strconv.FormatUint(n, 10) == name
}

// stage creates the directory of a generation that is not live yet, from
// scratch.
func (s store) stage(t tree, live tree) error {
	dir := s.dir(t.number)
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("clearing %s: %w", dir, err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("creating generation %d: %w", t.number, err)
	}
	for name, data := range t.files {
		if err := s.put(t.number, name, data, live); err != nil {
			return err
		}
	}
	return nil
}

// put replaces one file of a generation that is not live, or removes it if data
// is nil. A file that equals the live one is hard-linked to avoid writing and
// syncing it. This is safe because generation files are never modified.
func (s store) put(n uint64, name string, data []byte, live tree) error {
	file := filepath.Join(s.dir(n), name)
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("replacing a file of generation %d: %w", n, err)
	}
	if data == nil {
		return nil
	}
	if old, ok := live.files[name]; ok && bytes.Equal(old, data) {
		if os.Link(filepath.Join(s.dir(live.number), name), file) == nil {
			return nil
		}
		// Not every file system supports hard links, so fall back to writing.
	}
	if err := os.WriteFile(file, data, s.mode(name)); err != nil {
		return fmt.Errorf("writing generation %d: %w", n, err)
	}
	return nil
}

// syncers is the maximum number of files synced concurrently, which lets the
// file system batch them.
const syncers = 8

// sync makes a staged generation durable. Files linked to live ones are already
// synced.
func (s store) sync(t tree, live tree) error {
	var g errgroup.Group
	g.SetLimit(syncers)
	for name, data := range t.files {
		if old, ok := live.files[name]; ok && bytes.Equal(old, data) {
			continue
		}
		g.Go(func() error { return syncFile(filepath.Join(s.dir(t.number), name)) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return syncFile(s.dir(t.number))
}

// replace writes a file atomically and durably. Unless the file is private, nginx's
// workers can read it.
func (s store) replace(file string, data []byte) error {
	if err := s.swap(file, data, syncFile); err != nil {
		return err
	}
	return syncFile(s.root)
}

// swap replaces a file atomically, first flushing it with sync. If sync is nil,
// the file may be empty after a power loss until keep is called.
func (s store) swap(file string, data []byte, sync func(name string) error) error {
	next := file + ".next"
	mode := s.mode(filepath.Base(file))
	err := os.MkdirAll(s.root, 0o755)
	if err == nil {
		err = os.WriteFile(next, data, mode)
	}
	if err == nil {
		err = os.Chmod(next, mode) // regardless of the umask
	}
	if err == nil && sync != nil {
		err = sync(next)
	}
	if err == nil {
		err = os.Rename(next, file)
	}
	if err != nil {
		return fmt.Errorf("writing %s: %w", file, err)
	}
	return nil
}

// keep makes a swapped file durable.
func (s store) keep(file string) error { return errors.Join(syncFile(file), syncFile(s.root)) }

// syncFile syncs a file or directory.
func syncFile(name string) error {
	f, err := os.Open(name)
	if err != nil {
		return fmt.Errorf("syncing: %w", err)
	}
	err = errors.Join(f.Sync(), f.Close())
	if err != nil {
		return fmt.Errorf("syncing %s: %w", name, err)
	}
	return nil
}

// point makes generation n live. If n is 0, no generation is live.
func (s store) point(n uint64) error {
	current := filepath.Join(s.root, currentLink)
	if n == 0 {
		if err := os.Remove(current); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("removing the current generation: %w", err)
		}
		return nil
	}
	next := filepath.Join(s.root, nextLink)
	if err := os.Remove(next); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("making generation %d current: %w", n, err)
	}
	if err := os.Symlink(filepath.Base(s.dir(n)), next); err != nil {
		return fmt.Errorf("making generation %d current: %w", n, err)
	}
	if err := os.Rename(next, current); err != nil {
		return fmt.Errorf("making generation %d current: %w", n, err)
	}
	return nil
}

// clean removes the leftovers of an interrupted run and all generations except
// the live one, its predecessor and those in keep.
func (s store) clean(live uint64, keep ...uint64) error {
	entries, err := os.ReadDir(s.root)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("looking for old generations: %w", err)
	}
	before := uint64(0)
	for _, e := range entries {
		if n, ok := generationOf(e.Name()); ok && n < live {
			before = max(before, n)
		}
	}
	var errs []error
	for _, e := range entries {
		n, ok := generationOf(e.Name())
		stale := ok && n != live && n != before
		for _, k := range keep {
			stale = stale && n != k
		}
		if stale || e.Name() == nextLink {
			errs = append(errs, os.RemoveAll(filepath.Join(s.root, e.Name())))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("removing old generations: %w", err)
	}
	return nil
}

// has reports whether the directory of generation n exists.
func (s store) has(n uint64) bool {
	info, err := os.Stat(s.dir(n))
	return n != 0 && err == nil && info.IsDir()
}
