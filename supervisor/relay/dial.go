package relay

import (
	"context"
	"net"
	"syscall"
	"time"
)

// deadPeerTimeout is the time after which a dead peer host is detected, whether
// the connection is busy or idle.
const deadPeerTimeout = 15 * time.Second

// tcpUserTimeout is TCP_USER_TIMEOUT, which package syscall does not define.
const tcpUserTimeout = 18

func dialer(within time.Duration) *net.Dialer {
	return &net.Dialer{Timeout: within, Control: setUserTimeout, KeepAliveConfig: keepAlive()}
}

func listen(ctx context.Context, address string) (net.Listener, error) {
	l := net.ListenConfig{Control: setUserTimeout, KeepAliveConfig: keepAlive()}
	return l.Listen(ctx, "tcp", address)
}

func keepAlive() net.KeepAliveConfig {
	return net.KeepAliveConfig{Enable: true, Idle: deadPeerTimeout / 3, Interval: deadPeerTimeout / 3, Count: 2}
}

// setUserTimeout limits how long sent bytes may stay unacknowledged.
func setUserTimeout(_, _ string, c syscall.RawConn) error {
	var set error
	if err := c.Control(func(fd uintptr) {
		set = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout, int(deadPeerTimeout/time.Millisecond))
	}); err != nil {
		return err
	}
	return set
}
