package sample

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"syscall"
)

// file is a kernel file that is reread from the start each time. An os.File
// would read twice to reach EOF, which for memory.stat makes the kernel collect
// all its counters twice.
type file struct {
	fd   int
	path string
}

func openFile(path string) (*file, error) {
	fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	return &file{fd, path}, nil
}

// Read implements io.Reader, for tables that the kernel returns one page at a time.
func (f *file) Read(p []byte) (int, error) {
	for {
		n, err := syscall.Read(f.fd, p)
		switch {
		case err == syscall.EINTR:
		case err != nil:
			return 0, &os.PathError{Op: "read", Path: f.path, Err: err}
		case n == 0 && len(p) > 0:
			return 0, io.EOF
		default:
			return n, nil
		}
	}
}

// close ignores errors, which do not matter for a file that was only read.
func (f *file) close() { _ = syscall.Close(f.fd) }

// reader reads files into one buffer and records the first error, so that
// callers need to check only once.
type reader struct {
	buffer []byte
	err    error
}

// text returns the content of a file, valid until the next read. A nil file is
// empty.
func (r *reader) text(f *file) []byte {
	if f == nil || r.err != nil {
		return nil
	}
	for {
		n, err := syscall.Pread(f.fd, r.buffer, 0)
		switch {
		case err == syscall.EINTR:
		case err != nil:
			r.err = &os.PathError{Op: "read", Path: f.path, Err: err}
			return nil
		case n < len(r.buffer):
			return r.buffer[:n]
		default:
			r.buffer = make([]byte, 2*len(r.buffer))
		}
	}
}

// number reads a file that holds one number. It returns 0 for a nil file and
// for "max" and "-1", which mean no limit.
func (r *reader) number(f *file) uint64 { return digits(r.text(f)) }

// field returns the number from the line "name number" in text.
func (r *reader) field(text []byte, f *file, name string, required bool) uint64 {
	if r.err != nil {
		return 0
	}
	for rest := text; len(rest) > 0; {
		i := bytes.Index(rest, []byte(name))
		if i < 0 {
			break
		}
		end := i + len(name)
		if (i == 0 || rest[i-1] == '\n') && end < len(rest) && rest[end] == ' ' {
			return digits(rest[end+1:])
		}
		rest = rest[end:]
	}
	if required {
		r.err = fmt.Errorf("%s has no line %q", f.path, name)
	}
	return 0
}

// digits parses the number at the start of text. It returns 0 if there is none.
func digits(text []byte) uint64 {
	var n uint64
	for _, c := range text {
		if c < '0' || c > '9' {
			break
		}
		n = n*10 + uint64(c-'0')
	}
	return n
}
