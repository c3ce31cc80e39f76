package relay

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// Forward is one hop of a tunnel to the loopback interface of a container. An address
// that starts with a slash is a Unix socket, and any other is "IP:port".
type Forward struct {
	// Listen is the address that clients connect to.
	Listen string `json:"listen"`
	// To is the destination if it is on this host.
	To string `json:"to,omitempty"`
	// Batch is how long data from To may wait, so that the client gets fewer and larger pieces.
	Batch time.Duration `json:"batch,omitempty"`
	// Without To, the destination is the loopback port Port of the instance Via, whose
	// network namespace has a relay that listens on TapPort.
	Via     Endpoint `json:"via,omitzero"`
	TapPort int      `json:"tap_port,omitempty"`
	Port    int      `json:"port,omitempty"`
	// lends marks Config.Lend.
	lends bool
}

// runTunnel serves the configured forwards until ctx is canceled. If o.Listen is set, it
// is also a gateway that other hosts reach through this host's gateway.
func runTunnel(ctx context.Context, o Options) (err error) {
	f := &forwarder{log: o.Log, active: map[Forward]func(){}}
	if o.Identity != "" {
		if f.trust, err = newTrust(o.Identity); err != nil {
			return err
		}
	}
	var on net.Listener
	if o.Listen != "" && f.trust != nil {
		if on, err = listen(ctx, o.Listen); err != nil {
			return fmt.Errorf("listen for other hosts: %w", err)
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	gate := newGateway(f.trust, o.Log, &stats{})
	f.gate = gate
	if f.trust != nil {
		g.Go(func() error { return f.trust.follow(ctx, o.Log) })
	}
	if on != nil {
		g.Go(func() error { return gate.serve(ctx, on) })
	}
	g.Go(func() error {
		defer f.apply(ctx, nil)
		return follow(ctx, o.Dir, o.Log, func(c Config) {
			gate.apply(c)
			if c.Lend != "" {
				c.Forwards = append(c.Forwards, Forward{Listen: c.Lend, lends: true})
			}
			f.apply(ctx, c.Forwards)
		})
	})
	return g.Wait()
}

// forwarder runs forwards. Only one goroutine may call apply.
type forwarder struct {
	trust *trust
	log   *slog.Logger
	gate  *gateway
	// active maps each forward to a function that stops it and closes its connections.
	active map[Forward]func()
}

// apply stops the forwards that are not in the list, and then starts the new ones.
func (f *forwarder) apply(ctx context.Context, wanted []Forward) {
	for old, stop := range f.active {
		if !slices.Contains(wanted, old) {
			stop()
			delete(f.active, old)
		}
	}
	for _, w := range wanted {
		if f.active[w] != nil {
			continue
		}
		ctx, cancel := context.WithCancel(ctx)
		var running sync.WaitGroup
		f.active[w] = func() { cancel(); running.Wait() }
		running.Go(func() {
			for {
				err := f.serve(ctx, w, &running)
				if ctx.Err() == nil {
					f.log.WarnContext(ctx, "cannot accept connections, retrying", "address", w.Listen, "err", err)
				}
				if ctxtime.Sleep(ctx, time.Second) != nil {
					return
				}
			}
		})
	}
}

// serve accepts the connections of a forward until ctx is canceled or a listener fails.
func (f *forwarder) serve(ctx context.Context, w Forward, running *sync.WaitGroup) error {
	g, listening := errgroup.WithContext(ctx)
	accept := func(address string, handle func(net.Conn) error) {
		on, err := listenLocal(listening, address, w.lends)
		g.Go(func() error {
			if err != nil {
				return err
			}
			defer on.Close()
			defer context.AfterFunc(listening, func() { _ = on.Close() })()
			for {
				c, err := on.Accept()
				if err != nil {
					return err
				}
				running.Go(func() {
					defer c.Close()
					if err := handle(c); err != nil {
						f.log.WarnContext(ctx, "cannot reach the destination of a tunnel", "address", w.Listen, "err", err)
					}
				})
			}
		})
	}
	if w.lends {
		accept(w.Listen, func(c net.Conn) error { return f.gate.lendLoopback(ctx, c.(*net.UnixConn)) })
		return g.Wait()
	}
	// This listener comes first, or a client could settle for the slower path.
	if w.To == "" && networkOf(w.Listen) == "unix" {
		accept(w.Listen+loanSuffix, func(c net.Conn) error { return f.carryLoan(ctx, w, c.(*net.UnixConn)) })
	}
	accept(w.Listen, func(c net.Conn) error { return f.carry(ctx, w, c) })
	return g.Wait()
}

// carry forwards a client's connection, or lends it to the relay at the destination.
func (f *forwarder) carry(ctx context.Context, w Forward, c net.Conn) error {
	if tcp, ok := c.(*net.TCPConn); ok && networkOf(w.To) == "unix" {
		if borrower, err := dialUnix(ctx, w.To+loanSuffix); err == nil {
			defer borrower.Close()
			return lend(ctx, borrower, tcp)
		}
	}
	there, err := f.dial(ctx, w)
	if err == nil {
		join(ctx, c, there)
	}
	return err
}

func networkOf(address string) string {
	if strings.HasPrefix(address, "/") {
		return "unix"
	}
	return "tcp"
}

// listenLocal listens on a forward's address. Any account may use a socket that is not
// private, so its directory must restrict access.
func listenLocal(ctx context.Context, address string, private bool) (net.Listener, error) {
	if networkOf(address) == "tcp" {
		return listen(ctx, address)
	}
	if err := os.Remove(address); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var l net.ListenConfig
	on, err := l.Listen(ctx, "unix", address)
	if err != nil {
		return nil, err
	}
	// Another relay may have taken over the path by the time that this one closes it.
	on.(*net.UnixListener).SetUnlinkOnClose(false)
	mode := fs.FileMode(0o666)
	if private {
		mode = 0o600
	}
	if err := os.Chmod(address, mode); err != nil {
		return nil, errors.Join(err, on.Close())
	}
	return on, nil
}

// dial connects to the destination of a forward. The TLS connection to another host ends at its
// gateway. If the gateway cannot borrow a connection to the loopback port, a second layer of TLS
// leads to the relay in the instance's network namespace.
func (f *forwarder) dial(ctx context.Context, w Forward) (net.Conn, error) {
	if w.To != "" {
		d := net.Dialer{Timeout: handshakeTimeout}
		c, err := d.DialContext(ctx, networkOf(w.To), w.To)
		if err != nil || w.Batch == 0 {
			return c, err
		}
		return &batched{Conn: c, pause: func() error { return ctxtime.Sleep(ctx, w.Batch) }}, nil
	}
	if f.trust == nil {
		return nil, errors.New("this host has no certificate")
	}
	c, err := dial(ctx, handshakeTimeout, w.Via.Gateway)
	if err != nil {
		return nil, err
	}
	below, err := recordsOf(c.(*net.TCPConn))
	t := tunneled{below: c}
	if err = errors.Join(err, c.SetDeadline(time.Now().Add(2*handshakeTimeout))); err == nil {
		t.Conn, t.single, err = f.enter(ctx, below, w.Via, request{Port: w.TapPort, Loopback: w.Port})
	}
	if err == nil && !t.single {
		t.Conn, _, err = f.enter(ctx, t.Conn, w.Via, request{Port: w.Port})
	}
	if err = errors.Join(err, c.SetDeadline(time.Time{})); err != nil {
		return nil, errors.Join(fmt.Errorf("%s, instance %s, port %d: %w", w.Via.Gateway, w.Via.Instance, w.Port, err), c.Close())
	}
	return t, nil
}

// enter authenticates the gateway at the other end of c and requests a port of an instance.
// It also returns answer.Loopback.
func (f *forwarder) enter(ctx context.Context, c net.Conn, e Endpoint, r request) (*tls.Conn, bool, error) {
	config := f.trust.config(x509.ExtKeyUsageServerAuth, func(p pki.Peer) error {
		if p.Server != e.Server {
			return fmt.Errorf("it is server %s, expected %s", p.Server, e.Server)
		}
		return nil
	})
	// Both layers have the same address, which is the cache's key.
	config.ClientSessionCache = nil
	private := tls.Client(c, config)
	if err := private.HandshakeContext(ctx); err != nil {
		return nil, false, err
	}
	r.Instance = e.Instance
	if err := send(private, r); err != nil {
		return nil, false, err
	}
	var a answer
	if err := receive(private, &a); err != nil {
		return nil, false, err
	}
	if a.Error != "" {
		return nil, false, errors.New(a.Error)
	}
	return private, a.Loopback, nil
}

// batched is a connection that pauses whenever its reader has caught up. A backlog is read at
// full speed.
type batched struct {
	net.Conn
	pause    func() error
	caughtUp bool
}

// Read implements net.Conn.
func (b *batched) Read(p []byte) (int, error) {
	if b.caughtUp {
		if err := b.pause(); err != nil {
			return 0, err
		}
	}
	n, err := b.Conn.Read(p)
	b.caughtUp = n < len(p)
	return n, err
}

// CloseWrite forwards the end of the client's data.
func (b *batched) CloseWrite() error { return closeWrite(b.Conn) }

func closeWrite(c net.Conn) error {
	if half, ok := c.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// tunneled is a TLS connection that closes without notifications, which could block.
type tunneled struct {
	*tls.Conn
	below net.Conn
	// single is set if the connection has only one layer of TLS.
	single bool
}

// Close implements net.Conn.
func (t tunneled) Close() error { return t.below.Close() }

// join copies data in both directions until both have ended, one fails or ctx is
// canceled. It closes both connections.
func join(ctx context.Context, a, b net.Conn) {
	hangUp := func() { _ = errors.Join(a.Close(), b.Close()) }
	defer hangUp()
	stop := context.AfterFunc(ctx, hangUp)
	defer stop()
	carry := func(to, from net.Conn) {
		if _, err := io.Copy(to, from); err != nil || closeWrite(to) != nil {
			hangUp()
		}
	}
	var wg sync.WaitGroup
	wg.Go(func() { carry(a, b) })
	carry(b, a)
	wg.Wait()
}
