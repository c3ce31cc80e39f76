package network

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"

	"github.com/supervisord/supervisord/internal/helper/socket"
)

// This file finds the instance that has opened a TCP connection.
//
// It follows the connection back through load balancers, local proxies and gateways, and accepts only a
// socket that is open in the instance's own network namespace. An address is not enough, because a new
// container may have the address of a container whose connections the server still holds.

// Owner is an instance's container or a helper container on this host.
type Owner struct {
	Addresses []netip.Addr
	// Instance and PID are set for an instance, and Dir is set for a helper.
	Instance string
	PID      int
	Dir      string
}

// OwnerFinder traces connections on one host. It is safe for concurrent use.
type OwnerFinder struct {
	Containers func() []Owner
	// Sockets returns the established connections of a process's container, each with its local end first.
	Sockets func(pid int) ([]socket.Conn, error)
	// Ask is socket.AskOrigin.
	Ask func(ctx context.Context, dir string, out []socket.Conn) ([]socket.Hop, error)
	// Remote calls Owners on the host with a server ID.
	Remote func(ctx context.Context, server string, conns []socket.Conn) ([]string, error)
}

// maxHops allows for a load balancer, a local proxy and a gateway.
const maxHops = 3

// Clients maps the addresses of an instance's clients to the IDs of their instances. It omits the
// clients that it cannot trace. The result is valid even if there is an error.
func (f OwnerFinder) Clients(ctx context.Context, instance string, port int, clients []netip.AddrPort) (map[netip.AddrPort]string, error) {
	all := f.Containers()
	at := slices.IndexFunc(all, func(k Owner) bool { return k.Instance == instance })
	if at < 0 {
		return nil, fmt.Errorf("%s is not running", instance)
	}
	sockets, err := f.Sockets(all[at].PID)
	if err != nil {
		return nil, fmt.Errorf("list the connections of %s: %w", instance, err)
	}
	accepted := map[netip.AddrPort][]socket.Conn{}
	for _, s := range sockets {
		if s = socket.PlainAddress(s); int(s[0].Port()) == port {
			accepted[s[1]] = append(accepted[s[1]], socket.Conn{s[1], s[0]})
		}
	}
	var conns []socket.Conn
	for _, client := range clients {
		if len(accepted[client]) == 1 {
			conns = append(conns, accepted[client][0])
		}
	}
	ids, err := f.trace(ctx, conns, maxHops, true)
	found := map[netip.AddrPort]string{}
	for n, id := range ids {
		if id != "" {
			found[conns[n][0]] = id
		}
	}
	return found, err
}

// Owners returns the ID of the instance on this host behind each connection, or "" if there is none.
func (f OwnerFinder) Owners(ctx context.Context, conns []socket.Conn) ([]string, error) {
	ids, err := f.trace(ctx, conns, maxHops, false)
	if slices.ContainsFunc(ids, func(id string) bool { return id != "" }) {
		// A response cannot have both. The caller repeats the other connections, and then gets the error.
		return ids, nil
	}
	return ids, err
}

// trace returns an instance ID or "" for each connection. It continues on other hosts if remote is set.
func (f OwnerFinder) trace(ctx context.Context, conns []socket.Conn, hopsLeft int, remote bool) ([]string, error) {
	ids := make([]string, len(conns))
	var hops []socket.Hop
	var errs []error
	for _, k := range f.Containers() {
		own := slices.DeleteFunc(slices.Clone(conns), func(c socket.Conn) bool { return !slices.Contains(k.Addresses, c[0].Addr()) })
		switch {
		case len(own) == 0:
		case k.Instance != "":
			sockets, err := f.Sockets(k.PID)
			if err != nil {
				errs = append(errs, fmt.Errorf("list the connections of %s: %w", k.Instance, err))
			}
			for _, s := range sockets {
				if n := slices.Index(conns, socket.PlainAddress(s)); n >= 0 {
					ids[n] = k.Instance
				}
			}
		case hopsLeft > 0:
			found, err := f.Ask(ctx, k.Dir, own)
			hops = append(hops, found...)
			errs = append(errs, err)
		}
	}
	byServer := map[string][]socket.Hop{}
	for _, h := range hops {
		if h.In[0].IsValid() && slices.Contains(conns, h.Out) && (remote || h.Server == "") {
			byServer[h.Server] = append(byServer[h.Server], h)
		}
	}
	// An unreachable host must not use up the time of the others.
	var asking sync.WaitGroup
	var mu sync.Mutex
	for server, hops := range byServer {
		asking.Go(func() {
			found, err := f.follow(ctx, server, hops, hopsLeft-1, remote)
			mu.Lock()
			defer mu.Unlock()
			errs = append(errs, err)
			for n, id := range found[:min(len(found), len(hops))] {
				ids[slices.Index(conns, hops[n].Out)] = id
			}
		})
	}
	asking.Wait()
	return ids, errors.Join(errs...)
}

// follow traces the clients of hops, which are all on one host.
func (f OwnerFinder) follow(ctx context.Context, server string, hops []socket.Hop, hopsLeft int, remote bool) ([]string, error) {
	var conns []socket.Conn
	for _, h := range hops {
		conns = append(conns, h.In)
	}
	if server == "" {
		return f.trace(ctx, conns, hopsLeft, remote)
	}
	return f.Remote(ctx, server, conns)
}
