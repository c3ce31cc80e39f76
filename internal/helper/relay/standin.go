package relay

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/helper/socket"
	"github.com/supervisord/supervisord/raftstore/pki"
)

const (
	// remoteDialTimeout is the timeout for connecting to another host. It is short so
	// that a dead host costs little before the next is tried. A host that
	// accepts is alive but may be busy, so it gets handshakeTimeout for the rest.
	remoteDialTimeout = 400 * time.Millisecond
	// waitFor is how long a client waits while there is no instance, as during
	// a database restart. Config.Hold can extend it.
	waitFor = 3 * time.Second
	// askAgain is the delay before retrying an instance. For client connections
	// it grows to askSlowly.
	askAgain  = 100 * time.Millisecond
	askSlowly = 400 * time.Millisecond
	// probeEvery is the interval between checks that a gateway accepts new connections.
	probeEvery = 30 * time.Second
	// maxClientHandshakes limits the concurrent handshakes with gateways. When a
	// database returns, all its clients reconnect together and would otherwise
	// use so much CPU that none completes in time.
	maxClientHandshakes = 16
)

// standIn is a local proxy that listens in place of a service.
type standIn struct {
	// bind is the IP to listen on, or "" for all.
	bind  string
	trust *trust
	log   *slog.Logger
	stats *stats
	// running tracks the goroutines for endpoints, listeners and connections.
	running sync.WaitGroup
	// reaching is a semaphore for handshakes.
	reaching chan struct{}

	mu        sync.Mutex
	endpoints map[string]*endpoint
	listeners map[int]net.Listener
	// warming is set while the listeners are open for instances that do not listen yet.
	warming bool
	turn    int
	hold    time.Duration
	// remoteFirst is Config.RemoteFirst.
	remoteFirst bool
	// fallback is Config.Fallback.
	fallback string
	// carried maps both sides of each open connection to the ID of its instance.
	carried map[[2]side]string
}

// endpoint is the local proxy's state for an instance.
type endpoint struct {
	Endpoint
	// ip is the address of an instance on this host, or "" for a remote
	// instance.
	ip   string
	stop context.CancelFunc
	// up is set while the gateway responds and has the instance. ports holds
	// the last reported ports.
	up    bool
	ports []int
	open  int
	why   string
}

func newStandIn(bind string, t *trust, log *slog.Logger, s *stats) *standIn {
	return &standIn{
		bind: bind, trust: t, log: log, stats: s, reaching: make(chan struct{}, maxClientHandshakes),
		endpoints: map[string]*endpoint{}, listeners: map[int]net.Listener{}, carried: map[[2]side]string{},
	}
}

// apply activates a configuration. Connections to a removed endpoint stay open,
// because its instance may still be finishing them.
func (s *standIn) apply(ctx context.Context, c Config) {
	s.learn(ctx, c)
	if len(c.Instances) > 0 {
		s.listen(ctx)
	}
}

func (s *standIn) learn(ctx context.Context, c Config) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hold = c.Hold
	s.remoteFirst = c.RemoteFirst
	s.fallback = c.Fallback
	wanted := map[string]Endpoint{}
	for _, e := range c.Endpoints {
		wanted[e.Instance] = e
	}
	for _, i := range c.Instances {
		wanted[i.ID] = Endpoint{Instance: i.ID}
	}
	for sides, id := range s.carried {
		// A replaced primary may never respond or close its connections.
		if _, listed := wanted[id]; c.Exclusive && len(wanted) > 0 && !listed {
			_ = errors.Join(sides[0].abort(), sides[1].abort())
		}
	}
	for id, e := range s.endpoints {
		if wanted[id] != e.Endpoint {
			e.stop()
			delete(s.endpoints, id)
		}
	}
	for id, e := range wanted {
		if s.endpoints[id] != nil {
			continue
		}
		watched, stop := context.WithCancel(ctx)
		known := &endpoint{Endpoint: e, stop: stop, why: NotProbed}
		s.endpoints[id] = known
		if e.Gateway != "" {
			s.running.Go(func() { s.watch(watched, known) })
		}
	}
	for _, i := range c.Instances {
		e := s.endpoints[i.ID]
		e.ip = i.IP
		e.ports = i.Ports
		e.up = true
		e.why = ""
	}
}

// watch maintains the port subscription to an endpoint.
func (s *standIn) watch(ctx context.Context, e *endpoint) {
	for ctx.Err() == nil {
		err := s.ask(ctx, e)
		s.mu.Lock()
		was := e.up
		e.up = false
		if err != nil && ctx.Err() == nil {
			e.why = err.Error()
		}
		s.mu.Unlock()
		if was && ctx.Err() == nil {
			s.log.WarnContext(ctx, "an instance cannot be reached", "instance", e.Instance, "gateway", e.Gateway, "err", err)
		}
		if ctxtime.Sleep(ctx, askAgain) != nil {
			return
		}
	}
}

// ask receives an endpoint's ports until its gateway stops responding.
func (s *standIn) ask(ctx context.Context, e *endpoint) error {
	c, err := s.reach(ctx, e, request{Instance: e.Instance})
	if err != nil {
		return err
	}
	defer c.NetConn().Close()
	stop := context.AfterFunc(ctx, func() { _ = c.NetConn().Close() })
	defer stop()
	for probed := time.Now(); ; {
		// A firewall that has lost its rules may still pass established connections.
		if time.Since(probed) >= probeEvery {
			fresh, err := dial(ctx, handshakeTimeout, e.Gateway)
			if err != nil {
				return err
			}
			_, probed = fresh.Close(), time.Now()
		}
		var a answer
		if err := errors.Join(c.SetReadDeadline(time.Now().Add(3*beatEvery)), receive(c, &a)); err != nil {
			return err
		}
		if a.Error != "" {
			return errors.New(a.Error)
		}
		s.mu.Lock()
		if !e.up {
			s.log.InfoContext(ctx, "an instance can be reached", "instance", e.Instance, "gateway", e.Gateway, "ports", a.Ports)
		}
		e.up = true
		e.ports = a.Ports
		e.why = ""
		s.mu.Unlock()
		s.listen(ctx)
	}
}

// reach connects to an endpoint's gateway and sends a request.
func (s *standIn) reach(ctx context.Context, e *endpoint, r request) (*tls.Conn, error) {
	c, err := dial(ctx, remoteDialTimeout, e.Gateway)
	if err != nil {
		return nil, err
	}
	below, err := recordsOf(c.(*net.TCPConn))
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	private := tls.Client(below, s.trust.config(x509.ExtKeyUsageServerAuth, func(p pki.Peer) error {
		if p.Server != e.Server {
			return fmt.Errorf("%s is server %s, expected %s", e.Gateway, p.Server, e.Server)
		}
		return nil
	}))
	if err = c.SetDeadline(time.Now().Add(handshakeTimeout)); err == nil {
		err = private.HandshakeContext(ctx)
	}
	if err == nil {
		err = send(private, r)
	}
	if err = errors.Join(err, c.SetDeadline(time.Time{})); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return private, nil
}

// listen opens the ports that any endpoint has and closes the others. If no
// endpoint has a port, all ports stay open so that clients can wait briefly.
func (s *standIn) listen(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	wanted := map[int]bool{}
	for _, e := range s.endpoints {
		for _, p := range e.ports {
			wanted[p] = true
		}
	}
	if s.warming = len(wanted) == 0; s.warming {
		return
	}
	for port, l := range s.listeners {
		if !wanted[port] {
			_ = l.Close()
			delete(s.listeners, port)
		}
	}
	for _, port := range slices.Sorted(maps.Keys(wanted)) {
		if s.listeners[port] != nil || ctx.Err() != nil {
			continue
		}
		l, err := listenWith(ctx, net.ListenConfig{Control: sharePort}, net.JoinHostPort(s.bind, strconv.Itoa(port)))
		if err != nil {
			s.log.ErrorContext(ctx, "cannot listen on a port of the service", "port", port, "err", err)
			continue
		}
		s.listeners[port] = l
		// Connections continue after the relay is signaled to stop.
		own := context.WithoutCancel(ctx)
		s.running.Go(func() { s.accept(own, l, port) })
	}
}

// accept accepts connections until the listener is closed.
func (s *standIn) accept(ctx context.Context, l net.Listener, port int) {
	for {
		c, err := socket.Accept(ctx, l, s.log)
		if err != nil {
			return
		}
		s.running.Go(func() {
			defer c.Close()
			if err := s.pass(ctx, c.(*net.TCPConn), port); err != nil {
				s.log.DebugContext(ctx, "connection closed", "from", c.RemoteAddr(), "port", port, "err", err)
			}
		})
	}
}

// close closes the listeners. Open connections continue.
func (s *standIn) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for port, l := range s.listeners {
		_ = l.Close()
		delete(s.listeners, port)
	}
}

// pass forwards one connection to an instance.
func (s *standIn) pass(ctx context.Context, c *net.TCPConn, port int) error {
	begin := time.Now()
	s.stats.waiting.Add(1)
	there, e, err := s.connect(ctx, c, port)
	s.stats.waiting.Add(-1)
	if err != nil {
		s.stats.failed()
		// Reset the connection, because a clean close would look like an empty
		// response.
		return errors.Join(err, c.SetLinger(0))
	}
	defer there.socket().Close()
	defer s.leave(e)
	if out := there.socket(); e.Gateway == "" {
		defer s.stats.forwards(socket.Hop{
			In: socket.OriginBetween(c.RemoteAddr(), c.LocalAddr()), Out: socket.OriginBetween(out.LocalAddr(), out.RemoteAddr()),
		})()
	}
	s.stats.connected(time.Since(begin))
	done := s.stats.opened()
	defer done()
	near, err := plainSide(c)
	if err != nil {
		return err
	}
	defer s.carry([2]side{near, there}, e.Instance)()
	return splice(ctx, near, there, &s.stats.sent, &s.stats.received)
}

// carry records an open connection until done is called.
func (s *standIn) carry(sides [2]side, instance string) (done func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.carried[sides] = instance
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.carried, sides)
	}
}

// patience returns how long clients currently wait for an instance.
func (s *standIn) patience() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.hold, waitFor)
}

// connect connects a client to an instance. It tries the instance with the
// fewest connections first, then the others, and repeats until the client's
// wait times out. It skips instances that are down, which watch probes on
// behalf of all clients.
func (s *standIn) connect(ctx context.Context, client *net.TCPConn, port int) (side, *endpoint, error) {
	tried := map[string]bool{}
	err := errors.New("no instance can be reached")
	begin := time.Now()
	limit := s.patience()
	// A waiting client's limit never shrinks. Lifting the hold affects only new
	// clients.
	for round := 1; time.Since(begin) < limit; limit = max(limit, s.patience()) {
		if time.Since(begin) > waitFor && gone(client) {
			return nil, nil, errors.New("the client disconnected")
		}
		e := s.choose(port, tried)
		if e == nil {
			if err := ctxtime.Sleep(ctx, ctxtime.Backoff(round, askAgain, askSlowly)); err != nil {
				return nil, nil, err
			}
			if len(tried) > 0 {
				round++
				clear(tried)
			}
			continue
		}
		c, failed := s.try(ctx, e, client, port, begin.Add(limit))
		if failed == nil {
			return c, e, nil
		}
		err = fmt.Errorf("%s: %w", e.Instance, failed)
		s.leave(e)
		tried[e.Instance] = true
	}
	return nil, nil, err
}

// choose returns an endpoint that is up and counts a connection to it. It
// returns nil if all have been tried.
func (s *standIn) choose(port int, tried map[string]bool) *endpoint {
	s.mu.Lock()
	defer s.mu.Unlock()
	ids := slices.Sorted(maps.Keys(s.endpoints))
	var best *endpoint
	s.turn++
	for n := range ids {
		e := s.endpoints[ids[(n+s.turn)%len(ids)]]
		if !e.up || tried[e.Instance] || (len(e.ports) > 0 && !slices.Contains(e.ports, port)) {
			continue
		}
		if best == nil || s.prefers(e, best) {
			best = e
		}
	}
	if best != nil {
		best.open++
	}
	return best
}

// prefers reports whether a is a better choice than b. The caller holds s.mu.
func (s *standIn) prefers(a, b *endpoint) bool {
	if a.Instance == s.fallback || b.Instance == s.fallback {
		return b.Instance == s.fallback
	}
	if remote := a.Gateway != ""; s.remoteFirst && remote != (b.Gateway != "") {
		return remote
	}
	return a.open < b.open
}

func (s *standIn) leave(e *endpoint) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e.open--
}

// try connects to an instance, either directly on this host or through its
// gateway if a handshake slot is free before end.
func (s *standIn) try(ctx context.Context, e *endpoint, client net.Conn, port int, end time.Time) (side, error) {
	if e.Gateway == "" {
		s.mu.Lock()
		ip := e.ip
		s.mu.Unlock()
		c, err := dial(ctx, localDialTimeout, net.JoinHostPort(ip, strconv.Itoa(port)))
		if err != nil {
			return nil, err
		}
		return plainSide(c.(*net.TCPConn))
	}
	turn, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	select {
	case s.reaching <- struct{}{}:
	case <-turn.Done():
		return nil, errors.New("too many connections are pending")
	}
	defer func() { <-s.reaching }()
	c, err := s.reach(ctx, e, request{Instance: e.Instance, Port: port, Client: socket.OriginBetween(client.RemoteAddr(), client.LocalAddr())})
	if err != nil {
		return nil, err
	}
	var a answer
	err = errors.Join(c.SetReadDeadline(time.Now().Add(handshakeTimeout)), receive(c, &a), c.SetReadDeadline(time.Time{}))
	if err == nil && a.Error != "" {
		err = errors.New(a.Error)
	}
	if err != nil {
		return nil, errors.Join(err, c.NetConn().Close())
	}
	return privateSide(c), nil
}
