package relay

import (
	"context"
	"net"
	"time"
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
	l := net.ListenConfig{KeepAliveConfig: keepAlive()}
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
