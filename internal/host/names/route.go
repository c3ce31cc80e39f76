package names

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/helper/vip"
	"github.com/supervisord/supervisord/internal/state"
)

// rank orders the members of a service. Connections go to the members with the lowest rank.
type rank int

const (
	healthy rank = iota
	// Unhealthy instances are used if all are unhealthy, since one may still work.
	unhealthy
	// A draining instance keeps a port until a ready instance listens on it. An instance
	// without a health check is ready as soon as its process starts.
	draining
	// Starting instances are used if none is ready. Services that need each other to
	// become ready would otherwise never start.
	starting
	// A local proxy that reaches no instance holds the connections for a while.
	holding
)

// member is an instance on this host or the local proxy.
type member struct {
	target vip.Target
	ports  []int
	rank   rank
	// remote is the number of instances that a local proxy stands for, and 0 for an instance.
	remote int
	// expected is set for a local proxy that has ready instances but cannot reach them yet.
	expected bool
}

// maxPorts limits the ports that get a rule of their own.
const maxPorts = 64

// configure returns the configuration for a service's members.
func configure(members []member) vip.Config {
	c := vip.Config{
		TCP:   best(members, func(m member) bool { return m.rank != draining }),
		Other: best(members, func(m member) bool { return m.rank != draining && m.remote == 0 }),
	}
	ports := map[int]bool{}
	for _, m := range members {
		for _, p := range m.ports {
			ports[p] = true
		}
	}
	for _, p := range slices.Sorted(maps.Keys(ports)) {
		targets := best(members, func(m member) bool {
			return slices.Contains(m.ports, p) && (m.rank != draining || awaitsSuccessor(members, m, p))
		})
		if len(targets) > 0 && !reflect.DeepEqual(targets, c.TCP) && len(c.Ports) < maxPorts {
			c.Ports = append(c.Ports, vip.Port{Port: p, Targets: targets})
		}
	}
	return c
}

// best returns the targets of the eligible members with the lowest rank.
func best(members []member, eligible func(member) bool) (targets []vip.Target) {
	for r := healthy; r <= holding && len(targets) == 0; r++ {
		for _, m := range members {
			if m.rank == r && len(m.target) > 0 && eligible(m) {
				targets = append(targets, slices.Repeat([]vip.Target{m.target}, max(1, m.remote))...)
			}
		}
	}
	return targets
}

// awaitsSuccessor reports whether a ready member may still open a port of a draining one. A
// port in the ephemeral range was probably chosen at random if the members share another port.
func awaitsSuccessor(members []member, old member, port int) bool {
	const firstEphemeral = 32768
	ready := false
	listens := false
	for _, m := range members {
		ready = ready || m.expected
		if m.rank < draining {
			ready = true
			listens = listens || slices.ContainsFunc(m.ports, func(p int) bool { return slices.Contains(old.ports, p) })
		}
	}
	return ready && (port < firstEphemeral || !listens)
}

// rankOf returns the rank of an instance, or false if it gets no connections.
func rankOf(i state.Instance) (rank, bool) {
	switch {
	case i.Role != state.RoleServing && i.Role != state.RoleCanary:
		return 0, false
	case i.Phase == state.Ready && i.Unhealthy == "" && i.Avoided == "":
		return healthy, true
	case i.Phase == state.Ready:
		return unhealthy, true
	case i.Phase == state.Draining:
		return draining, true
	}
	return starting, i.Active()
}

// members returns the members of a service.
func (n *Names) members(ctx context.Context, v view, service string) (all []member) {
	changing := false
	for i := range v.Of(service) {
		changing = changing || i.Phase == state.Draining
	}
	for i := range v.Of(service) {
		l, runs := v.container(i.ID)
		if r, ok := rankOf(i); ok && runs && !n.hasLeft(i) && !v.IdlesUntilSwap(i) {
			all = append(all, member{target: l.Addresses, ports: n.portsOf(l, changing), rank: r})
		}
	}
	if p, ok := n.Relays.Proxy(ctx, service); ok {
		m := member{target: p.Addresses, ports: p.Ports, remote: max(1, p.Reachable)}
		if p.Reachable == 0 {
			m.rank = holding
			m.expected = p.Instances > 0
		}
		all = append(all, m)
	}
	return all
}

// Update brings all targets up to date, so that a container that starts next reaches the services
// that it has waited for. Run reports errors.
func (n *Names) Update(ctx context.Context) { _ = n.routeAll(ctx) }

// UpdateService brings the targets of one service up to date.
func (n *Names) UpdateService(ctx context.Context, service string) error {
	// A daemon that has just started may not have found the load balancer yet.
	if len(n.snapshots(service)) == 0 {
		if err := n.reconcile(ctx); err != nil {
			return err
		}
	}
	return n.routeService(ctx, service)
}

// routeAll updates the targets of all load balancers.
func (n *Names) routeAll(ctx context.Context) error { return n.routeService(ctx, "") }

func (n *Names) routeService(ctx context.Context, service string) error {
	all := n.snapshots(service)
	errs := make([]error, len(all))
	var routed sync.WaitGroup
	for k, s := range all {
		routed.Go(func() {
			if err := n.route(ctx, s.of); err != nil {
				errs[k] = fmt.Errorf("%s: %w", s.Service, err)
			}
		})
	}
	routed.Wait()
	return errors.Join(errs...)
}

// route updates the targets of a load balancer, which also shows whether it still runs.
func (n *Names) route(ctx context.Context, b *balancer) error {
	b.applying.Lock()
	defer b.applying.Unlock()
	v, _ := n.look()
	if v.foreign(b.Service) && !v.reliesOnBalancer(b.Service) {
		// The containers were returned to docker compose and stay the targets to the end.
		return nil
	}
	members := n.members(ctx, v, b.Service)
	config := configure(members)
	// A load balancer of an earlier definition may have no connector.
	if s, _ := v.Service(b.Service); s.IsInternal() && b.Definition == n.describe(v.Cluster, s.Name, s.Container.Networks).Definition {
		config.Calls = v.callsOf(s, members)
	}
	// Most state changes do not concern this service.
	const checkEvery = 500 * time.Millisecond
	if b.failing.IsZero() && time.Since(b.confirmed) < checkEvery && reflect.DeepEqual(config, b.config) {
		return nil
	}
	addresses, err := n.Engine.Apply(ctx, b.Balancer, config)
	n.note(b.Service, err)
	n.mu.Lock()
	defer n.mu.Unlock()
	if err == nil {
		b.addresses = addresses
		b.config = config
		b.confirmed = time.Now()
		b.failing = time.Time{}
	} else if b.failing.IsZero() {
		b.failing = time.Now()
	}
	return err
}

func addressesOf(all ...snapshot) (addresses []netip.Addr) {
	for _, s := range all {
		for _, p := range s.addresses {
			addresses = append(addresses, p.Addr())
		}
	}
	return addresses
}

// portsOf returns the ports on which a container listens.
func (n *Names) portsOf(l Local, fresh bool) []int {
	// An error means that the container has just exited, and it then has no ports.
	ports, _ := n.Ports(l.PID, fresh)
	return ports
}
