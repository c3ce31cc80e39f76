package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"time"
)

const (
	// smallSegment is a TCP segment size that keeps packets within 1280 bytes,
	// which every IPv6 link (RFC 8200, section 5), and therefore every tunnel,
	// must carry.
	smallSegment = 1220
	// padding is enough to fill a jumbo frame.
	padding = 10 << 10
	// packetTestTimeout is the shortest timeout for a probe. packetTests probes must
	// agree, so that a network that loses packets of any size is not
	// misdiagnosed.
	packetTestTimeout = 2 * time.Second
	packetTests       = 3
)

// smallSegments limits a connection's segment size. This applies in both
// directions, because the size is announced in the TCP handshake.
func smallSegments(_, _ string, c syscall.RawConn) error {
	var set error
	err := c.Control(func(fd uintptr) {
		set = os.NewSyscallError("setsockopt", syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, smallSegment))
	})
	return errors.Join(err, set)
}

// DropsLargePackets reports whether the path to another server silently drops
// full-size packets while small ones arrive. It returns false if the server is
// unreachable. It takes one request on a healthy network, and up to 20 seconds
// otherwise.
func (w *Wire) DropsLargePackets(ctx context.Context, address string) bool {
	for n := range packetTests {
		// A busy host can miss one timeout and meet the next, so large packets get more time with each probe.
		began := time.Now()
		err := w.padded(ctx, address, &net.Dialer{}, packetTestTimeout<<n)
		// The server closes a stalled connection after handshakeTimeout, so the error may not be a timeout.
		stalled := err != nil && time.Since(began) >= packetTestTimeout
		if !stalled || w.padded(ctx, address, dialer(), packetTestTimeout) != nil {
			return false
		}
	}
	return true
}

// padded sends a large request on a new connection. Any response proves that it
// arrived.
func (w *Wire) padded(ctx context.Context, address string, d *net.Dialer, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodHead, "http://"+address+"/", nil)
	if err != nil {
		return err
	}
	r.Header.Set("Padding", strings.Repeat(".", padding))
	c, err := w.dialed((&tls.Dialer{NetDialer: d, Config: w.trust.Load().client(protoRPC, w.options)}).DialContext(ctx, "tcp", address))
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Now()) })()
	if err := r.Write(c); err != nil {
		return err
	}
	_, err = c.Read(make([]byte, 1<<10))
	return err
}
