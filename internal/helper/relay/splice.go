package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// side is one end of a connection whose two directions close independently.
type side interface {
	// take waits for data and returns it in a piece that the caller must return
	// to the pool.
	take() (*piece, int, error)
	Write([]byte) (int, error)
	CloseWrite() error
	// abort closes both directions immediately.
	abort() error
	// socket returns the TCP connection. Closing it sends no TLS notification, which could block.
	socket() *net.TCPConn
}

// plain is a side without TLS.
type plain struct {
	*net.TCPConn
	raw syscall.RawConn
}

func plainSide(c *net.TCPConn) (plain, error) {
	raw, err := c.SyscallConn()
	return plain{c, raw}, err
}

func (p plain) take() (*piece, int, error) { return readPiece(p.raw) }

// Write implements io.Writer.
func (p plain) Write(b []byte) (int, error) { return writeAll(p.raw, b) }

// abort resets the connection, so that the peer does not mistake partial data
// for complete.
func (p plain) abort() error { return errors.Join(p.SetLinger(0), p.Close()) }

func (p plain) socket() *net.TCPConn { return p.TCPConn }

// private is a side with TLS. All earlier messages on the connection must have
// been read.
type private struct {
	*tls.Conn
	below *records
	// ended is the error that followed the last bytes read.
	ended error
}

func privateSide(c *tls.Conn) *private { return &private{Conn: c, below: c.NetConn().(*records)} }

func (p *private) take() (*piece, int, error) {
	if p.ended != nil {
		return nil, 0, p.ended
	}
	if err := p.below.wait(); err != nil {
		return nil, 0, err
	}
	got := pieces.Get().(*piece)
	n := 0
	for p.ended == nil && n <= maxBatch-maxPlain && (n == 0 || p.below.whole()) {
		var more int
		more, p.ended = p.Read(got[n:])
		n += more
	}
	if n == 0 {
		pieces.Put(got)
		return nil, 0, p.ended
	}
	return got, n, nil
}

// Write implements io.Writer.
func (p *private) Write(b []byte) (n int, err error) {
	if len(b) <= maxPlain {
		return p.Conn.Write(b)
	}
	err = p.below.together(func() error {
		n, err = p.Conn.Write(b)
		return err
	})
	return n, err
}

func (p *private) abort() error { return p.SetDeadline(time.Unix(1, 0)) }

func (p *private) socket() *net.TCPConn { return p.below.TCPConn }

// splice copies data in both directions until both have ended. EOF is forwarded
// as EOF. A failure on either side resets the other, so that a partial response
// is never mistaken for a complete one. It adds the byte counts to sent and
// received.
func splice(ctx context.Context, near, far side, sent, received *atomic.Int64) error {
	var wg sync.WaitGroup
	var failed [2]error
	carry := func(n int, to, from side, count *atomic.Int64) {
		if failed[n] = pass(to, from, count); failed[n] != nil {
			// Stop the other direction too.
			_ = errors.Join(far.abort(), near.abort())
		}
	}
	wg.Go(func() { carry(0, far, near, sent) })
	carry(1, near, far, received)
	wg.Wait()
	if err := errors.Join(failed[0], failed[1]); err != nil {
		return err
	}
	return errors.Join(awaitSent(ctx, near.socket()), awaitSent(ctx, far.socket()))
}

// pass copies one direction and forwards its EOF.
func pass(to, from side, count *atomic.Int64) error {
	for {
		got, n, err := from.take()
		if errors.Is(err, io.EOF) {
			return to.CloseWrite()
		}
		if err != nil {
			return err
		}
		count.Add(int64(n))
		_, err = to.Write(got[:n])
		pieces.Put(got)
		if err != nil {
			return err
		}
	}
}
