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
	"path"
	"slices"
	"strings"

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

var errFound = errors.New("found a database")

// findDatabase returns the path of a file that shows that the trees hold a database, or "".
func (s *session) findDatabase() (found string, err error) {
	for _, root := range s.Roots {
		w := walker{session: s, visit: func(f *file) error {
			is, err := isDatabase(f)
			if is {
				found = path.Join(root.Name, f.Name)
				err = errFound
			}
			return err
		}}
		if err := w.walk(root); errors.Is(err, errFound) {
			break
		} else if err != nil {
			return "", err
		}
	}
	return found, nil
}

// isDatabase recognizes SQLite and bbolt by their headers. It recognizes PostgreSQL, MySQL,
// MongoDB, LMDB, DuckDB, LevelDB and RocksDB by the names of their files.
func isDatabase(f *file) (bool, error) {
	if f.kind() != unix.S_IFREG {
		return false, nil
	}
	base := path.Base(f.Name)
	if slices.Contains([]string{"PG_VERSION", "ibdata1", "WiredTiger", "data.mdb"}, base) || strings.HasPrefix(base, "MANIFEST-0") || path.Ext(base) == ".duckdb" {
		return true, nil
	}
	// Both formats consist of pages of at least 512 bytes.
	if f.Size == 0 || f.Size%512 != 0 {
		return false, nil
	}
	head := make([]byte, 20)
	if _, err := f.content.ReadAt(head, 0); err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	const boltMagic = 0xED0CDAED
	return string(head[:16]) == "SQLite format 3\x00" || binary.NativeEndian.Uint32(head[16:]) == boltMagic, nil
}
