package balance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"strconv"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// This file finds the routes on which this host reaches its instances without Docker's
// userland proxy.
//
// The published address remains an instance's identity. Docker gives the address of a
// container that has exited to the next container, so a route is tied to the container's
// process and to its network interface. The process exits and the interface is deleted
// before Docker releases the address. Each user of a route checks that both exist, and
// therefore depends neither on Docker's events nor on a running daemon.
//
// An adopted container has no route. An nginx that cannot see the host's processes, as with
// hidepid, uses the published address.

const (
	// findTimeout limits how long the search for routes delays a health check or an
	// update of nginx. An instance without a route is reached at its published address.
	findTimeout = 500 * time.Millisecond
	// reuseDelay is the age at which a container may use the address of an earlier instance.
	// By then the access log has been read, so that instance's errors are not blamed on it.
	reuseDelay = 10 * time.Second
	// retention is how long an unused route is remembered for the access log.
	retention = 10 * time.Minute
)

// DirectNetwork is this host's network stack. [Kernel] implements it.
type DirectNetwork interface {
	// Interface connects to an address of a process's container, and returns the name of
	// the host's interface that leads to the container.
	Interface(ctx context.Context, pid int, address string) (string, error)
	// Exists reports whether a route's process and interface exist.
	Exists(lbconfig.DirectRoute) bool
}

// DirectRoutes holds the routes to this host's instances. It is safe for concurrent use.
type DirectRoutes struct {
	Host    string
	Network DirectNetwork
	Inspect func(ctx context.Context, id string) (agent.Container, error)
	Log     *slog.Logger

	mu sync.Mutex
	// byAddress maps a container's "IP:port" to its latest route.
	byAddress map[string]route
}

type route struct {
	lbconfig.DirectRoute
	container       string
	started, usedAt time.Time
}

// proxied reports whether connections to a published address may pass through the userland
// proxy. The kernel forwards other IPv4 addresses to the container itself, and keeps the
// host's address as the source, which applications may list as their trusted proxy.
func proxied(published string) bool {
	at, err := netip.ParseAddrPort(published)
	return err == nil && (at.Addr().IsLoopback() || at.Addr().Is6())
}

// DirectAddressOf returns the "IP:port" of a container's ingress port on its own network, or ""
// if the container needs no route or has no address.
func DirectAddressOf(k agent.Container) string {
	if !k.Running || k.IP == "" || k.Port == 0 || !proxied(k.Address) {
		return ""
	}
	return net.JoinHostPort(k.IP, strconv.Itoa(k.Port))
}

// To returns the route to a container. There is none until the application listens.
func (r *DirectRoutes) To(ctx context.Context, k agent.Container) (lbconfig.DirectRoute, bool) {
	if known, ok := r.known(k.ID); ok || DirectAddressOf(k) == "" {
		return known, ok
	}
	if err := r.find(ctx, k); err != nil {
		r.Log.DebugContext(ctx, "using the published port", "instance", k.Name, "err", err)
	}
	return r.known(k.ID)
}

// All returns the routes to this host's instances that nginx may send requests to.
func (r *DirectRoutes) All(ctx context.Context, c state.Cluster) []lbconfig.DirectRoute {
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	var all []lbconfig.DirectRoute
	for _, i := range c.OnHost(r.Host) {
		if !proxied(i.Address) || (i.Phase != state.Ready && i.Phase != state.Draining) {
			continue
		}
		found, ok := r.known(i.Container)
		if !ok && i.Phase == state.Ready && i.Role.Routed() {
			k, err := r.Inspect(ctx, i.Container)
			if err != nil {
				r.Log.DebugContext(ctx, "using the published port", "instance", i.Name, "err", err)
				continue
			}
			found, ok = r.To(ctx, k)
		}
		if ok {
			all = append(all, found)
		}
	}
	return all
}

// known returns a container's route if it is still valid.
func (r *DirectRoutes) known(container string) (lbconfig.DirectRoute, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for address, known := range r.byAddress {
		if known.container == container && r.Network.Exists(known.DirectRoute) {
			known.usedAt = time.Now()
			r.byAddress[address] = known
			return known.DirectRoute, true
		}
	}
	return lbconfig.DirectRoute{}, false
}

// find records the route to a container.
func (r *DirectRoutes) find(ctx context.Context, k agent.Container) error {
	address := DirectAddressOf(k)
	r.mu.Lock()
	previous, reused := r.byAddress[address]
	r.mu.Unlock()
	if reused && previous.container != k.ID && time.Since(k.StartedAt).Abs() < reuseDelay {
		return fmt.Errorf("%s belonged to another instance until recently", address)
	}
	ctx, cancel := context.WithTimeout(ctx, findTimeout)
	defer cancel()
	name, err := r.Network.Interface(ctx, k.PID, address)
	if err != nil {
		return err
	}
	// The interface is the container's only if the container had the address throughout.
	after, err := r.Inspect(ctx, k.ID)
	if err != nil {
		return err
	}
	if after.PID != k.PID || DirectAddressOf(after) != address {
		return errors.New("the container has exited or changed its address")
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.byAddress == nil {
		r.byAddress = map[string]route{}
	}
	maps.DeleteFunc(r.byAddress, func(_ string, old route) bool {
		return time.Since(old.usedAt) > retention && !r.Network.Exists(old.DirectRoute)
	})
	r.byAddress[address] = route{
		Published: k.Address, Address: address, PID: k.PID, Interface: name,
		container: k.ID, started: k.StartedAt, usedAt: time.Now(),
	}
	return nil
}
