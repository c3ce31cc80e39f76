package relay

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/helper/socket"
	"github.com/supervisord/supervisord/raftstore/pki"
)

const (
	// handshakeTimeout is the timeout for the handshake and the request.
	handshakeTimeout = 5 * time.Second
	// maxGreeting is the maximum number of concurrent handshakes, which bounds
	// the cost of unauthenticated clients.
	maxGreeting = 256
	// localDialTimeout is the timeout for connecting to an instance on the same
	// host. The kernel responds immediately unless the container is gone, and
	// the client should then reach the next instance within a second.
	localDialTimeout = 500 * time.Millisecond
	// beatEvery is the heartbeat interval on a port subscription.
	beatEvery = time.Second
)

// gateway lets the relays of other hosts reach this host's instances.
type gateway struct {
	trust *trust
	log   *slog.Logger
	stats *stats
	// dir has the sockets of the relays that lend connections.
	dir string

	mu      sync.Mutex
	config  Config
	changed chan struct{}
	// conns maps each open connection to its peer.
	conns map[net.Conn]pki.Peer
}

func newGateway(t *trust, log *slog.Logger, s *stats) *gateway {
	return &gateway{trust: t, log: log, stats: s, changed: make(chan struct{}), conns: map[net.Conn]pki.Peer{}}
}

// apply activates a configuration and immediately closes the connections of
// denied servers.
func (g *gateway) apply(c Config) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.config = c
	close(g.changed)
	g.changed = make(chan struct{})
	for conn, p := range g.conns {
		if c.denies(p) {
			_ = conn.Close()
		}
	}
}

func (g *gateway) instance(id string) (i Instance, known bool, changed <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	n := slices.IndexFunc(g.config.Instances, func(i Instance) bool { return i.ID == id })
	if n < 0 {
		return Instance{}, false, g.changed
	}
	return g.config.Instances[n], true, g.changed
}

func (c Config) denies(p pki.Peer) bool {
	return slices.Contains(c.Denied, p.Server) || slices.Contains(c.Denied, p.Serial)
}

// welcome rejects removed servers and revoked certificates.
func (g *gateway) welcome(p pki.Peer) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.config.denies(p) {
		return fmt.Errorf("server %s was removed from the cluster, or its certificate revoked", p.Server)
	}
	return nil
}

// serve accepts connections until ctx is canceled, and then waits for the open
// connections.
func (g *gateway) serve(ctx context.Context, on net.Listener) error {
	stop := context.AfterFunc(ctx, func() { _ = on.Close() })
	defer stop()
	greeting := make(chan struct{}, maxGreeting)
	var open sync.WaitGroup
	defer open.Wait()
	for {
		c, err := socket.Accept(ctx, on, g.log)
		if err != nil {
			return err
		}
		select {
		case greeting <- struct{}{}:
		default:
			_ = c.Close()
			continue
		}
		open.Go(func() {
			defer c.Close()
			private, r, err := g.greet(ctx, c)
			<-greeting
			if err == nil {
				err = g.answer(ctx, private, r)
			}
			if err != nil {
				g.log.DebugContext(ctx, "connection closed", "from", c.RemoteAddr(), "instance", r.Instance, "port", r.Port, "err", err)
			}
		})
	}
}

// greet authenticates the peer and reads its request.
func (g *gateway) greet(ctx context.Context, c net.Conn) (*tls.Conn, request, error) {
	var r request
	below, err := recordsOf(c.(*net.TCPConn))
	if err != nil {
		return nil, r, err
	}
	private := tls.Server(below, g.trust.config(x509.ExtKeyUsageClientAuth, g.welcome))
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, r, err
	}
	if err := private.HandshakeContext(ctx); err != nil {
		return nil, r, err
	}
	if err := receive(private, &r); err != nil {
		return nil, r, err
	}
	return private, r, c.SetDeadline(time.Time{})
}

func (g *gateway) answer(ctx context.Context, c *tls.Conn, r request) error {
	// The handshake has verified the certificate.
	from, err := pki.PeerOf(c.ConnectionState().PeerCertificates[0])
	if err != nil {
		return err
	}
	g.mu.Lock()
	g.conns[c.NetConn()] = from
	g.mu.Unlock()
	defer func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.conns, c.NetConn())
	}()
	// The server may have been removed since the handshake.
	if err := g.welcome(from); err != nil {
		return err
	}
	if r.Port == 0 {
		return g.tellPorts(ctx, c, r.Instance)
	}
	return g.connect(ctx, c, r, from)
}

// tellPorts sends an instance's ports immediately, after each change, and
// periodically as a heartbeat.
func (g *gateway) tellPorts(ctx context.Context, c *tls.Conn, id string) error {
	beat := time.NewTicker(beatEvery)
	defer beat.Stop()
	for {
		i, known, changed := g.instance(id)
		a := answer{Ports: i.Ports}
		if !known {
			a.Error = "this host has no such instance"
		}
		if err := errors.Join(c.SetWriteDeadline(time.Now().Add(handshakeTimeout)), send(c, a)); err != nil || !known {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-beat.C:
		}
	}
}

func (g *gateway) connect(ctx context.Context, c *tls.Conn, r request, from pki.Peer) error {
	i, known, _ := g.instance(r.Instance)
	if !known {
		return send(c, answer{Error: "this host has no such instance"})
	}
	to, err := dial(ctx, localDialTimeout, net.JoinHostPort(i.IP, strconv.Itoa(r.Port)))
	if err != nil {
		g.stats.failed()
		return errors.Join(err, send(c, answer{Error: err.Error()}))
	}
	defer to.Close()
	if r.Loopback != 0 {
		// The instance's relay is running. If it lends nothing, it is of an earlier version.
		if lender, err := g.awaitLender(ctx, r.Instance); err == nil {
			return errors.Join(to.Close(), g.connectLoopback(ctx, c, r, lender))
		}
	}
	defer g.stats.forwards(socket.Hop{In: r.Client, Out: socket.OriginBetween(to.LocalAddr(), to.RemoteAddr()), Server: from.Server})()
	if err := send(c, answer{}); err != nil {
		return err
	}
	done := g.stats.opened()
	defer done()
	near, err := plainSide(to.(*net.TCPConn))
	if err != nil {
		return err
	}
	return splice(context.WithoutCancel(ctx), near, privateSide(c), &g.stats.sent, &g.stats.received)
}
