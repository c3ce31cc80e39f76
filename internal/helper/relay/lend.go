package relay

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/helper/socket"
)

// A relay in a container's network namespace is needed only to open or accept a loopback connection there.
// It then lends the connection's descriptor to the relay that faces the other host, through a Unix socket.
// The data thus passes one relay on each host instead of two, and each relay adds to the latency of a
// synchronous commit. The loan ends when either relay closes the Unix connection. If one of the relays is
// of an earlier version, both copy the data.

const (
	// loanSuffix turns the socket of a forward into the one that accepts loans.
	loanSuffix = ".loans"
	// lenderWait is how long a gateway waits for the socket of a relay that has just started. Each connection to a
	// relay of an earlier version waits this long, so a longer wait could make a reconnecting standby count as silent.
	lenderWait = 1500 * time.Millisecond
)

// LenderSocket returns the name that Config.Lend of an instance's relay must also have in the gateway's directory.
func LenderSocket(instance string) string {
	// The path of a socket is limited to 107 bytes.
	sum := sha256.Sum256([]byte(instance))
	return fmt.Sprintf("tap-%x.sock", sum[:8])
}

// lend sends a connection to another relay, and waits until the loan ends or ctx is canceled. It closes c.
func lend(ctx context.Context, to *net.UnixConn, c *net.TCPConn) error {
	defer context.AfterFunc(ctx, func() { _ = to.Close() })()
	if err := socket.Send(to, c); err != nil {
		return err
	}
	awaitClose(to)
	return nil
}

// awaitClose blocks until either end has closed a connection. Every error means just that.
func awaitClose(c net.Conn) { _, _ = io.Copy(io.Discard, c) }

// borrow receives a connection from another relay.
func borrow(from *net.UnixConn) (*net.TCPConn, error) {
	return socket.Receive(from, handshakeTimeout)
}

// whileLent calls carry with a context that is also canceled if the lender ends the loan. It closes loan.
func whileLent(ctx context.Context, loan net.Conn, carry func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer loan.Close()
	watcher.Go(func() {
		defer cancel()
		awaitClose(loan)
	})
	return carry(ctx)
}

// spliceUntil is splice, except that it resets both sides if ctx is canceled.
func spliceUntil(ctx context.Context, near *net.TCPConn, far side, s *stats) error {
	own, err := plainSide(near)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = errors.Join(own.abort(), far.abort()) })()
	return splice(ctx, own, far, &s.sent, &s.received)
}

func dialUnix(ctx context.Context, path string) (*net.UnixConn, error) {
	d := net.Dialer{Timeout: localDialTimeout}
	c, err := d.DialContext(ctx, "unix", path)
	if err != nil {
		return nil, err
	}
	return c.(*net.UnixConn), nil
}

// lendLoopback responds to the gateway's request for a port of the instance whose network this relay shares.
func (g *gateway) lendLoopback(ctx context.Context, c *net.UnixConn) error {
	var r request
	if err := errors.Join(c.SetReadDeadline(time.Now().Add(handshakeTimeout)), receive(c, &r), c.SetReadDeadline(time.Time{})); err != nil {
		return err
	}
	i, known, _ := g.instance(r.Instance)
	if !known {
		return fmt.Errorf("this relay does not lead to %s", r.Instance)
	}
	to, err := dial(ctx, localDialTimeout, net.JoinHostPort(i.IP, strconv.Itoa(r.Port)))
	if err != nil {
		return err
	}
	return lend(ctx, c, to.(*net.TCPConn))
}

// awaitLender connects to the relay of an instance, which must be running. The daemon links its socket
// into the gateway's directory within a second.
func (g *gateway) awaitLender(ctx context.Context, instance string) (*net.UnixConn, error) {
	for end := time.Now().Add(lenderWait); ; {
		c, err := dialUnix(ctx, filepath.Join(g.dir, LenderSocket(instance)))
		if err == nil || time.Now().After(end) || ctxtime.Sleep(ctx, lookEvery) != nil {
			return c, err
		}
	}
}

// connectLoopback connects another host's relay to a loopback port, through a connection from a lender.
func (g *gateway) connectLoopback(ctx context.Context, c *tls.Conn, r request, lender *net.UnixConn) error {
	defer lender.Close()
	err := send(lender, request{Instance: r.Instance, Port: r.Loopback})
	var to *net.TCPConn
	if err == nil {
		to, err = borrow(lender)
	}
	if err != nil {
		g.stats.failed()
		return errors.Join(err, send(c, answer{Error: "the instance does not accept the connection"}))
	}
	defer to.Close()
	if err := send(c, answer{Loopback: true}); err != nil {
		return err
	}
	defer g.stats.opened()()
	return whileLent(context.WithoutCancel(ctx), lender, func(ctx context.Context) error {
		return spliceUntil(ctx, to, privateSide(c), g.stats)
	})
}

// carryLoan forwards the connection that another relay on this host lends.
func (f *forwarder) carryLoan(ctx context.Context, w Forward, lender *net.UnixConn) error {
	c, err := borrow(lender)
	if err != nil {
		return err
	}
	defer c.Close()
	return whileLent(ctx, lender, func(ctx context.Context) error {
		there, err := f.dial(ctx, w)
		if err != nil {
			return err
		}
		defer there.Close()
		t, _ := there.(tunneled)
		if !t.single {
			join(ctx, c, there)
		} else if err := spliceUntil(ctx, c, privateSide(t.Conn), &stats{}); err != nil {
			f.log.DebugContext(ctx, "connection closed", "address", w.Listen, "err", err)
		}
		return nil
	})
}
