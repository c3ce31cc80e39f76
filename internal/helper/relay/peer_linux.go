package relay

import (
	"context"
	"errors"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
)

const (
	// peerCheckEvery is the interval between checks of a connection. Its peer is dead after
	// silentChecks of them, which is between 12 seconds and deadPeerTimeout.
	peerCheckEvery = deadPeerTimeout / (silentChecks + 1)
	silentChecks   = 4
)

// watchPeer resets a connection if its peer stops acknowledging data, which suspends the kernel's
// keepalive. The checks stop when the connection is closed.
//
// TCP_USER_TIMEOUT would also reset a connection whose peer is alive but does not read.
func watchPeer(c *net.TCPConn) {
	limitProbeInterval(c)
	var peer peerWatch
	var check func()
	check = func() {
		switch info, err := tcpInfo(c); {
		case err != nil:
			// The connection has been closed.
		case peer.dead(info):
			_ = errors.Join(c.SetLinger(0), c.Close()) // its readers and writers get the error
		default:
			time.AfterFunc(peerCheckEvery, check)
		}
	}
	time.AfterFunc(peerCheckEvery, check)
}

// limitProbeInterval keeps the probes of a closed window frequent, so that the death of a peer that
// had stopped reading is detected as quickly as any other. Linux before 6.15 rejects the option,
// and lets the interval grow to two minutes.
func limitProbeInterval(c *net.TCPConn) {
	const tcpRTOMaxMS, interval = 44, deadPeerTimeout / 3
	if raw, err := c.SyscallConn(); err == nil {
		// Control fails only if the connection is closed.
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, tcpRTOMaxMS, int(interval.Milliseconds()))
		})
	}
}

// awaitSent blocks while a connection has data for which its peer's window has no space. Once a
// socket is closed, the kernel discards such data when the probe interval reaches its limit.
// watchPeer ends the wait if the peer dies.
func awaitSent(ctx context.Context, c *net.TCPConn) error {
	for polls := 1; ; polls++ {
		if info, err := tcpInfo(c); err != nil || info.Notsent_bytes == 0 || info.State == unix.BPF_TCP_CLOSE {
			return err
		}
		if err := ctxtime.Sleep(ctx, ctxtime.Backoff(polls, time.Millisecond, time.Second)); err != nil {
			return err
		}
	}
}

func tcpInfo(c *net.TCPConn) (info *unix.TCPInfo, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return nil, err
	}
	closed := raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	return info, errors.Join(closed, err)
}

// peerWatch counts the consecutive checks before which no segment has arrived.
type peerWatch struct {
	segments uint32
	silent   int
}

// dead reports whether the peer is silent although it owes a response. A peer that does not read
// responds to the probes of its closed window, which become rare. One of them may be in flight.
func (p *peerWatch) dead(info *unix.TCPInfo) bool {
	if p.silent++; info.Segs_in != p.segments {
		p.segments = info.Segs_in
		p.silent = 0
	}
	return p.silent >= silentChecks && (info.Retransmits > 0 || info.Probes > 1)
}
