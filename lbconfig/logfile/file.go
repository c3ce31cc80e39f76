package logfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// block is the read size and the maximum line length.
const block = 256 << 10

// File is a log that is read line by line. It is not safe for concurrent use. A
// File with only Path set starts at the current end of the file.
type File struct {
	Path string
	// Most limits each Read to the lines in the last Most bytes. 0 means no
	// limit.
	Most int64

	file *os.File
	at   int64
	// rest is the start of an incomplete line.
	rest []byte
	// begun is set after the first attempt to open the log. Content from before
	// then is skipped, but a file that appears later is read from the start.
	begun bool
	buf   []byte
}

// Read calls each for every line written since the last call, and stops at the
// first error. there is false if the file does not exist. A line is valid only
// during the call of each.
func (f *File) Read(each func(line []byte) error) (there bool, err error) {
	if f.file == nil {
		if err := f.open(); err != nil || f.file == nil {
			return false, err
		}
	}
	if err := f.take(each); err != nil {
		return true, err
	}
	moved, err := f.moved()
	if err != nil || !moved {
		return true, err
	}
	// The old file is fully read, and its writer has switched to the new file.
	if err := errors.Join(f.Close(), f.open()); err != nil || f.file == nil {
		return true, err
	}
	return true, f.take(each)
}

// open opens the file. The first time, it seeks to the end.
func (f *File) open() error {
	file, err := os.Open(f.Path)
	begun := f.begun
	f.begun = true
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("open log: %w", err)
	}
	f.file = file
	f.at = 0
	f.rest = nil
	if !begun {
		if f.at, err = file.Seek(0, io.SeekEnd); err != nil {
			return errors.Join(fmt.Errorf("open log: %w", err), f.Close())
		}
	}
	return nil
}

// moved reports whether the path now refers to another file.
func (f *File) moved() (bool, error) {
	here, err := f.file.Stat()
	if err != nil {
		return false, fmt.Errorf("stat log: %w", err)
	}
	there, err := os.Stat(f.Path)
	if errors.Is(err, fs.ErrNotExist) {
		// The writer keeps using the old file until it is signaled to reopen.
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("stat log: %w", err)
	}
	return !os.SameFile(here, there), nil
}

// take reads the newly appended lines.
func (f *File) take(each func([]byte) error) error {
	info, err := f.file.Stat()
	if err != nil {
		return fmt.Errorf("stat log: %w", err)
	}
	switch size := info.Size(); {
	case size < f.at:
		f.at = 0
		f.rest = nil
	case f.Most > 0 && size-f.at > f.Most:
		f.at = size - f.Most
		f.rest = nil
	}
	if f.buf == nil {
		f.buf = make([]byte, block)
	}
	for {
		n, err := f.file.ReadAt(f.buf, f.at)
		f.at += int64(n)
		if err := f.lines(f.buf[:n], each); err != nil {
			return err
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read log: %w", err)
		}
	}
}

// lines calls each for every complete line and buffers the remainder.
func (f *File) lines(data []byte, each func([]byte) error) error {
	for {
		end := bytes.IndexByte(data, '\n')
		if end < 0 {
			break
		}
		line := data[:end]
		if len(f.rest) > 0 {
			line = append(f.rest, line...)
			f.rest = nil
		}
		if err := each(line); err != nil {
			return err
		}
		data = data[end+1:]
	}
	if len(f.rest)+len(data) > block {
		f.rest = nil
		return nil
	}
	f.rest = append(f.rest, data...)
	return nil
}

// Close closes the file. The next Read reopens it.
func (f *File) Close() error {
	if f.file == nil {
		return nil
	}
	file := f.file
	f.file = nil
	if err := file.Close(); err != nil {
		return fmt.Errorf("close log: %w", err)
	}
	return nil
}
