package vip

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/helper/socket"
)

// Calls selects a TCP port whose connections go to the host's nginx, which balances their requests.
type Calls struct {
	Port int `json:"port"`
	// Refuse refuses new connections, so that a caller that waits for the port does not get nginx's errors.
	Refuse bool `json:"refuse,omitempty"`
	// Starting treats nginx as unreachable, because it has no instance yet. Services that need each other to
	// become ready would otherwise never start.
	Starting bool `json:"starting,omitempty"`
}

const (
	// nginxWait is how long an nginx may be unreachable before new connections go directly to the targets. They then
	// stay with one instance, so a restart of nginx is worth a wait.
	nginxWait = 3 * time.Second
	// nginxRetry is the interval between the attempts to reach nginx.
	nginxRetry = 20 * time.Millisecond
	// endDelay is how long the end of a caller's data is held back while a response is due. nginx drops a request
	// whose caller has closed the connection, but a server would still get it.
	endDelay = 500 * time.Millisecond
	// copyBuffer is the size of the buffer for each direction of a connection.
	copyBuffer = 16 << 10
)

// carrier copies the bytes of the connections to Calls.Port.
type carrier struct {
	dir string
	log *slog.Logger
	// running counts the goroutines, which end with the context of configure.
	running sync.WaitGroup
	// on listens on port, or is nil. Only configure uses them.
	on   net.Listener
	port int
	// release detaches on from its context.
	release func() bool

	mu        sync.Mutex
	config    Config
	addresses []netip.Prefix
	turn      int
	// failing is when nginx became unreachable, or zero.
	failing time.Time
}

// configure opens or closes the port. Open connections are unaffected.
func (k *carrier) configure(ctx context.Context, c Config, addresses []netip.Prefix) error {
	k.mu.Lock()
	k.config, k.addresses = c, addresses
	k.mu.Unlock()
	port := c.Calls.Port
	if c.Calls.Refuse {
		port = 0
	}
	if port == k.port {
		return nil
	}
	if k.on != nil {
		k.release()
		err := k.on.Close()
		if k.on, k.port = nil, 0; err != nil {
			return fmt.Errorf("close the port for calls: %w", err)
		}
	}
	if port == 0 {
		return nil
	}
	on, err := new(net.ListenConfig).Listen(ctx, "tcp", ":"+strconv.Itoa(port))
	if err != nil {
		return fmt.Errorf("listen for calls: %w", err)
	}
	k.on, k.port = on, port
	k.release = context.AfterFunc(ctx, func() { _ = on.Close() })
	k.running.Go(func() { k.accept(ctx, on) })
	return nil
}

// accept returns once the listener is closed.
func (k *carrier) accept(ctx context.Context, on net.Listener) {
	for {
		c, err := socket.Accept(ctx, on, k.log)
		if err != nil {
			return
		}
		k.running.Go(func() { k.carry(ctx, c.(*net.TCPConn)) })
	}
}

func (k *carrier) carry(ctx context.Context, caller *net.TCPConn) {
	at := caller.LocalAddr().(*net.TCPAddr).AddrPort()
	server, err := k.awaitNginx(ctx, int(at.Port()))
	if err != nil {
		server, err = k.dialTarget(ctx, at)
	}
	if err != nil {
		k.log.DebugContext(ctx, "cannot forward a connection", "err", err)
		reset(caller)
		return
	}
	join(ctx, caller, server)
}

// awaitNginx returns a connection to nginx. It waits only at the start of an outage, and only while the port leads to nginx.
func (k *carrier) awaitNginx(ctx context.Context, port int) (*net.TCPConn, error) {
	for {
		c, err := k.tryNginx(ctx)
		if !k.mayWait(ctx, port, err) || ctxtime.Sleep(ctx, nginxRetry) != nil {
			return c, err
		}
	}
}

func (k *carrier) tryNginx(ctx context.Context) (*net.TCPConn, error) {
	k.mu.Lock()
	starting := k.config.Calls.Starting
	k.mu.Unlock()
	if starting {
		return nil, errors.New("no instance is ready")
	}
	return dialNginx(ctx, k.dir)
}

// mayWait records the outcome of an attempt to reach nginx, and reports whether to try again.
func (k *carrier) mayWait(ctx context.Context, port int, err error) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if err == nil {
		k.failing = time.Time{}
		return false
	}
	if k.failing.IsZero() {
		k.failing = time.Now()
		k.log.WarnContext(ctx, "nginx cannot serve calls, which will go directly to the instances", "err", err)
	}
	return k.config.Calls.Port == port && time.Since(k.failing) < nginxWait
}

// dialTarget connects to the first target that accepts a connection.
func (k *carrier) dialTarget(ctx context.Context, at netip.AddrPort) (*net.TCPConn, error) {
	failure := errors.New("the service has no instance")
	d := net.Dialer{Timeout: connectTimeout}
	for _, to := range k.targetsInTurn(at.Addr().Unmap(), int(at.Port())) {
		c, err := d.DialContext(ctx, "tcp", netip.AddrPortFrom(to, at.Port()).String())
		if err == nil {
			return c.(*net.TCPConn), nil
		}
		failure = err
	}
	return nil, failure
}

// targetsInTurn returns the targets' addresses on the network of own, starting with the one whose turn it is.
func (k *carrier) targetsInTurn(own netip.Addr, port int) (all []netip.Addr) {
	k.mu.Lock()
	defer k.mu.Unlock()
	targets := k.config.TCP
	if n := slices.IndexFunc(k.config.Ports, func(p Port) bool { return p.Port == port }); n >= 0 {
		targets = k.config.Ports[n].Targets
	}
	network := slices.IndexFunc(k.addresses, func(p netip.Prefix) bool { return p.Addr() == own })
	if network < 0 {
		return nil
	}
	k.turn++
	for n := range targets {
		target := targets[(k.turn+n)%len(targets)]
		if at := slices.IndexFunc(target, k.addresses[network].Contains); at >= 0 {
			all = append(all, target[at])
		}
	}
	return all
}

// join copies data in both directions until both have ended. A failure on either side resets the other, so that a
// partial message is never mistaken for a complete one.
func join(ctx context.Context, caller, server *net.TCPConn) {
	defer caller.Close()
	defer server.Close()
	abort := func() {
		reset(caller)
		reset(server)
	}
	defer context.AfterFunc(ctx, abort)()
	var isResponseDue atomic.Bool
	untilServerEnds, serverEnded := context.WithCancel(ctx)
	var requests sync.WaitGroup
	requests.Go(func() {
		if !pass(server, caller, func() { isResponseDue.Store(true) }) {
			return
		}
		if isResponseDue.Load() {
			_ = ctxtime.Sleep(untilServerEnds, endDelay)
		}
		endWrites(server)
	})
	if pass(caller, server, func() { isResponseDue.Store(false) }) {
		endWrites(caller)
	}
	serverEnded()
	requests.Wait()
}

// pass copies one direction, and reports whether it has ended without a failure. It calls got before each write.
func pass(to, from *net.TCPConn, got func()) (hasEnded bool) {
	// io.Copy would hold two kernel pipes for each idle connection.
	buffer := make([]byte, copyBuffer)
	for {
		n, err := from.Read(buffer)
		if errors.Is(err, io.EOF) {
			return true
		}
		if err != nil {
			reset(to)
			return false
		}
		got()
		if _, err := to.Write(buffer[:n]); err != nil {
			// The other direction still forwards a response that came before the failure.
			return false
		}
	}
}

// endWrites fails only if the peer is gone, which the other direction forwards.
func endWrites(c *net.TCPConn) { _ = c.CloseWrite() }

// reset closes a connection with a reset. It fails only if the connection is already closed.
func reset(c *net.TCPConn) { _ = errors.Join(c.SetLinger(0), c.Close()) }
