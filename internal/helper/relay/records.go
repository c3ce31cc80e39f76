package relay

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
)

// piece is the buffer for one read or write system call. It holds several TLS
// records, because system calls cost more than the encryption.
type piece [maxBatch + maxBatch/maxPlain*64]byte

var pieces = sync.Pool{New: func() any { return new(piece) }}

const (
	// maxBatch is the amount of plaintext that fits in a piece after encryption.
	maxBatch = 64 << 10
	// headerLength is the size of a TLS record header: type, version and
	// length.
	headerLength = 5
	// maxPlain is the maximum plaintext size of a TLS record.
	maxPlain = 16 << 10
)

// records is the connection beneath TLS. It batches several records into each
// read and write.
//
// Only TLS's close notification counts as a clean end. EOF without it means
// that the peer is gone and the data may be truncated.
type records struct {
	*net.TCPConn
	raw syscall.RawConn

	// in holds the unconsumed bytes in the piece got. TLS is given only the
	// record that it is reading, so that whole sees all buffered data.
	in  []byte
	got *piece
	// head is the header of the record being consumed, and left is the number
	// of its bytes that remain.
	head []byte
	left int

	// writing guards the fields below, because TLS may write during a read.
	writing sync.Mutex
	holding bool
	out     []byte
}

func recordsOf(c *net.TCPConn) (*records, error) {
	raw, err := c.SyscallConn()
	return &records{TCPConn: c, raw: raw, head: make([]byte, 0, headerLength)}, err
}

var errCutOff = errors.New("the other host closed the connection before its response was complete")

// Read implements net.Conn.
func (r *records) Read(p []byte) (int, error) {
	if err := r.wait(); err != nil {
		return 0, err
	}
	var n int
	if r.left == 0 {
		n = copy(p, r.in[:min(len(r.in), headerLength-len(r.head))])
		if r.head = append(r.head, r.in[:n]...); len(r.head) == headerLength {
			r.left, r.head = lengthIn(r.head), r.head[:0]
		}
	} else {
		n = copy(p, r.in[:min(len(r.in), r.left)])
		r.left -= n
	}
	if r.in = r.in[n:]; len(r.in) == 0 {
		pieces.Put(r.got)
		r.in = nil
		r.got = nil
	}
	return n, nil
}

// wait blocks until there are buffered bytes.
func (r *records) wait() error {
	if len(r.in) > 0 {
		return nil
	}
	got, n, err := readPiece(r.raw)
	if errors.Is(err, io.EOF) {
		return errCutOff
	}
	if err != nil {
		return err
	}
	r.got, r.in = got, got[:n]
	return nil
}

// whole reports whether the next record is completely buffered, so that reading
// it will not block.
func (r *records) whole() bool {
	return r.left == 0 && len(r.head) == 0 && len(r.in) >= headerLength && len(r.in) >= headerLength+lengthIn(r.in)
}

func lengthIn(header []byte) int { return int(binary.BigEndian.Uint16(header[3:headerLength])) }

// Write implements net.Conn.
func (r *records) Write(p []byte) (int, error) {
	r.writing.Lock()
	defer r.writing.Unlock()
	if r.holding {
		r.out = append(r.out, p...)
		return len(p), nil
	}
	return writeAll(r.raw, p)
}

// together sends everything that write writes in a single batch.
func (r *records) together(write func() error) error {
	got := pieces.Get().(*piece)
	defer pieces.Put(got)
	r.writing.Lock()
	r.holding = true
	r.out = got[:0]
	r.writing.Unlock()
	err := write()
	r.writing.Lock()
	defer r.writing.Unlock()
	out := r.out
	r.holding = false
	r.out = nil
	if err != nil {
		return err
	}
	_, err = writeAll(r.raw, out)
	return err
}

// readPiece waits for data and reads what is available. It takes a piece from
// the pool only then, so that idle connections, the majority, hold no buffer.
func readPiece(c syscall.RawConn) (got *piece, n int, err error) {
	var failed error
	err = c.Read(func(fd uintptr) bool {
		got = pieces.Get().(*piece)
		for {
			if n, failed = readNow(fd, got[:maxBatch]); !errors.Is(failed, syscall.EINTR) {
				break
			}
		}
		if n > 0 {
			return true
		}
		pieces.Put(got)
		got = nil
		return !errors.Is(failed, syscall.EAGAIN)
	})
	switch {
	case err != nil:
		return nil, 0, err
	case failed != nil:
		return nil, 0, &net.OpError{Op: "read", Net: "tcp", Err: failed}
	case n == 0:
		return nil, 0, io.EOF
	}
	return got, n, nil
}

// writeAll is like the Write method of the connection.
func writeAll(c syscall.RawConn, p []byte) (written int, err error) {
	var failed error
	err = c.Write(func(fd uintptr) bool {
		for written < len(p) {
			n, err := writeNow(fd, p[written:])
			switch {
			case err == nil:
				written += n
			case errors.Is(err, syscall.EAGAIN):
				return false
			case !errors.Is(err, syscall.EINTR):
				failed = &net.OpError{Op: "write", Net: "tcp", Err: err}
				return true
			}
		}
		return true
	})
	return written, cmp.Or(err, failed)
}
