package volumetool

import (
	"archive/tar"
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/base/xattr"
)

// restore extracts the input into empty trees, reads them back and compares their checksums.
func (s *session) restore() (trees []Tree, err error) {
	filled := slices.DeleteFunc(slices.Clone(s.Roots), func(r Root) bool { return r.Dir == "" })
	for _, root := range filled {
		if empty, err := isEmpty(root.Dir); err != nil {
			return nil, err
		} else if !empty {
			return nil, fmt.Errorf("%s: %w", root.Name, ErrNotEmpty)
		}
	}
	defer func() {
		for _, root := range filled {
			if err != nil {
				err = errors.Join(err, s.empty(root.Dir))
			}
		}
	}()
	if err := s.unpack(s.in, s.Roots); err != nil {
		return nil, err
	}
	if trees, err = s.summarize(s.Roots); err != nil {
		return nil, err
	}
	for n, root := range s.Roots {
		if root.Dir == "" {
			continue
		}
		if trees[n].Sum != root.Sum {
			return nil, fmt.Errorf("%w: the %d restored files of %s do not match the checksum in the manifest", ErrInvalid, trees[n].Files, root.Name)
		}
		if err := syncFS(root.Dir); err != nil {
			return nil, err
		}
	}
	return trees, nil
}

// unpacker extracts an archive that may be hostile. Each entry must directly follow its
// parent or a descendant of its parent. It is created in the parent's descriptor, must not
// exist yet, and is never opened through a link, so no name can lead out of the tree.
type unpacker struct {
	*session
	archive *tar.Reader
	// pending maps the trees that have not started yet to their directories.
	pending map[string]string
	// skipped is the name of the current tree if it has no directory.
	skipped string
	// open holds the current tree's root and the directories down to the last entry.
	open   []openDir
	space  spaceGuard
	buffer []byte
}

type openDir struct {
	*os.File
	name   string
	header *tar.Header
}

func invalid(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrInvalid, fmt.Sprintf(format, args...))
}

func (s *session) unpack(from io.Reader, roots []Root) (err error) {
	u := &unpacker{session: s, archive: tar.NewReader(bufio.NewReaderSize(from, 256<<10)), pending: map[string]string{}, buffer: make([]byte, bufferSize)}
	for _, root := range roots {
		u.pending[root.Name] = root.Dir
	}
	defer func() {
		for _, dir := range u.open {
			err = errors.Join(err, dir.Close())
		}
	}()
	for {
		h, err := u.archive.Next()
		switch {
		case errors.Is(err, io.EOF) && len(u.pending) > 0:
			return invalid("%s is missing", slices.Min(slices.Collect(maps.Keys(u.pending))))
		case errors.Is(err, io.EOF):
			return u.leave(0)
		case err != nil:
			return invalid("%v", err)
		}
		s.steps.Add(1)
		if err := u.extract(h); errors.Is(err, unix.EEXIST) {
			return invalid("%.200q occurs twice", h.Name)
		} else if err != nil {
			return fmt.Errorf("%.200q: %w", h.Name, err)
		}
	}
}

// splitName returns the elements of a relative path, or nil if it is not in its simplest form.
func splitName(name string) []string {
	parts := strings.Split(name, "/")
	unsafe := slices.ContainsFunc(parts, func(p string) bool { return p == "" || p == "." || p == ".." })
	if unsafe || len(parts) > maxDepth+1 || (len(parts) > 1 && isReserved(parts[1])) {
		return nil
	}
	return parts
}

func (u *unpacker) extract(h *tar.Header) error {
	name := strings.TrimSuffix(h.Name, "/")
	parts := splitName(name)
	depth := len(parts) - 1
	switch {
	case parts == nil:
		return invalid("the name is not allowed")
	case h.Uid < 0 || h.Gid < 0 || int64(h.Uid) >= math.MaxUint32 || int64(h.Gid) >= math.MaxUint32:
		return invalid("the owner is out of range")
	case depth == 0:
		return u.beginTree(name, h)
	case parts[0] == u.skipped:
		return nil
	case depth > len(u.open) || u.open[depth-1].name != path.Dir(name):
		return invalid("it does not follow its directory")
	}
	if err := u.leave(depth); err != nil {
		return err
	}
	if err := u.space.take(u.open[0].File, 0); err != nil {
		return err
	}
	parent := int(u.open[depth-1].Fd())
	base := parts[depth]
	switch h.Typeflag {
	case tar.TypeDir:
		return u.directory(parent, name, h)
	case tar.TypeReg:
		return u.regular(parent, base, h)
	case tar.TypeLink:
		return u.hardLink(parent, base, h)
	case tar.TypeSymlink, tar.TypeFifo:
		return special(parent, base, h)
	}
	return invalid("files of type %q are not allowed", h.Typeflag)
}

func (u *unpacker) beginTree(name string, h *tar.Header) error {
	dir, expected := u.pending[name]
	if !expected || h.Typeflag != tar.TypeDir {
		return invalid("it is not a directory that the manifest lists")
	}
	delete(u.pending, name)
	if err := u.leave(0); err != nil {
		return err
	}
	if u.skipped = ""; dir == "" {
		u.skipped = name
		return nil
	}
	root, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	u.open = append(u.open, openDir{root, name, h})
	// New files would inherit a default ACL.
	return u.clearAttributes(root)
}

func (s *session) clearAttributes(f *os.File) error {
	w := walker{session: s, scratch: make([]byte, xattr.BufferSize)}
	all, err := w.attributes(int(f.Fd()), f.Name())
	for name := range all {
		err = errors.Join(err, unix.Fremovexattr(int(f.Fd()), name))
	}
	return err
}

// leave completes the open directories from the given depth down. Their metadata is set
// last, because creating entries changes their times and would apply their default ACLs.
func (u *unpacker) leave(depth int) error {
	for len(u.open) > depth {
		dir := u.open[len(u.open)-1]
		u.open = u.open[:len(u.open)-1]
		if err := errors.Join(setMetadata(dir.File, dir.header), dir.Close()); err != nil {
			return fmt.Errorf("directory %.200q: %w", dir.name, err)
		}
	}
	return nil
}

func (u *unpacker) directory(parent int, name string, h *tar.Header) error {
	if err := unix.Mkdirat(parent, path.Base(name), 0o700); err != nil {
		return err
	}
	dir, err := openAt(parent, path.Base(name), unix.O_RDONLY|unix.O_DIRECTORY)
	if err == nil {
		u.open = append(u.open, openDir{dir, name, h})
	}
	return err
}

func (u *unpacker) regular(parent int, base string, h *tar.Header) (err error) {
	f, err := openAt(parent, base, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	sparse := h.PAXRecords[sparsePrefix+"major"] != ""
	if sparse {
		if err := f.Truncate(h.Size); err != nil {
			return err
		}
	}
	for at := int64(0); at < h.Size; at += bufferSize {
		data := u.buffer[:min(bufferSize, h.Size-at)]
		if _, err := io.ReadFull(u.archive, data); err != nil {
			return invalid("%v", err)
		}
		u.steps.Add(1)
		if err := u.write(f, at, data, sparse); err != nil {
			return err
		}
	}
	return setMetadata(f, h)
}

// write writes data at an offset. In a sparse file, it leaves holes for blocks of zeros.
func (u *unpacker) write(f *os.File, offset int64, data []byte, sparse bool) error {
	for start := 0; start < len(data); {
		end := len(data)
		if sparse {
			for end = start; end < len(data) && !isZero(data[end:min(end+blockSize, len(data))]); {
				end = min(end+blockSize, len(data))
			}
		}
		if end > start {
			if err := u.space.take(f, end-start); err != nil {
				return err
			}
			if _, err := f.WriteAt(data[start:end], offset+int64(start)); err != nil {
				return err
			}
		}
		start = end + blockSize
	}
	return nil
}

// hardLink links to a regular file of the same tree.
func (u *unpacker) hardLink(parent int, base string, h *tar.Header) error {
	parts := splitName(h.Linkname)
	if len(parts) < 2 || parts[0] != u.open[0].name {
		return invalid("it links to %.200q, outside of its tree", h.Linkname)
	}
	dir := int(u.open[0].Fd())
	for _, part := range parts[1 : len(parts)-1] {
		next, err := openAt(dir, part, unix.O_PATH|unix.O_DIRECTORY)
		if err != nil {
			return invalid("it links to %.200q: %v", h.Linkname, err)
		}
		defer next.Close()
		dir = int(next.Fd())
	}
	var st unix.Stat_t
	target := parts[len(parts)-1]
	if err := unix.Fstatat(dir, target, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
		return invalid("it links to %.200q, which is not a regular file", h.Linkname)
	}
	return unix.Linkat(dir, target, parent, base, 0)
}

// special creates a symbolic link or a named pipe.
func special(parent int, base string, h *tar.Header) (err error) {
	if h.Typeflag == tar.TypeSymlink {
		err = unix.Symlinkat(h.Linkname, parent, base)
	} else {
		err = unix.Mkfifoat(parent, base, 0o600)
	}
	if err == nil {
		err = unix.Fchownat(parent, base, h.Uid, h.Gid, unix.AT_SYMLINK_NOFOLLOW)
	}
	if err == nil && h.Typeflag == tar.TypeFifo {
		err = unix.Fchmodat(parent, base, uint32(h.Mode&0o7777), 0)
	}
	if err != nil {
		return err
	}
	return setTimes(parent, base, h, unix.AT_SYMLINK_NOFOLLOW)
}

// setMetadata sets the owner first, because that clears the setuid bit and capabilities.
func setMetadata(f *os.File, h *tar.Header) error {
	fd := int(f.Fd())
	if err := unix.Fchown(fd, h.Uid, h.Gid); err != nil {
		return fmt.Errorf("set the owner: %w", err)
	}
	for key, value := range h.PAXRecords {
		name, ok := strings.CutPrefix(key, attributePrefix)
		if ok && !xattr.Portable(name) {
			return invalid("the extended attribute %.200q is not allowed", name)
		}
		if ok {
			if err := unix.Fsetxattr(fd, name, []byte(value), 0); err != nil {
				return fmt.Errorf("set the extended attribute %.200q: %w", name, err)
			}
		}
	}
	if err := unix.Fchmod(fd, uint32(h.Mode&0o7777)); err != nil {
		return fmt.Errorf("set the mode: %w", err)
	}
	return setTimes(unix.AT_FDCWD, fmt.Sprintf("/proc/self/fd/%d", fd), h, 0)
}

func setTimes(dir int, name string, h *tar.Header, flags int) error {
	at, err := unix.TimeToTimespec(h.ModTime)
	if err == nil {
		err = unix.UtimesNanoAt(dir, name, []unix.Timespec{at, at}, flags)
	}
	if err != nil {
		return fmt.Errorf("set the time: %w", err)
	}
	return nil
}

// eachEntry calls do with the entries at the top of a tree until a pass finds none. do must
// remove the entry or fail.
func (s *session) eachEntry(dir string, do func(base string) error) error {
	for found := true; found; {
		found = false
		err := listTop(dir, func(base string) error {
			found = true
			s.steps.Add(1)
			return do(base)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// listTop calls do with each entry at the top of a tree.
func listTop(dir string, do func(base string) error) error {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	for {
		names, err := f.Readdirnames(256)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		for _, base := range slices.DeleteFunc(names, isReserved) {
			if err := do(base); err != nil {
				return err
			}
		}
	}
}

func isEmpty(dir string) (bool, error) {
	err := listTop(dir, func(string) error { return unix.ENOTEMPTY })
	if errors.Is(err, unix.ENOTEMPTY) {
		return false, nil
	}
	return err == nil, err
}

func requireFiles(roots []Root) error {
	for _, root := range roots {
		empty, err := isEmpty(root.Dir)
		if err != nil {
			return fmt.Errorf("%s: %w", root.Name, err)
		}
		if empty {
			return fmt.Errorf("%s is empty", root.Name)
		}
	}
	return nil
}

// empty deletes the contents of a tree.
func (s *session) empty(dir string) error {
	return s.eachEntry(dir, func(base string) error { return os.RemoveAll(filepath.Join(dir, base)) })
}

// syncFS flushes the file system of a directory to disk.
func syncFS(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	if err := errors.Join(unix.Syncfs(int(f.Fd())), f.Close()); err != nil {
		return fmt.Errorf("write %s to disk: %w", dir, err)
	}
	return nil
}
