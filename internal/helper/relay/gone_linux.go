package relay

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// gone reports whether a client has closed its side. A half-closed client could
// still be waiting for a response, but database clients never are.
func gone(c syscall.Conn) bool {
	raw, err := c.SyscallConn()
	if err != nil {
		return true
	}
	closed := false
	err = raw.Control(func(fd uintptr) {
		ask := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		n, err := unix.Poll(ask, 0)
		closed = err == nil && n > 0
	})
	return err != nil || closed
}
