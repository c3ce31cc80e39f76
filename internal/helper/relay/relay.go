package relay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/helper/socket"
)

// Options configures a relay.
type Options struct {
	// Dir holds the relay's configuration and status socket. Identity is the
	// directory of this host's certificate.
	Dir, Identity string
	// Listen is a gateway's address. It is empty for a local proxy.
	Listen string
	// Bind is the IP that a local proxy listens on, or "" for all.
	Bind string
	// Tunnel makes the relay serve Config.Forwards. Identity and Listen are then optional.
	Tunnel bool
	Log    *slog.Logger
}

// errStaleRules means that the kernel may still forward connections to a replaced instance.
var errStaleRules = errors.New("stop forwarding to a replaced instance")

// Run runs a relay until ctx is canceled and its open connections have closed. If Run fails for
// another reason, the process must exit.
func Run(ctx context.Context, o Options) error {
	if o.Tunnel {
		return runTunnel(ctx, o)
	}
	t, err := newTrust(o.Identity)
	if err != nil {
		return err
	}
	stats := &stats{}
	status, err := listenStatus(ctx, o.Dir)
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return t.follow(ctx, o.Log) })
	serveOrigins := func(list func() ([]socket.Hop, error)) {
		g.Go(func() error {
			// The relay works without this socket.
			if err := socket.ServeOrigins(ctx, o.Dir, o.Log, list); err != nil {
				o.Log.ErrorContext(ctx, "connections cannot be traced", "err", err)
			}
			return nil
		})
	}
	if o.Listen != "" {
		on, err := listen(ctx, o.Listen)
		if err != nil {
			return errors.Join(fmt.Errorf("listen for other hosts: %w", err), status.Close())
		}
		gate := newGateway(t, o.Log, stats)
		gate.dir = o.Dir
		serveOrigins(func() ([]socket.Hop, error) { return stats.forwarded(), nil })
		g.Go(func() error { return follow(ctx, o.Dir, o.Log, gate.apply) })
		g.Go(func() error { return gate.serve(ctx, on) })
		g.Go(func() error { return serveStatus(ctx, status, o.Log, stats.status) })
		return g.Wait()
	}
	s := newStandIn(o.Bind, t, o.Log, stats)
	direct := &directPath{log: o.Log}
	serveOrigins(func() ([]socket.Hop, error) { return direct.hops(stats) })
	apply := func(c Config) {
		s.apply(ctx, c)
		if err := direct.apply(ctx, c); err != nil {
			g.Go(func() error { return fmt.Errorf("%w: %w", errStaleRules, err) })
		}
	}
	g.Go(func() error { return follow(ctx, o.Dir, o.Log, apply) })
	g.Go(func() error {
		return serveStatus(ctx, status, o.Log, func() Status { return direct.addTo(ctx, s.status()) })
	})
	err = g.Wait()
	if failed := direct.close(ctx); failed != nil {
		o.Log.ErrorContext(ctx, "cannot close the forwarded connections", "err", failed)
	}
	s.close()
	// Docker restarts the proxy in a new network namespace, without the stale rules. A pooled
	// connection would delay that indefinitely.
	if !errors.Is(err, errStaleRules) {
		s.running.Wait()
	}
	return err
}

func (s *standIn) status() Status {
	out := s.stats.status()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.warming {
		out.Ports = slices.Sorted(maps.Keys(s.listeners))
	}
	for _, id := range slices.Sorted(maps.Keys(s.endpoints)) {
		e := s.endpoints[id]
		out.Endpoints = append(out.Endpoints, EndpointStatus{Instance: id, Open: e.open, Problem: e.why})
	}
	return out
}

func listenStatus(ctx context.Context, dir string) (net.Listener, error) {
	path := filepath.Join(dir, statusSocket)
	// A killed relay leaves its socket behind.
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("status socket: %w", err)
	}
	var l net.ListenConfig
	on, err := l.Listen(ctx, "unix", path)
	if err != nil {
		return nil, fmt.Errorf("status socket: %w", err)
	}
	return on, nil
}

// serveStatus sends the status to each connection.
func serveStatus(ctx context.Context, on net.Listener, log *slog.Logger, status func() Status) error {
	stop := context.AfterFunc(ctx, func() { _ = on.Close() })
	defer stop()
	for {
		c, err := socket.Accept(ctx, on, log)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			return fmt.Errorf("status socket: %w", err)
		}
		// The daemon reads the status immediately. Do not wait for a slow
		// reader.
		_ = errors.Join(c.SetDeadline(time.Now().Add(time.Second)), json.NewEncoder(c).Encode(status()), c.Close())
	}
}

// Ask returns the status of the relay that uses dir.
func Ask(ctx context.Context, dir string) (s Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	path := filepath.Join(dir, statusSocket)
	var d net.Dialer
	c, err := d.DialContext(ctx, "unix", path)
	if err != nil {
		return s, fmt.Errorf("query a relay: %w", errors.New(strings.TrimPrefix(err.Error(), "dial unix ")))
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	if err := errors.Join(c.SetDeadline(time.Now().Add(time.Second)), json.NewDecoder(c).Decode(&s)); err != nil {
		return s, fmt.Errorf("query a relay: %w", err)
	}
	return s, nil
}
