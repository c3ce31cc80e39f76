package agent

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// dial is the default for Options.Dial. It waits for reachTimeout, whatever the context's deadline.
//
// Only the kernel decides the result. A net.Dialer also times out on an established connection if the
// daemon has waited for the CPU, so an overloaded host would stop using the other hosts' instances.
func dial(ctx context.Context, address string) error {
	if err := ctx.Err(); errors.Is(err, context.Canceled) {
		return err
	}
	to, err := netip.ParseAddrPort(address)
	if err == nil {
		err = connect(to.Addr().Unmap(), int(to.Port()))
	}
	if err != nil {
		return fmt.Errorf("dial %s: %w", address, err)
	}
	return nil
}

// connect opens a TCP connection and closes it.
func connect(ip netip.Addr, port int) error {
	family, to := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Addr: ip.As16(), Port: port})
	if ip.Is4() {
		family, to = unix.AF_INET, &unix.SockaddrInet4{Addr: ip.As4(), Port: port}
	}
	// macOS has no SOCK_CLOEXEC.
	syscall.ForkLock.RLock()
	socket, err := unix.Socket(family, unix.SOCK_STREAM, 0)
	if err == nil {
		unix.CloseOnExec(socket)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return err
	}
	defer unix.Close(socket)
	if err := unix.SetNonblock(socket, true); err != nil {
		return err
	}
	if err := unix.Connect(socket, to); !errors.Is(err, unix.EINPROGRESS) {
		return err
	}
	return awaitHandshake(socket)
}

// awaitHandshake returns the result of a socket's pending connection.
func awaitHandshake(socket int) error {
	deadline := time.Now().Add(reachTimeout)
	for {
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(socket), Events: unix.POLLOUT}}, int(max(0, time.Until(deadline).Milliseconds())))
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case err != nil:
			return err
		case ready == 0:
			return os.ErrDeadlineExceeded
		}
		code, err := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_ERROR)
		if err != nil || code == 0 {
			return err
		}
		return syscall.Errno(code)
	}
}
