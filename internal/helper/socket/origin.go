package socket

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// This file lets the daemon ask a relay or a load balancer for whom it has opened a connection.

// Conn is a TCP connection: the client's address, and then the server's.
type Conn = [2]netip.AddrPort

// OriginBetween returns the connection between two TCP addresses.
func OriginBetween(client, server net.Addr) Conn {
	return PlainAddress(Conn{client.(*net.TCPAddr).AddrPort(), server.(*net.TCPAddr).AddrPort()})
}

// PlainAddress converts IPv4-mapped addresses, so that both ends of a connection describe it in the same way.
func PlainAddress(c Conn) Conn {
	for n, end := range c {
		c[n] = netip.AddrPortFrom(end.Addr().Unmap(), end.Port())
	}
	return c
}

// Hop is a forwarded connection.
type Hop struct {
	// In is the connection of the client, and Out is the connection that was opened for it.
	In  Conn `json:"in"`
	Out Conn `json:"out"`
	// Server is the ID of the host on which In exists, or "" for this host.
	Server string `json:"server,omitempty"`
}

type response struct {
	Hops  []Hop  `json:"hops"`
	Error string `json:"error,omitempty"`
}

const (
	socketName = "via.sock"
	timeout    = 2 * time.Second
	maxMessage = 4 << 20
)

// ServeOrigins responds to Ask until ctx is canceled. list returns the open connections.
func ServeOrigins(ctx context.Context, dir string, log *slog.Logger, list func() ([]Hop, error)) error {
	path := filepath.Join(dir, socketName)
	// A killed process leaves its socket behind.
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("origin socket: %w", err)
	}
	on, err := new(net.ListenConfig).Listen(ctx, "unix", path)
	if err != nil {
		return fmt.Errorf("origin socket: %w", err)
	}
	// A relay that is stopping must not remove the socket of its replacement.
	on.(*net.UnixListener).SetUnlinkOnClose(false)
	defer on.Close()
	defer context.AfterFunc(ctx, func() { _ = on.Close() })()
	for {
		c, err := Accept(ctx, on, log)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("origin socket: %w", err)
		}
		// The daemon notices a failed exchange and repeats it.
		_ = errors.Join(respond(c, list), c.Close())
	}
}

func respond(c net.Conn, list func() ([]Hop, error)) error {
	var wanted []Conn
	if err := errors.Join(c.SetDeadline(time.Now().Add(timeout)), json.NewDecoder(io.LimitReader(c, maxMessage)).Decode(&wanted)); err != nil {
		return err
	}
	hops, err := list()
	if err != nil {
		return json.NewEncoder(c).Encode(response{Error: err.Error()})
	}
	return json.NewEncoder(c).Encode(response{Hops: slices.DeleteFunc(hops, func(h Hop) bool { return !slices.Contains(wanted, h.Out) })})
}

// AskOrigin returns the hops behind the connections that the helper in dir has opened. It omits the other connections.
func AskOrigin(ctx context.Context, dir string, out []Conn) ([]Hop, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c, err := new(net.Dialer).DialContext(ctx, "unix", filepath.Join(dir, socketName))
	if err != nil {
		return nil, fmt.Errorf("query a helper container, which may be from an earlier version: %w", err)
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	var r response
	if err = json.NewEncoder(c).Encode(out); err == nil {
		err = json.NewDecoder(io.LimitReader(c, maxMessage)).Decode(&r)
	}
	if err == nil && r.Error != "" {
		err = errors.New(r.Error)
	}
	if err != nil {
		return nil, fmt.Errorf("query the helper container in %s: %w", dir, err)
	}
	return r.Hops, nil
}
