package vip

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// deferPort lets the kernel choose the source port when it connects. A port that is chosen when the address is bound
// cannot be one in TIME_WAIT, so 500 short connections per second would use up all ports.
func deferPort(_, _ string, c syscall.RawConn) error {
	var failed error
	err := c.Control(func(fd uintptr) {
		failed = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
	})
	return errors.Join(err, failed)
}
