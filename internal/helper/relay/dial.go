package relay

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// deadPeerTimeout is the time after which a dead peer host is detected, whether
// the connection is busy or idle.
const deadPeerTimeout = 15 * time.Second

// dial connects to a TCP address. The connection is closed if its peer dies.
func dial(ctx context.Context, within time.Duration, address string) (net.Conn, error) {
	d := net.Dialer{Timeout: within, KeepAliveConfig: keepAlive()}
	c, err := d.DialContext(ctx, "tcp", address)
	if err == nil {
		watchPeer(c.(*net.TCPConn))
	}
	return c, err
}

// listen listens on a TCP address. A connection is closed if its peer dies.
func listen(ctx context.Context, address string) (net.Listener, error) {
	return listenWith(ctx, net.ListenConfig{}, address)
}

// sharePort lets a local proxy send from a port that it listens on; see resetPeer.
func sharePort(_, _ string, raw syscall.RawConn) (err error) {
	closed := raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1) })
	return errors.Join(closed, err)
}

func listenWith(ctx context.Context, l net.ListenConfig, address string) (net.Listener, error) {
	l.KeepAliveConfig = keepAlive()
	on, err := l.Listen(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return watchingListener{on}, nil
}

type watchingListener struct{ net.Listener }

// Accept implements net.Listener.
func (l watchingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		watchPeer(c.(*net.TCPConn))
	}
	return c, err
}

// keepAlive makes the kernel detect the death of an idle connection's peer.
func keepAlive() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: deadPeerTimeout / 3, Interval: deadPeerTimeout / 3, Count: 2}
}
