package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"
)

// Server limits. Streams are unbounded, so each write to a stream has its own
// timeout.
const (
	// sendTimeout is the timeout for writing a response.
	sendTimeout      = time.Minute
	readHeaderWithin = 5 * time.Second
	readWithin       = 15 * time.Second
	idleWithin       = 2 * time.Minute
	maxHeader        = 64 << 10
	// shutdownWithin is the grace period for in-flight requests when the server
	// stops.
	shutdownWithin = 5 * time.Second
	// maxConns limits the concurrent connections per listener, and maxConnsEach
	// limits those from one address. Callers must never exhaust the daemon's
	// file descriptors, which are limited to 1024 in a plain shell.
	maxConns     = 256
	maxConnsEach = 64
)

// Bounded returns a listener that closes connections beyond maxConns in total
// or maxConnsEach per address. Unix socket connections have no address, so only
// the total limit applies to them.
func Bounded(l net.Listener) net.Listener {
	each := maxConnsEach
	if l.Addr().Network() == "unix" {
		each = maxConns
	}
	return &bounded{l, quota{most: maxConns, mostEach: each}}
}

type bounded struct {
	net.Listener
	open quota
}

// Accept implements net.Listener.
func (b *bounded) Accept() (net.Conn, error) {
	for {
		c, err := b.Listener.Accept()
		if err != nil {
			return nil, err
		}
		from := addressOf(c.RemoteAddr().String())
		if b.open.take(from) {
			return &boundedConn{Conn: c, left: sync.OnceFunc(func() { b.open.leave(from) })}, nil
		}
		_ = c.Close()
	}
}

type boundedConn struct {
	net.Conn
	left func()
}

// Close implements net.Conn.
func (c *boundedConn) Close() error {
	c.left()
	return c.Conn.Close()
}

// quota counts open connections or streams, in total and per address.
type quota struct {
	most, mostEach int

	mu    sync.Mutex
	total int
	each  map[string]int
}

// take reserves a slot for an address. It returns false if a limit has been
// reached.
func (q *quota) take(from string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.total >= q.most || q.each[from] >= q.mostEach {
		return false
	}
	if q.each == nil {
		q.each = map[string]int{}
	}
	q.total++
	q.each[from]++
	return true
}

func (q *quota) leave(from string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.total--
	if q.each[from]--; q.each[from] == 0 {
		delete(q.each, from)
	}
}

// Serve serves a handler on a listener until the context is done, then waits
// for in-flight requests and closes the listener. It returns nil after a clean
// shutdown. The handler's Options.Stopping should be closed when the same
// context is done. Otherwise, streams are closed only after 5s.
func Serve(ctx context.Context, l net.Listener, h http.Handler, log *slog.Logger) error {
	server := &http.Server{
		Handler:           h,
		ConnContext:       withPeer,
		ReadHeaderTimeout: readHeaderWithin,
		ReadTimeout:       readWithin,
		IdleTimeout:       idleWithin,
		MaxHeaderBytes:    maxHeader,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelWarn),
	}
	served := make(chan error, 1)
	var serving sync.WaitGroup
	serving.Go(func() { served <- server.Serve(l) })
	defer serving.Wait()
	select {
	case err := <-served:
		return fmt.Errorf("serve %s: %w", l.Addr(), err)
	case <-ctx.Done():
	}
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownWithin)
	defer cancel()
	err := server.Shutdown(bounded)
	if errors.Is(err, context.DeadlineExceeded) {
		// Close the remaining connections.
		err = server.Close()
	}
	if err != nil {
		return fmt.Errorf("stop serving %s: %w", l.Addr(), err)
	}
	return nil
}
