package volumetool

import (
	"errors"
	"fmt"
	"hash/maphash"
	"io"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/base/xattr"
)

// entry describes a file of any type. Its fields are exported for gob.
type entry struct {
	// Name is relative to the root, whose own name is ".".
	Name string
	// Mode includes the file type, as in stat(2).
	Mode, UID, GID uint32
	Size           int64
	Modified       time.Time
	// Link is the target of a symbolic link.
	Link       string
	Attributes map[string]string
	// Inode and Links identify the hard links to a regular file.
	Inode inode
	Links uint64
	// Data lists the parts of a regular file that are not holes.
	Data []extent
}

type inode struct{ Device, Number uint64 }

type extent struct{ Offset, Length int64 }

func (e entry) kind() uint32 { return e.Mode & unix.S_IFMT }

// file is an entry that a walk has reached.
type file struct {
	entry
	// content is open for regular files and directories.
	content *os.File
	// changed is the status change time when the entry was read.
	changed time.Time
}

// modified reports whether an open file has changed since its entry was read.
func (f *file) modified() (bool, error) {
	var st unix.Stat_t
	if err := unix.Fstat(int(f.content.Fd()), &st); err != nil {
		return false, err
	}
	return st.Size != f.Size || !time.Unix(st.Mtim.Unix()).Equal(f.Modified), nil
}

// maxDepth limits the nesting of directories, each of which holds a descriptor.
const maxDepth = 512

// walker visits a tree in directory order, parents first. It opens each entry relative to
// its parent and follows no links, so a concurrent writer cannot lead it out of the tree.
type walker struct {
	*session
	visit func(*file) error
	// settled is called once an entry has been read entirely, with its status change time
	// at that moment. If the entry has vanished, that is the current time. It may be nil.
	settled func(name string, changed time.Time) error
	// omitted receives the entries that cannot be archived. It may be nil.
	omitted *notes
	scratch []byte
}

func (w *walker) walk(root Root) error {
	w.scratch = make([]byte, 64<<10)
	dir, err := os.OpenFile(root.Dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if errors.Is(err, unix.ENOTDIR) {
		return fmt.Errorf("%s is a single file; mount its directory instead", root.Name)
	}
	if err == nil {
		err = w.opened(dir, ".", 0)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", root.Name, err)
	}
	return nil
}

// opened visits and closes a regular file or a directory.
func (w *walker) opened(content *os.File, name string, depth int) (err error) {
	defer func() { err = errors.Join(err, content.Close()) }()
	f, err := w.describe(content, name)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if f.kind() != unix.S_IFDIR && f.kind() != unix.S_IFREG {
		return w.settle(name, time.Now())
	}
	if err := w.visit(f); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if f.kind() == unix.S_IFDIR {
		if err := w.children(f, depth); err != nil {
			return err
		}
	}
	if w.settled == nil {
		return nil
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(content.Fd()), &st); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return w.settled(name, time.Unix(st.Ctim.Unix()))
}

func (w *walker) settle(name string, changed time.Time) error {
	if w.settled == nil {
		return nil
	}
	return w.settled(name, changed)
}

func (w *walker) children(dir *file, depth int) error {
	if depth == maxDepth {
		return fmt.Errorf("directories are nested more than %d deep", maxDepth)
	}
	// A name that is deleted and created again during the walk can be listed twice.
	seen := map[uint64]struct{}{}
	seed := maphash.MakeSeed()
	for {
		names, err := dir.content.Readdirnames(256)
		if errors.Is(err, io.EOF) || vanished(err) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("%s: %w", dir.Name, err)
		}
		for _, base := range names {
			key := maphash.String(seed, base)
			if _, again := seen[key]; again || (depth == 0 && isReserved(base)) {
				continue
			}
			seen[key] = struct{}{}
			if err := w.child(dir, base, depth+1); err != nil {
				return err
			}
		}
	}
}

// isReserved reports whether a name at the top of a tree belongs to the file system or to
// a swap.
func isReserved(base string) bool {
	return base == "lost+found" || strings.HasPrefix(base, ReservedPrefix)
}

// vanished reports whether err means that a file was removed or has changed its type.
func vanished(err error) bool {
	return slices.ContainsFunc([]error{unix.ENOENT, unix.ENOTDIR, unix.ELOOP, unix.ENXIO, unix.ESTALE}, func(sign error) bool { return errors.Is(err, sign) })
}

func (w *walker) child(dir *file, base string, depth int) error {
	w.steps.Add(1)
	parent := int(dir.content.Fd())
	name := path.Join(dir.Name, base)
	var st unix.Stat_t
	err := unix.Fstatat(parent, base, &st, unix.AT_SYMLINK_NOFOLLOW)
	f := fileOf(name, &st)
	switch kind := f.kind(); {
	case err != nil:
	case kind == unix.S_IFDIR, kind == unix.S_IFREG:
		var content *os.File
		// The flag protects against a named pipe that has just taken the file's place.
		if content, err = openAt(parent, base, unix.O_RDONLY|unix.O_NONBLOCK); errors.Is(err, unix.EWOULDBLOCK) {
			// A file server holds a lease on the file.
			content, err = openAt(parent, base, unix.O_RDONLY)
		}
		if err == nil {
			return w.opened(content, name, depth)
		}
	case kind == unix.S_IFLNK:
		var n int
		if n, err = unix.Readlinkat(parent, base, w.scratch); err == nil {
			f.Link = string(w.scratch[:n])
		} else if errors.Is(err, unix.EINVAL) {
			err = unix.ENOENT // It is no longer a link.
		}
	case kind == unix.S_IFSOCK:
		// Servers create their sockets again.
		return nil
	case kind != unix.S_IFIFO:
		w.omitted.add("device files are omitted", name)
		return nil
	}
	if vanished(err) {
		return w.settle(name, time.Now())
	}
	if err == nil {
		err = w.visit(f)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return w.settle(name, f.changed)
}

// openAt opens an entry of a directory without following a symbolic link.
func openAt(dir int, base string, flags int) (*os.File, error) {
	for {
		fd, err := unix.Openat(dir, base, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
		if err == nil {
			return os.NewFile(uintptr(fd), base), nil
		}
		if !errors.Is(err, unix.EINTR) {
			return nil, err
		}
	}
}

func fileOf(name string, st *unix.Stat_t) *file {
	return &file{
		Name: name, Mode: st.Mode, UID: st.Uid, GID: st.Gid, Size: st.Size, Modified: time.Unix(st.Mtim.Unix()),
		Inode: inode{uint64(st.Dev), st.Ino}, Links: uint64(st.Nlink),
		changed: time.Unix(st.Ctim.Unix()),
	}
}

// describe reads the entry of an open file.
func (w *walker) describe(content *os.File, name string) (f *file, err error) {
	fd := int(content.Fd())
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return nil, err
	}
	f = fileOf(name, &st)
	f.content = content
	if f.Attributes, err = w.attributes(fd, name); err != nil || f.kind() != unix.S_IFREG || f.Size == 0 {
		return f, err
	}
	if f.Data = []extent{{0, f.Size}}; st.Blocks*512 < st.Size {
		f.Data, err = extents(fd, f.Size)
	}
	return f, err
}

const (
	// blockSize is the unit of holes and checksums.
	blockSize = 4096
	// maxExtents keeps the map of a sparse file within the 1 MiB that archive/tar reads.
	maxExtents = 20000
)

// extents returns the parts of a file that hold data, aligned to blockSize.
func extents(fd int, size int64) (all []extent, err error) {
	for at := int64(0); at < size; {
		start, err := unix.Seek(fd, at, unix.SEEK_DATA)
		end := size
		if err == nil && len(all) < maxExtents {
			end, err = unix.Seek(fd, start, unix.SEEK_HOLE)
		}
		switch {
		case errors.Is(err, unix.ENXIO) || (err == nil && start >= size):
			return all, nil
		case errors.Is(err, unix.EINVAL), errors.Is(err, unix.ENOTSUP):
			return []extent{{0, size}}, nil
		case err != nil:
			return nil, err
		}
		start -= start % blockSize
		at = min(size, (max(end, start+1)+blockSize-1)/blockSize*blockSize)
		all = append(all, extent{start, at - start})
	}
	return all, nil
}

func (w *walker) attributes(fd int, name string) (all map[string]string, err error) {
	all, err = xattr.OfFile(fd, w.scratch)
	if vanished(err) {
		return nil, nil
	}
	for attribute := range all {
		if strings.Contains(attribute, "=") {
			w.omitted.add(`extended attributes with "=" in their names are omitted`, name)
			delete(all, attribute)
		}
	}
	return all, err
}

// notes counts remarks about files, and remembers the first file for each remark.
type notes struct {
	remarks []string
	first   map[string]string
	count   map[string]int
}

// add does nothing if n is nil.
func (n *notes) add(remark, name string) {
	if n == nil {
		return
	}
	if n.count == nil {
		n.first = map[string]string{}
		n.count = map[string]int{}
	}
	if n.count[remark]++; n.count[remark] == 1 {
		n.remarks = append(n.remarks, remark)
		n.first[remark] = name
	}
}

func (n *notes) list() (all []string) {
	for _, remark := range n.remarks {
		text := fmt.Sprintf("%s: %.200q", remark, n.first[remark])
		if more := n.count[remark] - 1; more > 0 {
			text += fmt.Sprintf(" and %d more", more)
		}
		all = append(all, text)
	}
	return all
}
