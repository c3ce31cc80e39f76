package volumetool

import (
	"bytes"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"maps"
	"slices"

	"golang.org/x/sys/unix"
)

// bufferSize is the size of reads and writes. It is a multiple of blockSize.
const bufferSize = 1 << 20

type digest [sha256.Size]byte

// summary accumulates a Tree. The checksum depends neither on the order of the entries nor
// on where a file has holes, because both differ between file systems. Manifests store it,
// so its definition must not change.
type summary struct {
	files int64
	sum   digest
}

func (s *summary) add(e entry, body digest) {
	if e.kind() != unix.S_IFDIR {
		s.files++
	}
	one := sha256.Sum256(append(body[:], e.Name...))
	subtle.XORBytes(s.sum[:], s.sum[:], one[:])
}

func (s *summary) tree() Tree { return Tree{Files: s.files, Sum: hex.EncodeToString(s.sum[:])} }

// body hashes everything about an entry but its name and times.
type body struct{ hash.Hash }

func newBody(e entry) body {
	b := body{sha256.New()}
	if e.kind() != unix.S_IFREG {
		e.Size = 0
	}
	fmt.Fprintf(b, "%o %d %d %d %x", e.Mode, e.UID, e.GID, e.Size, e.Link)
	for _, name := range slices.Sorted(maps.Keys(e.Attributes)) {
		fmt.Fprintf(b, " %x=%x", name, e.Attributes[name])
	}
	fmt.Fprintln(b)
	return b
}

// add hashes the content at an offset that is a multiple of blockSize.
func (b body) add(offset int64, data []byte) {
	position := make([]byte, 8)
	for block := range slices.Chunk(data, blockSize) {
		if !isZero(block) {
			binary.BigEndian.PutUint64(position, uint64(offset))
			b.Write(position)
			b.Write(block)
		}
		offset += blockSize
	}
}

func (b body) digest() digest { return digest(b.Sum(nil)) }

func isZero(data []byte) bool {
	return len(data) == 0 || (data[0] == 0 && bytes.Equal(data[1:], data[:len(data)-1]))
}

// readData passes the data of a regular file to do, in pieces that fit the buffer. If the
// file has shrunk, zeros take the place of the missing end.
func (s *session) readData(e entry, content io.ReaderAt, buffer []byte, do func(offset int64, data []byte) error) error {
	for _, part := range e.Data {
		for at, end := part.Offset, part.Offset+part.Length; at < end; at += int64(len(buffer)) {
			data := buffer[:min(int64(len(buffer)), end-at)]
			n, err := content.ReadAt(data, at)
			if err != nil && !errors.Is(err, io.EOF) {
				return err
			}
			clear(data[n:])
			s.steps.Add(1)
			if err := do(at, data); err != nil {
				return err
			}
		}
	}
	return nil
}

// summarize reads trees in full. It skips those without a directory.
func (s *session) summarize(roots []Root) ([]Tree, error) {
	trees := make([]Tree, len(roots))
	buffer := make([]byte, bufferSize)
	for n, root := range roots {
		if root.Dir == "" {
			continue
		}
		var total summary
		w := walker{session: s, visit: func(f *file) error {
			b := newBody(f.entry)
			err := s.readData(f.entry, f.content, buffer, func(offset int64, data []byte) error {
				b.add(offset, data)
				return nil
			})
			total.add(f.entry, b.digest())
			return err
		}}
		if err := w.walk(root); err != nil {
			return nil, err
		}
		trees[n] = total.tree()
	}
	return trees, nil
}
