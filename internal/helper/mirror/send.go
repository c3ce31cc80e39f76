package mirror

import (
	"bufio"
	"bytes"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/base/xattr"
)

// Send writes the difference between a directory and another host's copy, for
// Receive on that host. The directory may be modified concurrently.
func Send(root string, have Index, to io.Writer) error {
	buffered := bufio.NewWriterSize(to, 64<<10)
	s := sender{
		root: root, have: have, out: gob.NewEncoder(buffered), sent: map[inode]string{},
		block: make([]byte, blockSize), zeros: make([]byte, blockSize), xattrs: make([]byte, xattr.BufferSize),
	}
	err := filepath.WalkDir(root, s.visit)
	if err == nil {
		err = s.out.Encode(piece{End: true})
	}
	if err == nil {
		err = buffered.Flush()
	}
	if err != nil {
		return fmt.Errorf("send local files: %w", err)
	}
	return nil
}

type sender struct {
	root string
	have Index
	out  *gob.Encoder
	// sent maps each hard-linked file to the name it was sent under.
	sent                 map[inode]string
	block, zeros, xattrs []byte
}

func (s *sender) visit(path string, _ fs.DirEntry, err error) error {
	if err == nil && path != s.root {
		err = s.send(path)
	}
	if slices.ContainsFunc(replaced(), func(sign error) bool { return errors.Is(err, sign) }) {
		// The file changed after its directory was read. The next copy picks it
		// up.
		return nil
	}
	return err
}

// replaced returns the errors that mean that a file was removed or changed its
// type.
func replaced() []error {
	return []error{fs.ErrNotExist, unix.ENOTDIR, unix.EISDIR, unix.ELOOP, unix.ENXIO, unix.ESTALE}
}

func (s *sender) send(path string) error {
	name, err := filepath.Rel(s.root, path)
	if err != nil {
		return err
	}
	e, of, err := describe(s.root, name, s.xattrs)
	if err != nil || e.Mode&fs.ModeSocket != 0 {
		// Skip sockets, which their servers recreate.
		return err
	}
	if !e.Mode.IsRegular() {
		return s.out.Encode(piece{Entry: &e})
	}
	if of != (inode{}) {
		if e.Same = s.sent[of]; e.Same != "" {
			return s.out.Encode(piece{Entry: &e})
		}
	}
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if of != (inode{}) {
		s.sent[of] = name
	}
	have, known := s.have[name]
	e.Fresh = !known
	if err := s.out.Encode(piece{Entry: &e}); err != nil {
		return err
	}
	return blocks(io.LimitReader(f, e.Size), s.block, func(at int64, data []byte) error {
		n := int(at / blockSize)
		if (n < len(have) && have[n] == digest(data)) || (n >= len(have) && bytes.Equal(data, s.zeros[:len(data)])) {
			// Beyond the end of the receiver's file, zero blocks need not be
			// sent.
			return nil
		}
		return s.out.Encode(piece{At: at, Data: data})
	})
}
