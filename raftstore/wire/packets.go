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
	// smallSegment makes packets of at most 1280 bytes, which every link of IPv6 must carry
	// (RFC 8200, section 5), and so all tunnels do.
	smallSegment = 1220
	// padding fills a jumbo frame.
	padding = 10 << 10
	// packetsWithin is the time for one test, and packetTests how many must agree: a
	// network that loses packets of any size fails some of them.
	packetsWithin = 2 * time.Second
	packetTests   = 3
)

// smallSegments limits a connection in both directions, as the other side learns the size
// in TCP's handshake.
func smallSegments(_, _ string, c syscall.RawConn) error {
	var set error
	err := c.Control(func(fd uintptr) {
		set = os.NewSyscallError("setsockopt", syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, syscall.TCP_MAXSEG, smallSegment))
	})
	return errors.Join(err, set)
}

// DropsLargePackets reports whether the network to another server loses packets of the
// interface's full size without telling the sender, while small ones arrive. It is false for a
// server that cannot be reached at all. It takes one request where all is well, and some
// seconds otherwise.
func (w *Wire) DropsLargePackets(ctx context.Context, address string) bool {
	for range packetTests {
		if !os.IsTimeout(w.padded(ctx, address, &net.Dialer{})) || w.padded(ctx, address, dialer()) != nil {
			return false
		}
	}
	return true
}

// padded sends a large request on a new connection. Any answer proves that it has arrived.
func (w *Wire) padded(ctx context.Context, address string, d *net.Dialer) error {
	ctx, cancel := context.WithTimeout(ctx, packetsWithin)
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
