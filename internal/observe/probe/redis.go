package probe

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
)

// maxRedisLine limits the response to PING.
const maxRedisLine = 512

// askRedis sends PING. A server that requires authentication or is at its
// client limit is healthy. A server that is still loading its data is not
// ready. See https://redis.io/docs/latest/develop/reference/protocol-spec/.
func askRedis(conn net.Conn) error {
	if _, err := io.WriteString(conn, "*1\r\n$4\r\nPING\r\n"); err != nil {
		return err
	}
	line, err := bufio.NewReader(io.LimitReader(conn, maxRedisLine)).ReadString('\n')
	if err != nil {
		if line != "" {
			return badAnswer("PING: not a Redis response: %s", text.Quote(line))
		}
		return fmt.Errorf("PING: %w", err)
	}
	line = strings.TrimRight(line, "\r\n")
	word, _, _ := strings.Cut(line, " ")
	switch {
	case word == "+PONG", word == "-NOAUTH", word == "-NOPERM", line == "-ERR max number of clients reached":
		return nil
	}
	return badAnswer("PING: %s", text.Line(line))
}
