package sample

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Socket states in the text tables.
const (
	established = "01"
	listens     = "0A"
)

// tables returns the connections in the text tables under a proc directory.
func tables(proc string) sockets {
	return func(f func(local, remote netip.AddrPort)) error {
		return scanTables(proc, established, func(s tableSocket) { f(s.local, s.remote) })
	}
}

// tableSocket is a line of a table.
type tableSocket struct {
	local, remote netip.AddrPort
	// received is the receive queue: bytes, or pending connections for a
	// listening socket.
	received int
}

// scanTables calls f for each socket in a state, or in one of several separated by spaces.
func scanTables(proc, state string, f func(tableSocket)) error {
	if err := scanTable(filepath.Join(proc, "net", "tcp"), state, f); err != nil {
		return err
	}
	if counts, err := os.ReadFile(filepath.Join(proc, "net", "sockstat6")); err == nil && bytes.HasPrefix(counts, []byte("TCP6: inuse 0\n")) {
		return nil
	}
	err := scanTable(filepath.Join(proc, "net", "tcp6"), state, f)
	if errors.Is(err, fs.ErrNotExist) {
		// The host has no IPv6.
		return nil
	}
	return err
}

// tableStart reads the start of a table cheaply. The kernel searches the host's sockets for each connection that a
// read has room for, and again for each read at the end. It fills every small read but the last.
type tableStart struct {
	file     *os.File
	hasEnded bool
}

func (r *tableStart) Read(p []byte) (int, error) {
	// step has room for the header and two sockets.
	const step = 512
	if r.hasEnded {
		return 0, io.EOF
	}
	p = p[:min(len(p), step)]
	n, err := r.file.Read(p)
	r.hasEnded = n < len(p)
	return n, err
}

func scanTable(path, state string, f func(tableSocket)) (err error) {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	var table io.Reader = file
	if state == listens {
		table = &tableStart{file: file}
	}
	lines := bufio.NewScanner(table)
	lines.Scan() // skip the header
	for lines.Scan() {
		// A line such as " 0: 0100007F:0FA0 0100007F:BE6E 01 00000000:00000003
		// …" has the endpoints, the state, and the send and receive queues.
		fields := bytes.Fields(lines.Bytes())
		if len(fields) < 4 || !strings.Contains(state, string(fields[3])) {
			if state == listens {
				// The kernel lists listening sockets first, and there may be
				// many others.
				break
			}
			continue
		}
		local, err := tableEnd(fields[1])
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		remote, err := tableEnd(fields[2])
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		received, err := tableQueue(fields[4:])
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		f(tableSocket{local, remote, received})
	}
	return lines.Err()
}

// tableQueue parses the second number of a pair such as "00000000:00000003" in
// fields[0].
func tableQueue(fields [][]byte) (int, error) {
	if len(fields) == 0 {
		return 0, errors.New("a line has no queues")
	}
	_, text, _ := bytes.Cut(fields[0], []byte(":"))
	n, err := strconv.ParseInt(string(text), 16, 32)
	if err != nil {
		return 0, fmt.Errorf("read the length of a queue: %w", err)
	}
	return int(n), nil
}

// tableEnd parses an endpoint such as "0100007F:0FA0": the address as 32-bit
// words in host byte order and the port, both in hexadecimal.
func tableEnd(text []byte) (netip.AddrPort, error) {
	words, port, _ := bytes.Cut(text, []byte(":"))
	var raw [18]byte
	n, err := hex.Decode(raw[:16], words[:min(32, len(words))])
	if err != nil || (n != 4 && n != 16) || len(port) != 4 {
		return netip.AddrPort{}, fmt.Errorf("%q is not a valid socket table address", text)
	}
	if _, err := hex.Decode(raw[16:], port); err != nil {
		return netip.AddrPort{}, fmt.Errorf("%q is not a valid socket table address", text)
	}
	for i := 0; i < n; i += 4 {
		binary.NativeEndian.PutUint32(raw[i:], binary.BigEndian.Uint32(raw[i:]))
	}
	addr, _ := netip.AddrFromSlice(raw[:n])
	return netip.AddrPortFrom(addr, binary.BigEndian.Uint16(raw[16:])), nil
}
