package files

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/state"
)

// This file holds one host's copies of the directories that nginx serves from images.
//
// Each site has a directory with these entries:
//
//	copy-ID       the files of one image, which never change
//	view-HASH     the union of the served copies, as hard links
//	current       a symbolic link to the view that nginx reads, so that a change needs no reload
//	layout.json   the imagefiles.Layout
//
// Everything can be made again from the images.

const (
	copyPrefix, viewPrefix = "copy-", "view-"
	currentLink            = "current"
	layoutFile             = "layout.json"
	// linksFile lists the symbolic links of a copy's directory. It is in the copy, if there are any.
	linksFile = ".links.json"
	// unfinished holds the directories that are being written. No site has this name.
	unfinished = ".unfinished"

	dirMode, fileMode = 0o755, 0o644
)

// Store is a directory that nginx can read. Put is safe for concurrent use with all methods.
type Store struct {
	Root string
	// Measure returns the usage of the file system that has a path.
	Measure func(path string) (diskspace.Usage, error)
}

func (s Store) copyDir(site, id string) string { return filepath.Join(s.Root, site, copyPrefix+id) }

// Prune deletes the files of all sites but the given ones, and what an interrupted daemon has left.
func (s Store) Prune(sites []string) error {
	names, err := list(s.Root)
	for _, name := range names {
		if name != unfinished && !slices.Contains(sites, name) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(s.Root, name)))
		}
	}
	names, unlisted := list(filepath.Join(s.Root, unfinished))
	for _, name := range names {
		dir := filepath.Join(s.Root, unfinished, name)
		if info, gone := os.Stat(dir); gone == nil && time.Since(info.ModTime()) > imagefiles.CopyTimeout {
			err = errors.Join(err, os.RemoveAll(dir))
		}
	}
	return errors.Join(err, unlisted)
}

// Dir returns the directory that nginx serves a site's files from, or "" if there is none yet.
func (s Store) Dir(site string) string {
	dir := filepath.Join(s.Root, site, currentLink)
	if _, err := os.Stat(dir); err != nil {
		return ""
	}
	return dir
}

// Layout returns what is on the disk. If the record is damaged, all copies count as in use and none as served.
func (s Store) Layout(site string) (imagefiles.Layout, error) {
	l := imagefiles.Layout{Copies: map[string]time.Time{}, Links: map[string][]state.ImageLink{}}
	names, err := list(filepath.Join(s.Root, site))
	if err != nil {
		return l, err
	}
	var recorded imagefiles.Layout
	text, err := os.ReadFile(filepath.Join(s.Root, site, layoutFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return l, err
	}
	if json.Unmarshal(text, &recorded) != nil {
		recorded = imagefiles.Layout{}
	}
	for _, name := range names {
		if id, isCopy := strings.CutPrefix(name, copyPrefix); isCopy {
			l.Copies[id] = recorded.Copies[id]
			if l.Links[id], err = s.links(site, id); err != nil {
				return l, err
			}
		}
	}
	if view := viewName(recorded.Served); s.currentView(site) == view && slices.Contains(names, view) {
		l.Served = recorded.Served
	}
	return l, nil
}

func (s Store) links(site, id string) (links []state.ImageLink, err error) {
	text, err := os.ReadFile(filepath.Join(s.copyDir(site, id), linksFile))
	if err == nil {
		err = json.Unmarshal(text, &links)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read the links of a copy: %w", err)
	}
	return links, nil
}

// currentView returns the name of the view that nginx reads, or "".
func (s Store) currentView(site string) string {
	name, err := os.Readlink(filepath.Join(s.Root, site, currentLink))
	if err != nil {
		return ""
	}
	return name
}

func viewName(served []string) string {
	return fmt.Sprintf("%s%.8x", viewPrefix, sha256.Sum256([]byte(strings.Join(served, " "))))
}

// Arrange changes a site's layout from was to is, which may lack copies but has no others.
func (s Store) Arrange(site string, was, is imagefiles.Layout) error {
	dir := filepath.Join(s.Root, site)
	if err := s.serve(site, is.Served); err != nil {
		return fmt.Errorf("link the served files: %w", err)
	}
	for id := range was.Copies {
		if !is.Has(id) {
			if err := s.discard(s.copyDir(site, id)); err != nil {
				return fmt.Errorf("remove earlier files: %w", err)
			}
		}
	}
	text, err := json.Marshal(is)
	if err != nil {
		return err
	}
	return durable.WriteFile(filepath.Join(dir, layoutFile), text, fileMode)
}

// build calls fill with a new directory, and then renames that to target.
func (s Store) build(target string, fill func(dir string) error) error {
	dir, err := s.newDir()
	if err != nil {
		return err
	}
	if err = fill(dir); err == nil {
		err = durable.MkdirAllMode(filepath.Dir(target), dirMode)
	}
	if err == nil {
		// The umask must not keep nginx out.
		err = errors.Join(os.Chmod(s.Root, dirMode), os.Chmod(filepath.Dir(target), dirMode), openDirectories(dir))
	}
	if err == nil {
		err = os.Rename(dir, target)
	}
	return errors.Join(err, os.RemoveAll(dir))
}

func openDirectories(root string) error {
	return filepath.WalkDir(root, func(name string, e fs.DirEntry, err error) error {
		if err != nil || !e.IsDir() {
			return err
		}
		return os.Chmod(name, dirMode)
	})
}

// discard removes a directory, which is complete for as long as it has its name. It needs no free space.
func (s Store) discard(target string) error {
	old := filepath.Join(s.Root, unfinished, rand.Text())
	if err := errors.Join(os.MkdirAll(filepath.Dir(old), dirMode), os.Rename(target, old)); err != nil {
		return err
	}
	return os.RemoveAll(old)
}

func (s Store) newDir() (string, error) {
	parent := filepath.Join(s.Root, unfinished)
	if err := durable.MkdirAllMode(parent, dirMode); err != nil {
		return "", err
	}
	return os.MkdirTemp(parent, "")
}

// list returns the names in a directory, which may be missing.
func list(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names, err
}
