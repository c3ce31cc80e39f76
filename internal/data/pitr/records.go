package pitr

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// The layout of WAL pages and records, which is the same from PostgreSQL 9.5 on. See
// xlog_internal.h and xlogrecord.h in its source.
const (
	pageSize = 8192
	// The first page of a segment has the long header.
	shortHeader = 24
	longHeader  = 40
	// flagContinues marks a page that starts with the rest of a record. flagOverwrites marks
	// a page that should have, but the server crashed before it wrote the rest.
	flagContinues  = 0x0001
	flagOverwrites = 0x0008

	recordHeader = 24
	// crcOffset is the position of the checksum in a record's header.
	crcOffset = 20
	maxRecord = 1 << 30

	managerLog          = 0
	managerTransactions = 1
	infoSwitch          = 0x40
)

// pageReader reads WAL by position. It returns io.EOF for a page that it does not have.
type pageReader interface {
	readPage(at state.LSN, page []byte) error
}

// span is a range of WAL that ends with a complete record.
type span struct {
	from, to state.LSN
	// last is the latest time at which a transaction in the range ended, or zero.
	last time.Time
	// timeline is zero for the first timeline of a chain.
	timeline state.Timeline
}

// scanner finds the end of the valid WAL. The receiver fills its current segment with
// zeros in advance, and may be in the middle of a record or of a write.
type scanner struct {
	pages       pageReader
	segmentSize state.LSN
	table       *crc32.Table
	// page holds the page that starts at pageAt.
	page   []byte
	pageAt state.LSN
	loaded bool
}

var (
	errEnd = errors.New("no complete record follows")
	// errAbandoned means that the next record starts on the page at the returned position.
	errAbandoned = errors.New("the record was never completed")
)

// scan returns the complete records that start at from, up to the first that makes the span
// reach limit bytes. from is the end of a record or the start of a segment.
func scan(pages pageReader, segmentSize int64, from state.LSN, limit int64) (span, error) {
	found := span{from: from, to: from}
	err := walk(pages, segmentSize, from, func(end state.LSN, ended time.Time) bool {
		if found.to = end; ended.After(found.last) {
			found.last = ended
		}
		return int64(end-from) < limit
	})
	return found, err
}

// walk calls visit for each complete record that starts at from, until visit returns false. visit
// gets the position after the record and, if the record ends a transaction, the time.
func walk(pages pageReader, segmentSize int64, from state.LSN, visit func(end state.LSN, ended time.Time) bool) error {
	s := &scanner{pages: pages, segmentSize: state.LSN(segmentSize), table: crc32.MakeTable(crc32.Castagnoli), page: make([]byte, pageSize)}
	at, err := s.skipContinuation(from)
	for more := true; more && err == nil; {
		var ended time.Time
		if at, ended, err = s.record(at); err == nil {
			more = visit(at, ended)
		} else if errors.Is(err, errAbandoned) {
			err = nil
		}
	}
	if errors.Is(err, errEnd) {
		return nil
	}
	return err
}

// load reads the page that has a position.
func (s *scanner) load(at state.LSN) error {
	start := at - at%pageSize
	if s.loaded && s.pageAt == start {
		return nil
	}
	s.loaded = false
	err := s.pages.readPage(start, s.page)
	if errors.Is(err, io.EOF) || (err == nil && state.LSN(binary.LittleEndian.Uint64(s.page[8:])) != start) {
		return errEnd
	}
	s.pageAt = start
	s.loaded = err == nil
	return err
}

func (s *scanner) flags() uint16 { return binary.LittleEndian.Uint16(s.page[2:]) }

// remaining returns the length of the rest of the record that the page starts with.
func (s *scanner) remaining() int { return int(binary.LittleEndian.Uint32(s.page[16:])) }

func (s *scanner) headerSize() state.LSN {
	if s.pageAt%s.segmentSize == 0 {
		return longHeader
	}
	return shortHeader
}

func align(at state.LSN) state.LSN { return (at + 7) &^ 7 }

// skipContinuation returns the position after the rest of a record from an earlier segment.
func (s *scanner) skipContinuation(at state.LSN) (state.LSN, error) {
	for at%pageSize == 0 {
		if err := s.load(at); err != nil || s.flags()&flagContinues == 0 {
			return at, err
		}
		if rest := s.headerSize() + state.LSN(s.remaining()); rest <= pageSize {
			return align(at + rest), nil
		}
		at += pageSize
	}
	return at, nil
}

// record checks the record at a position. It returns the position after the record and,
// if the record ends a transaction, the time.
func (s *scanner) record(at state.LSN) (next state.LSN, ended time.Time, err error) {
	if err := s.load(at); err != nil {
		return 0, ended, err
	}
	if at%pageSize == 0 {
		at += s.headerSize()
	}
	// Records are aligned, so the length is never split between pages.
	length := int(binary.LittleEndian.Uint32(s.page[at%pageSize:]))
	if length < recordHeader || length > maxRecord {
		return 0, ended, errEnd
	}
	// head holds the header and enough of the data to find a transaction's time.
	var head [recordHeader + 32]byte
	sum := uint32(0)
	for done := 0; done < length; {
		if at%pageSize == 0 {
			if err := s.continues(at, length-done); err != nil {
				return at, ended, err
			}
			at += s.headerSize()
		}
		part := s.page[at%pageSize:]
		part = part[:min(len(part), length-done)]
		copy(head[min(done, len(head)):], part)
		sum = crc32.Update(sum, s.table, part[min(max(recordHeader-done, 0), len(part)):])
		done = done + len(part)
		at = at + state.LSN(len(part))
	}
	if crc32.Update(sum, s.table, head[:crcOffset]) != binary.LittleEndian.Uint32(head[crcOffset:]) {
		return 0, ended, errEnd
	}
	switch info, manager := head[16], head[17]; {
	case manager == managerLog && info&0xF0 == infoSwitch:
		// The rest of the segment is unused.
		return (at + s.segmentSize - 1) / s.segmentSize * s.segmentSize, ended, nil
	case manager == managerTransactions:
		ended = transactionEnd(info, head[recordHeader:min(length, len(head))])
	}
	return align(at), ended, nil
}

// continues loads the page at a position and checks that it has the rest of a record.
func (s *scanner) continues(at state.LSN, rest int) error {
	switch err := s.load(at); {
	case err != nil:
		return err
	case s.flags()&flagOverwrites != 0:
		return errAbandoned
	case s.flags()&flagContinues == 0 || s.remaining() != rest:
		return errEnd
	}
	return nil
}

// transactionEnd returns the time in a commit or abort record. It returns zero for other records.
func transactionEnd(info byte, data []byte) time.Time {
	const commit, abort, commitPrepared, abortPrepared = 0x00, 0x20, 0x30, 0x40
	if op := info & 0x70; op != commit && op != abort && op != commitPrepared && op != abortPrepared {
		return time.Time{}
	}
	// Tagged headers precede the data. The header with the data's length comes last.
	const shortData, longData, origin, topLevel = 255, 254, 253, 252
	for len(data) > 0 {
		tag := data[0]
		size := 0
		switch tag {
		case shortData:
			size = 2
		case origin:
			size = 3
		case longData, topLevel:
			size = 5
		}
		if size == 0 || len(data) < size+8 {
			break
		}
		if data = data[size:]; tag == shortData || tag == longData {
			const year2000 = 946684800 * 1_000_000
			return time.UnixMicro(year2000 + int64(binary.LittleEndian.Uint64(data))).UTC()
		}
	}
	return time.Time{}
}
