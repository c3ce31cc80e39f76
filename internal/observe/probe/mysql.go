package probe

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"net"

	"github.com/supervisord/supervisord/internal/base/text"
)

// Constants of the MySQL and MariaDB protocol; see
// https://dev.mysql.com/doc/dev/mysql-server/latest/page_protocol_connection_phase.html.
const (
	mysqlProtocol = 10
	// The first byte of a response.
	mysqlOK, mysqlMore, mysqlSwitch, mysqlErr = 0x00, 0x01, 0xfe, 0xff
	// CLIENT_LONG_PASSWORD, CLIENT_PROTOCOL_41, CLIENT_SECURE_CONNECTION and
	// CLIENT_PLUGIN_AUTH.
	mysqlCapabilities = 0x1 | 0x200 | 0x8000 | 0x80000
	mysqlUTF8         = 33
	// ER_CON_COUNT_ERROR and ER_SERVER_SHUTDOWN.
	mysqlTooMany, mysqlShutdown = 1040, 1053
	maxMySQLPacket              = 64 << 10
	// maxMySQLAuthRounds limits the number of authentication round trips.
	maxMySQLAuthRounds = 4
	// mysqlUser need not exist, and should not.
	mysqlUser = "supervisord_health"
)

// askMySQL reads the server's greeting and attempts a login that is expected to
// fail. Disconnecting after the greeting would be as informative, but servers
// count that as an interrupted handshake and block the host after
// max_connect_errors (100) of them. A rejected login is not counted.
func askMySQL(conn net.Conn) error {
	greeting, seq, err := readMySQL(conn)
	if err != nil {
		return fmt.Errorf("greeting: %w", err)
	}
	if greeting[0] == mysqlErr {
		return judgeMySQL("greeting", greeting)
	}
	if err := checkGreeting(greeting); err != nil {
		return err
	}
	answer := loginMySQL()
	for range maxMySQLAuthRounds {
		if err := writeMySQL(conn, seq+1, answer); err != nil {
			return fmt.Errorf("login: %w", err)
		}
		var reply []byte
		if reply, seq, err = readMySQL(conn); err != nil {
			return fmt.Errorf("login: %w", err)
		}
		switch reply[0] {
		case mysqlOK:
			// The server needs no password. Disconnect cleanly with COM_QUIT.
			_ = writeMySQL(conn, 0, []byte{1})
			return nil
		case mysqlErr:
			return judgeMySQL("login", reply)
		case mysqlSwitch, mysqlMore:
			// The server requests another authentication step. Send an empty
			// password again.
			answer = nil
		default:
			return badAnswer("login: unexpected packet 0x%02x", reply[0])
		}
	}
	return badAnswer("login: no result after %d rounds", maxMySQLAuthRounds)
}

// checkGreeting validates a greeting: the protocol version, a NUL-terminated
// server version, the connection ID (4 bytes), the first part of the challenge
// (8), a filler and the capabilities (2).
func checkGreeting(p []byte) error {
	if p[0] != mysqlProtocol {
		return badAnswer("greeting: not a MySQL server, or unsupported protocol %d: expected %d", p[0], mysqlProtocol)
	}
	end := bytes.IndexByte(p, 0)
	if end < 2 || len(p) < end+1+4+8+1+2 {
		return badAnswer("greeting: truncated after %d bytes", len(p))
	}
	return nil
}

// judgeMySQL returns nil if an error packet shows that the server accepts
// connections. After the greeting, any error except shutdown is a rejection of
// our login. A server at its connection limit also counts as healthy, because
// replacing it would make things worse.
func judgeMySQL(at string, p []byte) error {
	if len(p) < 3 {
		return badAnswer("%s: truncated error packet", at)
	}
	code := binary.LittleEndian.Uint16(p[1:])
	content := p[3:]
	if len(content) >= 6 && content[0] == '#' {
		content = content[6:]
	}
	if code == mysqlTooMany || (at == "login" && code != mysqlShutdown) {
		return nil
	}
	return badAnswer("%s: error %d: %s", at, code, text.Line(string(content)))
}

// loginMySQL returns a HandshakeResponse41 without a password.
func loginMySQL() []byte {
	p := binary.LittleEndian.AppendUint32(nil, mysqlCapabilities)
	p = binary.LittleEndian.AppendUint32(p, maxMySQLPacket)
	p = append(p, mysqlUTF8)
	p = append(p, make([]byte, 23)...)
	p = append(p, mysqlUser+"\x00"...)
	p = append(p, 0)
	return append(p, "mysql_native_password\x00"...)
}

// readMySQL reads one non-empty packet: a 3-byte little-endian length, a
// sequence number and the payload.
func readMySQL(r io.Reader) (payload []byte, seq byte, err error) {
	var head [4]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, 0, fmt.Errorf("not a MySQL packet: %w", err)
	}
	n := int(head[0]) | int(head[1])<<8 | int(head[2])<<16
	if n == 0 || n > maxMySQLPacket {
		return nil, 0, badAnswer("not a MySQL packet: length %d", n)
	}
	payload = make([]byte, n)
	if _, err := io.ReadFull(r, payload); err != nil {
		return nil, 0, fmt.Errorf("truncated packet: %w", err)
	}
	return payload, head[3], nil
}

func writeMySQL(w io.Writer, seq byte, payload []byte) error {
	n := len(payload)
	_, err := w.Write(append([]byte{byte(n), byte(n >> 8), byte(n >> 16), seq}, payload...))
	return err
}
