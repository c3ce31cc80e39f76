package wire

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	headerWithin   = 5 * time.Second
	idleFor        = 2 * time.Minute
	shutdownWithin = time.Second
	maxHeader      = 16 << 10
	// Joining hosts are not authenticated yet, so they get shorter timeouts and
	// connection limits. The per-address limit prevents one client from locking
	// out the others.
	joinReadWithin  = 10 * time.Second
	joinWriteWithin = time.Minute
	joinIdleFor     = 5 * time.Second
	maxJoining      = 32
	maxJoiningEach  = 8
	// admissionTimeout is the dial timeout for joining. It is longer than
	// dialTimeout because an operator is waiting for the result.
	admissionTimeout = 5 * time.Second
)

// Serve serves other servers with rpc and joining hosts with join until the
// context is done, and then returns its error. It may be called only once.
func (w *Wire) Serve(ctx context.Context, rpc, join http.Handler) error {
	forServers := w.server(rpc)
	forServers.IdleTimeout = idleFor
	forJoining := w.server(join)
	forJoining.ReadTimeout = joinReadWithin
	forJoining.WriteTimeout = joinWriteWithin
	forJoining.IdleTimeout = joinIdleFor
	forJoining.ConnState = limitConns(maxJoining, maxJoiningEach)

	g, ctx := errgroup.WithContext(ctx)
	serve := func(on *queue, s *http.Server) {
		g.Go(func() error {
			err := s.Serve(on)
			if errors.Is(err, http.ErrServerClosed) {
				return nil
			}
			// Once the context is done, it does not matter that the port was
			// closed before the server noticed.
			if ctx.Err() != nil {
				return ctx.Err()
			}
			return err
		})
		g.Go(func() error {
			<-ctx.Done()
			end, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownWithin)
			defer cancel()
			if s.Shutdown(end) != nil {
				// Do not wait any longer for requests in progress.
				return errors.Join(ctx.Err(), s.Close())
			}
			return ctx.Err()
		})
	}
	serve(w.rpc, forServers)
	serve(w.join, forJoining)
	return g.Wait()
}

func (w *Wire) server(h http.Handler) *http.Server {
	return &http.Server{
		Handler: h, ReadHeaderTimeout: headerWithin, MaxHeaderBytes: maxHeader,
		ConnContext: withPeer,
		ErrorLog:    slog.NewLogLogger(w.options.Log.Handler(), slog.LevelDebug),
	}
}

// limitConns returns a ConnState hook that closes connections beyond a total limit and
// a per-address limit.
func limitConns(most, mostEach int) func(net.Conn, http.ConnState) {
	var mu sync.Mutex
	open := map[net.Conn]string{}
	each := map[string]int{}
	return func(c net.Conn, s http.ConnState) {
		mu.Lock()
		from, counted := open[c]
		refused := false
		switch {
		case s == http.StateNew:
			from = hostOf(c)
			if refused = len(open) >= most || each[from] >= mostEach; !refused {
				open[c] = from
				each[from]++
			}
		case counted && (s == http.StateClosed || s == http.StateHijacked):
			delete(open, c)
			if each[from]--; each[from] == 0 {
				delete(each, from)
			}
		}
		mu.Unlock()
		if refused {
			_ = c.Close()
		}
	}
}

// peerKey is the context key for the calling server's ID.
type peerKey struct{}

func withPeer(ctx context.Context, c net.Conn) context.Context {
	if c, ok := c.(*conn); ok && c.peer != (Peer{}) {
		return context.WithValue(ctx, peerKey{}, c.peer.Server)
	}
	return ctx
}

// Caller returns the ID of the calling server, or "" for a joining host.
func Caller(r *http.Request) string {
	id, _ := r.Context().Value(peerKey{}).(string)
	return id
}

// Client returns an HTTP client for the other servers. URLs have the form
// "http://IP:port/path", but connections use TLS with this server's
// certificate. Dial errors are the network's errors wrapped in a *url.Error.
// Only the caller's context limits the response time.
func (w *Wire) Client() *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			return w.dial(ctx, address, protoRPC)
		},
		MaxIdleConnsPerHost: 4, IdleConnTimeout: idleFor / 2, DisableCompression: true,
	}}
}

// AdmissionClient returns an HTTP client for a joining host, for URLs of the
// form "http://IP:port/path". It connects only to servers whose CA has the
// given fingerprint, and uses a new connection for each call.
func AdmissionClient(fingerprint string) *http.Client {
	return &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, admissionTimeout)
			defer cancel()
			d := tls.Dialer{NetDialer: dialer(), Config: admission(fingerprint)}
			return d.DialContext(ctx, "tcp", address)
		},
		DisableKeepAlives: true, DisableCompression: true,
	}}
}
