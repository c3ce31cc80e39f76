package files

import (
	"archive/tar"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"

	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/state"
)

// Put stores a copy from a tar archive of its directory. Files that the copy with the ID base also has take no
// space. The error is an imagefiles.InvalidError if the archive is at fault.
func (s Store) Put(site string, k imagefiles.Copy, base string, archive io.Reader) error {
	return s.build(s.copyDir(site, k.ID), func(dir string) error {
		u := unpacker{dir: dir, base: s.copyDir(site, base), modified: k.Released, measure: s.Measure}
		if err := u.unpack(tar.NewReader(archive)); err != nil {
			return err
		}
		if u.files == 0 {
			return imagefiles.InvalidError("the directory has no files in the image; create them when the image is built")
		}
		if info, err := os.Stat(filepath.Join(dir, k.Fallback)); k.Fallback != "" && (err != nil || info.IsDir()) {
			return imagefiles.InvalidError("the directory lacks the fallback " + k.Fallback)
		}
		if err := u.recordLinks(); err != nil {
			return fmt.Errorf("record the links: %w", err)
		}
		return flush(dir)
	})
}

// flush writes the files in a directory to the disk, which is quicker than one by one.
func flush(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(durable.SyncFileSystem(f), f.Close())
}

// unpacker writes the regular files of an untrusted archive. It creates no symbolic link, so no local name
// leads out of its directory.
type unpacker struct {
	dir, base string
	// modified replaces the archive's times. nginx derives an ETag from the time and the size, and a
	// reproducible build gives all versions of a page the same time.
	modified time.Time
	measure  func(path string) (diskspace.Usage, error)

	budget diskspace.Budget
	files  int
	links  []state.ImageLink
}

// unpack writes the first entries directly. Creating a file is slow, so it spools the rest to check the limits first.
func (u *unpacker) unpack(archive *tar.Reader) error {
	entries := &checkedArchive{Reader: archive}
	for entries.count < directEntries {
		h, err := entries.Next()
		if err == io.EOF {
			return nil
		}
		if err == nil {
			err = u.add(h, archive)
		}
		if err != nil {
			return err
		}
	}
	return u.unpackSpooled(entries)
}

// add writes an entry that checkedArchive has returned.
func (u *unpacker) add(h *tar.Header, content io.Reader) (err error) {
	name := path.Clean(h.Name)
	switch h.Typeflag {
	case tar.TypeSymlink:
		u.links = append(u.links, state.ImageLink{Name: name, Target: h.Linkname, Dangling: h.PAXRecords[imagefiles.DanglingRecord] != ""})
	case tar.TypeLink:
		err = u.addLink(path.Clean(h.Linkname), name)
	default:
		err = u.addFile(name, h.Size, content)
	}
	if err != nil {
		return fmt.Errorf("write %q: %w", name, err)
	}
	return nil
}

func (u *unpacker) recordLinks() error {
	if len(u.links) == 0 {
		return nil
	}
	text, err := json.Marshal(u.links)
	if err != nil {
		return err
	}
	return u.write(filepath.Join(u.dir, linksFile), int64(len(text)), bytes.NewReader(text))
}

// addLink adds another name for a file, unless that file was skipped.
func (u *unpacker) addLink(existing, name string) error {
	if !filepath.IsLocal(existing) {
		return nil
	}
	if err := link(filepath.Join(u.dir, existing), filepath.Join(u.dir, name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (u *unpacker) addFile(name string, size int64, content io.Reader) (err error) {
	u.files++
	target := filepath.Join(u.dir, name)
	// Without a readable file in the base, the content is simply written.
	old, failed := os.Open(filepath.Join(u.base, name))
	if failed != nil {
		return u.write(target, size, content)
	}
	defer func() { err = errors.Join(err, old.Close()) }()
	if info, failed := old.Stat(); failed != nil || info.IsDir() || info.Size() != size {
		return u.write(target, size, content)
	}
	differing, err := compare(old, content)
	switch {
	case err != nil:
		return err
	case differing == nil:
		return link(old.Name(), target)
	}
	return u.write(target, size, differing)
}

// compare reads content for as long as it equals old, which has the same size. If they differ, it returns all
// of the content.
func compare(old *os.File, content io.Reader) (differing io.Reader, err error) {
	const chunk = 32 << 10
	ours, theirs := make([]byte, chunk), make([]byte, chunk)
	for same := int64(0); ; {
		n, err := content.Read(theirs)
		if err != nil && err != io.EOF {
			return nil, err
		}
		if _, err := io.ReadFull(old, ours[:n]); err != nil {
			return nil, err
		}
		if !bytes.Equal(ours[:n], theirs[:n]) {
			return io.MultiReader(io.NewSectionReader(old, 0, same), bytes.NewReader(theirs[:n]), content), nil
		}
		if same += int64(n); err == io.EOF {
			return nil, nil
		}
	}
}

func (u *unpacker) write(target string, size int64, content io.Reader) error {
	const blockSize = 4096
	if err := u.budget.Take(int(size)+blockSize, func() (diskspace.Usage, error) { return u.measure(u.dir) }); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(target), dirMode); err != nil {
		return err
	}
	// An existing file could be shared with another copy.
	f, err := os.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, fileMode)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, content)
	return errors.Join(err, f.Chmod(fileMode), f.Close(), os.Chtimes(target, u.modified, u.modified))
}
