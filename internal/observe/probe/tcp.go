package probe

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"
)

// tcpWatchTime is how long a TCP check watches its connection.
const tcpWatchTime = 20 * time.Millisecond

// askTCP checks that the connection stays open briefly. Connecting alone proves
// little: for a port published on a loopback address, Docker's proxy accepts
// connections before the container listens, and closes them about half a
// millisecond later.
func askTCP(conn net.Conn) error {
	// Cancellation, which was set up earlier, can only move this deadline
	// earlier. If this call overwrites a cancellation, the read still ends
	// within moment.
	if err := conn.SetReadDeadline(time.Now().Add(tcpWatchTime)); err != nil {
		return err
	}
	_, err := conn.Read(make([]byte, 1))
	switch {
	case err == nil, errors.Is(err, os.ErrDeadlineExceeded):
		// The server spoke first or is waiting for the client.
		return nil
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET):
		return badAnswer("closed the connection immediately; check that the application listens on the published port")
	}
	return err
}
