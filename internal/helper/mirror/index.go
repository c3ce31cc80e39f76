package mirror

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/supervisord/supervisord/internal/base/xattr"
)

// blockSize is the unit in which files are compared and sent.
const blockSize = 1 << 20

// Digest is the hash of a block.
type Digest [16]byte

func digest(block []byte) (d Digest) {
	sum := sha256.Sum256(block)
	copy(d[:], sum[:])
	return d
}

// Index maps the name of each file under a directory to its block digests.
type Index map[string][]Digest

// Sum indexes all files under a directory. Hard-linked files are omitted so
// that they are sent in full, because patching one name would change the
// others.
func Sum(root string) (Index, error) {
	index := Index{}
	block := make([]byte, blockSize)
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		name, err := filepath.Rel(root, path)
		if err != nil {
			return err
		}
		f, err := os.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		info, err := f.Stat()
		if err != nil || info.Sys().(*syscall.Stat_t).Nlink > 1 {
			return err
		}
		digests := []Digest{}
		err = blocks(f, block, func(_ int64, data []byte) error {
			digests = append(digests, digest(data))
			return nil
		})
		index[name] = digests
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("index local files: %w", err)
	}
	return index, nil
}

// blocks calls do with each block of a file and its offset.
func blocks(from io.Reader, block []byte, do func(at int64, data []byte) error) error {
	for at := int64(0); ; at += blockSize {
		n, err := io.ReadFull(from, block)
		end := errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
		if err != nil && !end {
			return err
		}
		if n > 0 {
			if err := do(at, block[:n]); err != nil {
				return err
			}
		}
		if end {
			return nil
		}
	}
}

// piece is one element of a stream: an entry, a block of the preceding entry,
// or the end marker.
type piece struct {
	Entry *entry
	At    int64
	Data  []byte
	End   bool
}

// entry describes a file of any type under the directory.
type entry struct {
	Name     string
	Mode     fs.FileMode
	UID, GID int
	Size     int64
	// Changed is the modification time in Unix nanoseconds. Device is the
	// device number of a device file.
	Changed, Device int64
	// Link is the target of a symbolic link. Same is the name of a previously
	// sent hard link to the same file.
	Link, Same string
	// Fresh means that any existing file with this name must be replaced rather
	// than patched.
	Fresh      bool
	Attributes map[string][]byte
}

// describes reports whether a file has the entry's size, owner, mode and time.
func (e entry) describes(info fs.FileInfo) bool {
	s := info.Sys().(*syscall.Stat_t)
	return info.Size() == e.Size && int(s.Uid) == e.UID && int(s.Gid) == e.GID &&
		info.Mode() == e.Mode && info.ModTime().UnixNano() == e.Changed
}

// inode identifies a hard-linked file.
type inode struct{ device, number uint64 }

// describe reads an entry's metadata. The buffer needs xattr.BufferSize bytes.
func describe(root, name string, buffer []byte) (e entry, of inode, err error) {
	path := filepath.Join(root, name)
	info, err := os.Lstat(path)
	if err != nil {
		return e, of, err
	}
	s := info.Sys().(*syscall.Stat_t)
	e = entry{
		Name: name, Mode: info.Mode(), UID: int(s.Uid), GID: int(s.Gid), Size: info.Size(),
		Changed: info.ModTime().UnixNano(), Device: int64(s.Rdev),
	}
	if s.Nlink > 1 && info.Mode().IsRegular() {
		of = inode{uint64(s.Dev), s.Ino}
	}
	if info.Mode()&fs.ModeSymlink != 0 {
		e.Link, err = os.Readlink(path)
		return e, of, err
	}
	e.Attributes, err = attributes(path, buffer)
	return e, of, err
}

// attributes returns a file's portable extended attributes in the stream's encoding.
func attributes(path string, buffer []byte) (map[string][]byte, error) {
	found, err := xattr.OfPath(path, buffer)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	all := map[string][]byte{}
	for name, value := range found {
		all[name] = []byte(value)
	}
	return all, nil
}
