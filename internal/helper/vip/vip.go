// Package vip balances connections across the instances of a service with nftables rules.
//
// The rules live in the network namespace of a container that has the service's DNS names.
// The kernel forwards every packet, so all ports and protocols work and connections do not
// depend on any process. The container's process only applies the configuration that the
// daemon sends. It starts with no targets, because addresses from an earlier run may belong
// to other containers by now.
//
// The exception is the port of [Calls], whose connections the process carries to the host's nginx.
package vip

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
	"reflect"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/helper/socket"
)

// Version is incremented by changes that are incompatible with running load balancers,
// which are then replaced.
const Version = 1

// Target holds a container's addresses. A client reaches the address on its own network.
type Target []netip.Addr

// Config lists the targets, which get new connections in turn. A target that is listed
// twice gets twice the share. Without targets, connections are refused.
type Config struct {
	// Ports overrides TCP for individual ports.
	Ports []Port   `json:"ports,omitempty"`
	TCP   []Target `json:"tcp,omitempty"`
	// Other applies to UDP and all remaining protocols.
	Other []Target `json:"other,omitempty"`
	// Calls overrides the targets of one TCP port while nginx is reachable.
	Calls Calls `json:"calls,omitzero"`
}

// Port lists the targets of one TCP port.
type Port struct {
	Port    int      `json:"port"`
	Targets []Target `json:"targets"`
}

type response struct {
	Addresses []netip.Prefix `json:"addresses"`
	Error     string         `json:"error,omitempty"`
}

// ErrRules is wrapped by the error of a load balancer that runs but cannot apply its rules.
var ErrRules = errors.New("the kernel rejected the load balancer's rules")

const (
	socketName = "vip.sock"
	timeout    = 10 * time.Second
	maxMessage = 16 << 20
)

// Apply sends a configuration to the load balancer that uses dir. It returns the load
// balancer's addresses once the configuration is active.
func Apply(ctx context.Context, dir string, c Config) (addresses []netip.Prefix, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var d net.Dialer
	conn, err := d.DialContext(ctx, "unix", filepath.Join(dir, socketName))
	if err != nil {
		return nil, fmt.Errorf("configure a load balancer: %w", err)
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	defer stop()
	var r response
	if err = json.NewEncoder(conn).Encode(c); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxMessage)).Decode(&r)
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("configure a load balancer: %w", err)
	case r.Error != "":
		return nil, fmt.Errorf("%w: %s", ErrRules, r.Error)
	}
	return r.Addresses, nil
}

// Serve applies the configurations that Apply sends to the caller's network namespace, until
// ctx is canceled.
func Serve(ctx context.Context, dir string) error {
	on, err := listenUnix(ctx, filepath.Join(dir, socketName))
	if err != nil {
		return fmt.Errorf("control socket: %w", err)
	}
	defer on.Close()
	stop := context.AfterFunc(ctx, func() { _ = on.Close() })
	defer stop()
	b := balancer{calls: carrier{dir: dir, log: slog.Default()}}
	defer b.calls.running.Wait()
	var tracing sync.WaitGroup
	defer tracing.Wait()
	whileServing, cancel := context.WithCancel(ctx)
	defer cancel()
	tracing.Go(func() {
		// The load balancer works without this socket.
		if err := socket.ServeOrigins(whileServing, dir, slog.Default(), Hops); err != nil {
			slog.ErrorContext(ctx, "connections cannot be traced", "err", err)
		}
	})
	for {
		conn, err := socket.Accept(ctx, on, slog.Default())
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return fmt.Errorf("control socket: %w", err)
		}
		// The daemon notices a failed exchange and repeats it.
		_ = errors.Join(b.handle(whileServing, conn), conn.Close())
	}
}

func listenUnix(ctx context.Context, path string) (net.Listener, error) {
	// A killed process leaves its socket behind.
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return new(net.ListenConfig).Listen(ctx, "unix", path)
}

// balancer is the state of Serve.
type balancer struct {
	// active is nil until a configuration has been applied completely.
	active    *Config
	addresses []netip.Prefix
	calls     carrier
}

func (b *balancer) handle(ctx context.Context, conn net.Conn) error {
	if err := conn.SetDeadline(time.Now().Add(timeout)); err != nil {
		return err
	}
	var c Config
	if err := json.NewDecoder(io.LimitReader(conn, maxMessage)).Decode(&c); err != nil {
		return err
	}
	var r response
	if err := b.apply(ctx, c); err != nil {
		r.Error = err.Error()
	}
	r.Addresses = b.addresses
	return json.NewEncoder(conn).Encode(r)
}

func (b *balancer) apply(ctx context.Context, c Config) error {
	// The addresses change if the container is reconnected to a network.
	addresses, err := ownAddresses()
	if err != nil {
		return err
	}
	if b.active != nil && reflect.DeepEqual(*b.active, c) && slices.Equal(addresses, b.addresses) {
		return nil
	}
	// The process is idle between changes, and there is one for each service.
	defer debug.FreeOSMemory()
	b.active = nil
	b.addresses = addresses
	// The port is open before the rules lead to it, and until they lead elsewhere.
	steps := []func() error{
		func() error { return install(addresses, c) },
		func() error { return b.calls.configure(ctx, c, addresses) },
	}
	if c.Calls.Port != 0 {
		slices.Reverse(steps)
	}
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	if err := forgetFlows(c); err != nil {
		return fmt.Errorf("clear connection tracking entries: %w", err)
	}
	b.active = &c
	return nil
}

func ownAddresses() ([]netip.Prefix, error) {
	all, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	var own []netip.Prefix
	for _, a := range all {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Addr().IsGlobalUnicast() {
			own = append(own, p)
		}
	}
	return own, nil
}

// Redirect sends new TCP connections for some ports of an address to another address.
type Redirect struct {
	From  netip.Addr `json:"from"`
	To    netip.Addr `json:"to"`
	Ports []int      `json:"ports"`
}

// Leg is the part of a forwarded connection between this network namespace and one of its ends.
type Leg struct{ Local, Peer netip.AddrPort }
