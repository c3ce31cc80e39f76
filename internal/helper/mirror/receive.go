package mirror

import (
	"bufio"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/base/xattr"
)

// Receive applies the output of Send to a directory and returns once the result
// is on disk. The immediate subdirectories are existing mount points and are
// not removed. After an error the directory may be partly updated.
func Receive(root string, from io.Reader) (err error) {
	dir, err := os.OpenRoot(root)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	r := receiver{root: root, dir: dir, seen: map[string]bool{}, xattrs: make([]byte, xattr.BufferSize)}
	defer func() {
		if r.file != nil {
			err = errors.Join(err, r.file.Close())
		}
	}()
	in := gob.NewDecoder(bufio.NewReaderSize(from, 64<<10))
	var p piece
	for {
		// Reset p because gob omits zero fields, but reuse the block's memory.
		p = piece{Data: p.Data[:0]}
		if err := in.Decode(&p); err != nil {
			return fmt.Errorf("the transfer was interrupted: %w", err)
		}
		switch {
		case p.End:
			return r.finish()
		case p.Entry != nil:
			err = r.begin(*p.Entry)
		default:
			err = r.write(p)
		}
		if err != nil {
			return fmt.Errorf("write %s: %w", r.entry.Name, err)
		}
	}
}

type receiver struct {
	root string
	dir  *os.Root
	// entry is the current entry. If it is a regular file, either file is open, or
	// unchanged is set because its metadata matches and no block has arrived.
	entry     entry
	file      *os.File
	unchanged bool
	seen      map[string]bool
	xattrs    []byte
	// dirs have their times set last, because changing their contents updates
	// the times.
	dirs []entry
}

// begin creates or updates an entry, except for the content, which follows.
func (r *receiver) begin(e entry) error {
	if err := r.settle(); err != nil {
		return err
	}
	r.entry, r.unchanged = e, false
	r.seen[e.Name] = true
	there, err := r.dir.Lstat(e.Name)
	exists := err == nil
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	updatesInPlace := e.Mode.IsRegular() && !e.Fresh && e.Same == ""
	keeps := exists && there.Mode().Type() == e.Mode.Type() && (e.Mode.IsDir() || updatesInPlace)
	if exists && !keeps {
		if err := r.dir.RemoveAll(e.Name); err != nil {
			return err
		}
	}
	switch {
	case e.Mode.IsDir():
		r.dirs = append(r.dirs, e)
		if !keeps {
			return r.dir.Mkdir(e.Name, 0o700)
		}
	case e.Same != "":
		return r.dir.Link(e.Same, e.Name)
	case e.Mode.IsRegular():
		if !e.Fresh && !exists {
			return errors.New("it was removed after it was compared")
		}
		if r.unchanged = keeps && e.describes(there); !r.unchanged {
			return r.open()
		}
	case e.Mode&fs.ModeSymlink != 0:
		return r.dir.Symlink(e.Link, e.Name)
	default:
		return unix.Mknod(filepath.Join(r.root, e.Name), nodeType(e.Mode)|0o600, int(e.Device))
	}
	return nil
}

// open opens the current entry, which is a regular file, and sets its size.
func (r *receiver) open() (err error) {
	r.unchanged = false
	if r.file, err = r.dir.OpenFile(r.entry.Name, os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return err
	}
	return r.file.Truncate(r.entry.Size)
}

// write writes a block of the current entry.
func (r *receiver) write(p piece) error {
	if r.unchanged {
		if err := r.open(); err != nil {
			return err
		}
	}
	if r.file == nil {
		return errors.New("received a block that belongs to no file")
	}
	_, err := r.file.WriteAt(p.Data, p.At)
	return err
}

func nodeType(m fs.FileMode) uint32 {
	switch {
	case m&fs.ModeCharDevice != 0:
		return unix.S_IFCHR
	case m&fs.ModeDevice != 0:
		return unix.S_IFBLK
	}
	return unix.S_IFIFO
}

// settle sets the owner and mode of the current entry once it is complete.
func (r *receiver) settle() error {
	e := r.entry
	if r.file != nil {
		err := r.file.Close()
		r.file = nil
		if err != nil {
			return err
		}
	}
	if e.Name == "" || e.Same != "" {
		return nil
	}
	if r.unchanged {
		return r.attribute(e)
	}
	// Set the owner first, because chown clears some mode bits.
	if err := r.dir.Lchown(e.Name, e.UID, e.GID); err != nil || e.Mode&fs.ModeSymlink != 0 {
		return err
	}
	if err := r.dir.Chmod(e.Name, e.Mode); err != nil {
		return err
	}
	if err := r.attribute(e); err != nil {
		return err
	}
	return r.date(e)
}

func (r *receiver) date(e entry) error {
	at := time.Unix(0, e.Changed)
	return r.dir.Chtimes(e.Name, at, at)
}

// attribute synchronizes the extended attributes of an entry.
func (r *receiver) attribute(e entry) error {
	path := filepath.Join(r.root, e.Name)
	there, err := attributes(path, r.xattrs)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(there)) {
		if _, wanted := e.Attributes[name]; !wanted {
			if err := unix.Lremovexattr(path, name); err != nil {
				return fmt.Errorf("attribute %s: %w", name, err)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(e.Attributes)) {
		if err := unix.Lsetxattr(path, name, e.Attributes[name], 0); err != nil {
			return fmt.Errorf("attribute %s: %w", name, err)
		}
	}
	return nil
}

// finish removes the files that were not sent and syncs everything to disk.
func (r *receiver) finish() error {
	if err := r.settle(); err != nil {
		return err
	}
	if err := filepath.WalkDir(r.root, r.sweep); err != nil {
		return fmt.Errorf("remove deleted files: %w", err)
	}
	for _, e := range slices.Backward(r.dirs) {
		if err := r.date(e); err != nil {
			return err
		}
	}
	mounts, err := os.ReadDir(r.root)
	for _, m := range mounts {
		err = errors.Join(err, r.sync(m.Name()))
	}
	return err
}

func (r *receiver) sweep(path string, d fs.DirEntry, err error) error {
	if err != nil {
		return err
	}
	name, err := filepath.Rel(r.root, path)
	depth := strings.Count(name, string(filepath.Separator))
	if err != nil || depth == 0 || r.seen[name] {
		return err
	}
	if depth == 1 && d.Name() == "lost+found" {
		// This directory belongs to the file system.
		return fs.SkipDir
	}
	if err := r.dir.RemoveAll(name); err != nil {
		return err
	}
	if d.IsDir() {
		return fs.SkipDir
	}
	return nil
}

// sync flushes the file system of a mount to disk.
func (r *receiver) sync(mount string) (err error) {
	d, err := r.dir.Open(mount)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.Close()) }()
	if err := durable.SyncFileSystem(d); err != nil {
		return fmt.Errorf("write %s to disk: %w", mount, err)
	}
	return nil
}
