// Package textfile decodes text as editors, shells and spreadsheets save it.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"unicode/utf16"
)

// UTF16 returns the byte order of data if data is in UTF-16, and nil otherwise.
// Without a byte order mark, the text must start with two ASCII characters.
func UTF16(data []byte) binary.ByteOrder {
	switch {
	case bytes.HasPrefix(data, []byte{0xff, 0xfe}):
		return binary.LittleEndian
	case bytes.HasPrefix(data, []byte{0xfe, 0xff}):
		return binary.BigEndian
	case len(data) < 4:
		return nil
	case data[0] != 0 && data[1] == 0 && data[2] != 0 && data[3] == 0:
		return binary.LittleEndian
	case data[0] == 0 && data[1] != 0 && data[2] == 0 && data[3] != 0:
		return binary.BigEndian
	}
	return nil
}

// Decode converts UTF-16 to UTF-8 and removes a byte order mark. If lines end
// with CR alone, it replaces CR with LF. Bytes of other encodings are unchanged.
func Decode(data []byte) ([]byte, error) {
	if order := UTF16(data); order != nil {
		if len(data)%2 != 0 {
			return nil, errors.New("the file starts as UTF-16 but is truncated or continues in another encoding")
		}
		units := make([]uint16, len(data)/2)
		for i := range units {
			units[i] = order.Uint16(data[2*i:])
		}
		data = []byte(string(utf16.Decode(units)))
	}
	if bytes.IndexByte(data, 0) >= 0 {
		return nil, errors.New("the file contains NUL bytes, so it is binary, in UTF-32 or in mixed encodings")
	}
	data = bytes.TrimPrefix(data, []byte("\ufeff"))
	if !bytes.Contains(bytes.TrimRight(data, "\r\n"), []byte("\n")) {
		data = bytes.ReplaceAll(data, []byte("\r"), []byte("\n"))
	}
	return data, nil
}

// TrimLines removes the spaces and tabs around each line, which copying and pasting adds.
func TrimLines(text []byte) []byte {
	lines := bytes.Split(text, []byte("\n"))
	for n, line := range lines {
		lines[n] = bytes.Trim(line, " \t\r")
	}
	return bytes.Join(lines, []byte("\n"))
}

// Read returns the decoded content of a file. Its errors name the file.
func Read(name string) ([]byte, error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	if data, err = Decode(data); err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return data, nil
}
