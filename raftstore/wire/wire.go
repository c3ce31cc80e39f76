package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/supervisord/supervisord/raftstore/internal/raftlog"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// ALPN protocol names.
const (
	protoRaft = "supervisord-raft/1"
	protoRPC  = "supervisord-rpc/1"
	protoJoin = "supervisord-join/1"
	protoHTTP = "http/1.1"
)

// JoinServerName is the TLS server name with which an ordinary HTTPS client, which cannot
// choose its ALPN protocol, reaches the handler for joining hosts. It is not in DNS.
const JoinServerName = "join.supervisord.invalid"

const (
	handshakeTimeout = 5 * time.Second
	// dialTimeout is the dial timeout. Hosts share a network, so one that takes
	// longer is considered down.
	dialTimeout = time.Second
	// raftTimeout is the timeout for one Raft exchange.
	raftTimeout = 2 * time.Second
	keepAlive   = 15 * time.Second
	// acceptAgain is the delay after Accept fails, as when the system is out of
	// file descriptors or memory.
	acceptAgain = 100 * time.Millisecond
)

// Options configures a server's address and identity.
type Options struct {
	// Listen is the address to bind. Advertise is the address that other
	// servers dial and that Raft records. Both have the form "IP:port".
	Listen, Advertise string
	Identity          pki.Identity
	// Denied reports whether a server was removed or its certificate revoked.
	// It is called often and must be fast. If it is nil, no server is denied.
	Denied func(Peer) bool
	// Authority returns the CA that issues the certificate for JoinServerName. If it is nil,
	// that name is not served.
	Authority func() pki.Authority
	// Now returns the time at which certificates must be valid. It defaults to
	// time.Now.
	Now func() time.Time
	Log *slog.Logger
}

// Wire is a bound port. It is safe for concurrent use.
type Wire struct {
	options   Options
	listener  net.Listener
	transport *raft.NetworkTransport
	trust     atomic.Pointer[trust]
	// raft, rpc and join receive the connections for their protocols.
	raft, rpc, join *queue
	conns           conns
	strangers       strangers
	closed          chan struct{}
	once            sync.Once
	wg              sync.WaitGroup
}

// Peer is the server at the other end of a connection.
type Peer = pki.Peer

// Listen binds the port and starts accepting Raft connections. Other
// connections wait for Serve. The caller must Close the Wire.
func Listen(o Options) (*Wire, error) {
	if o.Log == nil {
		return nil, errors.New("wire: a logger is required")
	}
	if o.Denied == nil {
		o.Denied = func(Peer) bool { return false }
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	advertise, err := net.ResolveTCPAddr("tcp", o.Advertise)
	if err != nil || advertise.IP == nil || advertise.IP.IsUnspecified() || advertise.Port == 0 {
		return nil, fmt.Errorf("wire: %q: expected the IP:port that the other servers dial", o.Advertise)
	}
	w := &Wire{
		options: o, strangers: strangers{log: o.Log}, closed: make(chan struct{}),
		conns: conns{open: map[net.Conn]struct{}{}, greeting: map[string]int{}},
	}
	if err := w.SetIdentity(o.Identity); err != nil {
		return nil, err
	}
	if w.listener, err = net.Listen("tcp", o.Listen); err != nil {
		return nil, fmt.Errorf("wire: %w", err)
	}
	w.raft = newQueue(advertise)
	w.rpc = newQueue(advertise)
	w.join = newQueue(advertise)
	w.transport = raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: stream{w.raft, w}, MaxPool: 3, Timeout: raftTimeout, Logger: raftlog.New(o.Log),
	})
	w.wg.Go(w.accept)
	return w, nil
}

// Transport returns the Raft transport. Closing it leaves the port open for the
// other protocols.
func (w *Wire) Transport() raft.Transport { return w.transport }

// Addr returns the bound address.
func (w *Wire) Addr() net.Addr { return w.listener.Addr() }

// Close closes the port and all its connections, and waits for its goroutines.
func (w *Wire) Close() error {
	var err error
	w.once.Do(func() {
		close(w.closed)
		err = errors.Join(w.listener.Close(), w.transport.Close(), w.raft.Close(), w.rpc.Close(), w.join.Close())
		w.transport.CloseStreams()
		w.conns.close()
	})
	w.wg.Wait()
	return err
}

// accept accepts connections until the port is closed.
func (w *Wire) accept() {
	for {
		c, err := w.listener.Accept()
		if err != nil {
			select {
			case <-w.closed:
				return
			default:
			}
			w.options.Log.Error("cannot accept a connection, retrying", "err", err)
			select {
			case <-w.closed:
				return
			case <-time.After(acceptAgain):
			}
			continue
		}
		if !w.conns.greet(c) {
			w.strangers.turnedAway(c.RemoteAddr(), errors.New("too many handshakes are in progress"))
			_ = c.Close()
			continue
		}
		w.wg.Go(func() { w.greet(c) })
	}
}

// greet performs the handshake and passes the connection to its protocol's
// queue.
func (w *Wire) greet(c net.Conn) {
	t := tls.Server(c, w.trust.Load().server(w.options))
	err := errors.Join(c.SetDeadline(time.Now().Add(handshakeTimeout)), t.Handshake(), c.SetDeadline(time.Time{}))
	w.conns.greeted(c)
	if err != nil {
		w.turnAway(c, err)
		return
	}
	s := t.ConnectionState()
	var peer Peer
	if len(s.PeerCertificates) > 0 {
		// The handshake has already verified the peer.
		peer, _ = pki.PeerOf(s.PeerCertificates[0])
	}
	to := map[string]*queue{protoRaft: w.raft, protoRPC: w.rpc, protoJoin: w.join, protoHTTP: w.join}[s.NegotiatedProtocol]
	if to == nil {
		w.turnAway(c, errors.New("it supports none of the cluster protocols"))
		return
	}
	kept := w.conns.keep(t, peer, w.options.Denied)
	if kept == nil {
		_ = c.Close()
		return
	}
	if !to.put(kept) {
		_ = kept.Close()
	}
}

func (w *Wire) turnAway(c net.Conn, err error) {
	_ = c.Close()
	select {
	case <-w.closed:
	default:
		w.strangers.turnedAway(c.RemoteAddr(), err)
	}
}

// dial connects to another server with the given protocol.
func (w *Wire) dial(ctx context.Context, address, proto string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	d := tls.Dialer{NetDialer: dialer(), Config: w.trust.Load().client(proto, w.options)}
	return w.dialed(d.DialContext(ctx, "tcp", address))
}

// dialRaft is like dial but for Raft, which passes no context.
func (w *Wire) dialRaft(address string, within time.Duration) (net.Conn, error) {
	d := dialer()
	d.Timeout = within
	c, err := tls.DialWithDialer(d, "tcp", address, w.trust.Load().client(protoRaft, w.options))
	if err != nil {
		return nil, err // A nil *tls.Conn would be a non-nil net.Conn.
	}
	return w.dialed(c, nil)
}

func dialer() *net.Dialer { return &net.Dialer{KeepAlive: keepAlive, Control: smallSegments} }

// dialed wraps and tracks an outgoing connection.
func (w *Wire) dialed(c net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	t, ok := c.(*tls.Conn)
	if !ok {
		return nil, errors.Join(errors.New("wire: a connection without TLS"), c.Close())
	}
	peer, err := pki.PeerOf(t.ConnectionState().PeerCertificates[0])
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	kept := w.conns.keep(t, peer, w.options.Denied)
	if kept == nil {
		return nil, errors.Join(net.ErrClosed, c.Close())
	}
	return kept, nil
}
