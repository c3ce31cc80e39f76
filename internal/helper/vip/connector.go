package vip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/helper/socket"
)

// nginx accepts calls only on the host's loopback interface, so that it opens no port and needs no rule in the host's
// firewall. A load balancer cannot connect there. Its connector, a container in the host's network namespace, opens
// each connection and hands it over. The connector carries no data, and can be replaced at any time.

const (
	connectorSocket = "out.sock"
	// connectTimeout is the timeout for each step of opening a connection on this host.
	connectTimeout = time.Second
)

// Connect opens connections to nginx for the load balancer that uses dir, until ctx is canceled. They also come from
// the address of nginx.
func Connect(ctx context.Context, dir string, nginx netip.AddrPort, log *slog.Logger) error {
	on, err := listenUnix(ctx, filepath.Join(dir, connectorSocket))
	if err != nil {
		return fmt.Errorf("connector socket: %w", err)
	}
	defer on.Close()
	defer context.AfterFunc(ctx, func() { _ = on.Close() })()
	dialer := net.Dialer{Timeout: connectTimeout, LocalAddr: &net.TCPAddr{IP: nginx.Addr().AsSlice()}, Control: deferPort}
	var requests sync.WaitGroup
	defer requests.Wait()
	for {
		c, err := socket.Accept(ctx, on, log)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("connector socket: %w", err)
		}
		requests.Go(func() {
			defer c.Close()
			// The load balancer reports that it got no connection.
			_ = connectOnRequest(ctx, c.(*net.UnixConn), &dialer, nginx)
		})
	}
}

// connectOnRequest waits for one byte first, which [CheckConnector] does not send.
func connectOnRequest(ctx context.Context, c *net.UnixConn, dialer *net.Dialer, nginx netip.AddrPort) error {
	if err := c.SetDeadline(time.Now().Add(2 * connectTimeout)); err != nil {
		return err
	}
	if _, err := c.Read(make([]byte, 1)); err != nil {
		return err
	}
	opened, err := dialer.DialContext(ctx, "tcp", nginx.String())
	if err != nil {
		return err
	}
	return socket.Send(c, opened.(*net.TCPConn))
}

// CheckConnector returns an error unless the connector that uses dir is running.
func CheckConnector(ctx context.Context, dir string) error {
	c, err := dialConnector(ctx, dir)
	if err != nil {
		return err
	}
	return c.Close()
}

func dialConnector(ctx context.Context, dir string) (*net.UnixConn, error) {
	d := net.Dialer{Timeout: connectTimeout}
	c, err := d.DialContext(ctx, "unix", filepath.Join(dir, connectorSocket))
	if err != nil {
		return nil, fmt.Errorf("reach the connector: %w", err)
	}
	return c.(*net.UnixConn), nil
}

// dialNginx returns a connection from the connector that uses dir.
func dialNginx(ctx context.Context, dir string) (*net.TCPConn, error) {
	c, err := dialConnector(ctx, dir)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	_, err = c.Write([]byte{0})
	opened, missing := socket.Receive(c, connectTimeout)
	if missing != nil {
		return nil, fmt.Errorf("connect to nginx: %w", errors.Join(err, missing))
	}
	return opened, nil
}
