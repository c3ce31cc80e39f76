package files

import (
	"archive/tar"
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"

	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/decide/imagefiles"
)

const (
	// maxBytes and maxEntries are the limits of one copy.
	maxBytes   = 1 << 30
	maxEntries = 100_000
	// directEntries is the number of entries that are written before the limits are known to hold.
	directEntries = 2000
)

// checkedArchive enforces the limits of a copy, and skips the entries that are not part of it.
type checkedArchive struct {
	*tar.Reader
	count int
	size  int64
}

// Next returns the next file or link.
func (a *checkedArchive) Next() (*tar.Header, error) {
	for {
		h, err := a.Reader.Next()
		if err == io.EOF {
			return nil, err
		}
		if err != nil {
			return nil, fmt.Errorf("read the image: %w", err)
		}
		if a.count++; a.count > maxEntries {
			return nil, imagefiles.InvalidError(fmt.Sprintf("the directory exceeds the limit of %d entries", maxEntries))
		}
		isFile := h.Typeflag == tar.TypeReg || h.Typeflag == tar.TypeLink || h.Typeflag == tar.TypeSymlink
		// Files that nginx would deny stay off the host.
		if name := path.Clean(h.Name); !isFile || !filepath.IsLocal(name) || imagefiles.IsHidden(name) {
			continue
		}
		if h.Size > maxBytes-a.size {
			return nil, imagefiles.InvalidError("the files exceed the limit of " + diskspace.Format(maxBytes))
		}
		a.size += h.Size
		return h, nil
	}
}

// unpackSpooled copies the remaining entries into one temporary file, and then writes them.
func (u *unpacker) unpackSpooled(entries *checkedArchive) (err error) {
	spool, err := os.CreateTemp(u.dir, ".spool")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, spool.Close(), os.Remove(spool.Name())) }()
	if err := u.spool(spool, entries); err != nil {
		return err
	}
	if _, err := spool.Seek(0, io.SeekStart); err != nil {
		return err
	}
	for archive := tar.NewReader(bufio.NewReader(spool)); ; {
		h, err := archive.Next()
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
}

func (u *unpacker) spool(to io.Writer, entries *checkedArchive) error {
	// headerSize covers an entry's header and padding.
	const headerSize = 2048
	buffered := bufio.NewWriterSize(to, 64<<10)
	w := tar.NewWriter(buffered)
	buffer := make([]byte, 32<<10)
	for {
		h, err := entries.Next()
		if err == io.EOF {
			return errors.Join(w.Close(), buffered.Flush())
		}
		if err != nil {
			return err
		}
		if err := u.budget.Take(int(h.Size)+headerSize, func() (diskspace.Usage, error) { return u.measure(u.dir) }); err != nil {
			return err
		}
		err = w.WriteHeader(&tar.Header{Typeflag: h.Typeflag, Name: h.Name, Linkname: h.Linkname, Size: h.Size, PAXRecords: h.PAXRecords})
		if err == nil {
			_, err = io.CopyBuffer(w, entries, buffer)
		}
		if err != nil {
			return fmt.Errorf("spool %q: %w", h.Name, err)
		}
	}
}
