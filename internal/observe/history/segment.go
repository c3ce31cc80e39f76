package history

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// A log file is an append-only sequence of records, each preceded by its length
// and checksum. A crash during a write leaves a record that is truncated or
// fails its checksum. Readers stop there, and the next writer removes it.

const (
	recordHeader = 8
	// recordLimit is far larger than any real record. A greater length
	// indicates corruption.
	recordLimit = 32 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// scan calls f for each complete record in a file and returns the offset after
// the last. A payload is valid only until f returns. A missing file has no
// records.
func scan(path string, f func(payload []byte) error) (end int64, err error) {
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	r := bufio.NewReaderSize(file, 64<<10)
	var header [recordHeader]byte
	var payload []byte
	for {
		if _, err := io.ReadFull(r, header[:]); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return end, nil
		} else if err != nil {
			return end, err
		}
		size := binary.LittleEndian.Uint32(header[:])
		if size == 0 || size > recordLimit {
			return end, nil
		}
		if int(size) > cap(payload) {
			payload = make([]byte, size)
		}
		payload = payload[:size]
		if _, err := io.ReadFull(r, payload); errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return end, nil
		} else if err != nil {
			return end, err
		}
		if crc32.Checksum(payload, castagnoli) != binary.LittleEndian.Uint32(header[4:]) {
			return end, nil
		}
		if err := f(payload); err != nil {
			return end, err
		}
		end += recordHeader + int64(size)
	}
}

// writer appends records to log files, repairing each file before its first
// append. It is not safe for concurrent use.
type writer struct {
	// ends maps each file already checked to its length.
	ends map[string]int64
}

func newWriter() *writer { return &writer{ends: map[string]int64{}} }

// append adds one record. On failure the file is unchanged.
func (w *writer) append(path string, payload []byte) error {
	end, known := w.ends[path]
	if !known {
		var err error
		if end, err = scan(path, func([]byte) error { return nil }); err != nil {
			return fmt.Errorf("repair %s: %w", path, err)
		}
	}
	record := make([]byte, recordHeader, recordHeader+len(payload))
	binary.LittleEndian.PutUint32(record, uint32(len(payload)))
	binary.LittleEndian.PutUint32(record[4:], crc32.Checksum(payload, castagnoli))
	record = append(record, payload...)

	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return err
		}
		file, err = os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	}
	if err != nil {
		return err
	}
	if !known {
		err = file.Truncate(end)
	}
	if err == nil {
		if _, err = file.WriteAt(record, end); err != nil {
			// Remove the partial record so that it does not hide the next.
			err = errors.Join(err, file.Truncate(end))
		}
	}
	if err := errors.Join(err, file.Close()); err != nil {
		delete(w.ends, path)
		return err
	}
	w.ends[path] = end + int64(len(record))
	return nil
}

// forget drops the cached state of files for which gone returns true.
func (w *writer) forget(gone func(path string) bool) {
	for path := range w.ends {
		if gone(path) {
			delete(w.ends, path)
		}
	}
}
