package dump

import (
	"bytes"
	"encoding/binary"
	"hash/crc64"
	"io"
	"math/bits"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/backup"
)

// rdbWatch forwards a snapshot and verifies that it is complete: it starts with
// REDIS or VALKEY and ends with the end marker and a checksum of everything
// before it. The checksum is the reflected CRC-64/Jones with an initial value
// of 0.
//
// A server may follow the snapshot with a 40-character marker, which the client
// passes on. That marker is not part of the snapshot.
type rdbWatch struct {
	tail
	passed *summed
}

func newRDBWatch(to io.Writer) *rdbWatch {
	passed := &summed{to: to, sum: ^uint64(0)}
	return &rdbWatch{tail{to: passed, size: rdbTail + rdbMark}, passed}
}

const (
	rdbTail = 9
	rdbMark = 40
)

func jones() *crc64.Table { return crc64.MakeTable(bits.Reverse64(0xad93d23594c935a9)) }

// summed forwards writes and updates a running checksum.
type summed struct {
	to  io.Writer
	sum uint64
}

// Write implements io.Writer.
func (s *summed) Write(p []byte) (int, error) {
	s.add(p)
	return s.to.Write(p)
}

// add updates the checksum. Package crc64 inverts it before and after.
func (s *summed) add(p []byte) { s.sum = crc64.Update(s.sum, jones(), p) }

// end flushes the buffered tail, or returns an error if the snapshot does not
// end there.
func (w *rdbWatch) end() error {
	begun := w.passed.sum
	for _, end := range []int{len(w.held) - rdbMark, len(w.held)} {
		w.passed.sum = begun
		if end < rdbTail || w.held[end-rdbTail] != rdbEOF {
			continue
		}
		w.passed.add(w.held[:end-rdbTail+1])
		want := binary.LittleEndian.Uint64(w.held[end-8 : end])
		// With "rdbchecksum no", the server writes a zero.
		if want == ^w.passed.sum || want == 0 {
			_, err := w.passed.to.Write(w.held[:end])
			return err
		}
	}
	return errNoEndMark
}

// rdbEOF is the opcode that ends a snapshot.
const rdbEOF = 255

// rdbHead is the length of a snapshot's start that contains its format and its memory usage.
const rdbHead = 512

// rdbMemory returns the memory usage of the server that wrote a snapshot, or 0 if it is not recorded.
func rdbMemory(head []byte) int64 {
	const int32Encoding, mostDigits = 0xc2, 19
	_, value, _ := bytes.Cut(head, []byte("\xfa\x08used-mem"))
	if len(value) > 4 && value[0] == int32Encoding {
		return int64(binary.LittleEndian.Uint32(value[1:]))
	}
	// Larger numbers are stored as a length and digits.
	if len(value) > mostDigits && value[0] <= mostDigits {
		if n, err := strconv.ParseInt(string(value[1:1+value[0]]), 10, 64); err == nil {
			return n
		}
	}
	return 0
}

// rdbSample returns a snapshot without keys that has the given databases and the same format as head.
func rdbSample(head []byte, databases []backup.Table) []byte {
	const formatLength, selectDB, length32 = 9, 0xfe, 0x80
	sample := bytes.Clone(head[:min(formatLength, len(head))])
	for _, d := range databases {
		if n, err := strconv.ParseUint(strings.TrimPrefix(d.Name, "db"), 10, 32); err == nil {
			sample = binary.BigEndian.AppendUint32(append(sample, selectDB, length32), uint32(n))
		}
	}
	// The server does not verify a checksum of zero.
	return binary.LittleEndian.AppendUint64(append(sample, rdbEOF), 0)
}
