package backup

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"sync/atomic"
)

// part is a piece of an archive being sent to all targets. Its buffer is reused
// once all targets have written it, because leaving it to the garbage collector
// would double a backup's memory usage.
type part struct {
	data    []byte
	holders atomic.Int32
	home    chan<- *part
}

// takePart returns a part with a copy of p, held by the caller.
func takePart(spare chan *part, p []byte) *part {
	var one *part
	select {
	case one = <-spare:
	default:
		one = &part{home: spare}
	}
	one.data = append(one.data[:0], p...)
	one.hold()
	return one
}

func (p *part) hold() { p.holders.Add(1) }

func (p *part) release() {
	if p.holders.Add(-1) > 0 {
		return
	}
	select {
	case p.home <- p:
	default:
	}
}

// partSums holds the SHA-256 of each part of an archive. All parts but the last
// have checkedPart bytes.
type partSums [][sha256.Size]byte

// checkedPart returns the part size for verifying an archive of the given size.
// Parts grow with the archive so that their checksums take at most 8 MiB.
func checkedPart(archive int64) int64 {
	const least, most = 1 << 20, 1 << 18
	return max(least, archive/most+1)
}

// checksummer computes the checksums of an archive written to it.
type checksummer struct {
	all, part hash.Hash
	// every is the size of a part.
	every, size int64
	parts       partSums
}

func newSummer(every int64) *checksummer {
	return &checksummer{all: sha256.New(), part: sha256.New(), every: every}
}

// Write implements io.Writer. It never fails.
func (s *checksummer) Write(p []byte) (int, error) {
	s.all.Write(p)
	for rest := p; len(rest) > 0; {
		n := min(int64(len(rest)), s.every-s.size%s.every)
		s.part.Write(rest[:n])
		rest = rest[n:]
		s.size = s.size + n
		if s.size%s.every == 0 {
			s.endPart()
		}
	}
	return len(p), nil
}

func (s *checksummer) endPart() {
	s.parts = append(s.parts, [sha256.Size]byte(s.part.Sum(nil)))
	s.part.Reset()
}

// end returns the checksum of the entire archive and the checksums of its
// parts.
func (s *checksummer) end() ([]byte, partSums) {
	if s.size%s.every != 0 {
		s.endPart()
	}
	return s.all.Sum(nil), s.parts
}

// checkedReader reads an archive a second time and returns only parts that
// match the first read.
type checkedReader struct {
	r     io.Reader
	want  partSums
	every int64
	// part is the verified, unread portion of buf.
	buf, part []byte
	err       error
}

// Read implements io.Reader.
func (c *checkedReader) Read(p []byte) (int, error) {
	if len(c.part) == 0 {
		if c.err != nil {
			return 0, c.err
		}
		if len(c.want) == 0 {
			return 0, io.EOF
		}
		if c.err = c.next(); c.err != nil {
			return 0, c.err
		}
	}
	n := copy(p, c.part)
	c.part = c.part[n:]
	return n, nil
}

func (c *checkedReader) next() error {
	if c.buf == nil {
		c.buf = make([]byte, c.every)
	}
	n, err := io.ReadFull(c.r, c.buf)
	if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.Is(err, io.EOF) {
		return err
	}
	if sha256.Sum256(c.buf[:n]) != c.want[0] {
		return fmt.Errorf("%w: the archive changed while it was being read", ErrDamaged)
	}
	c.part, c.want = c.buf[:n], c.want[1:]
	return nil
}
