package names

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/helper/vip"
	"github.com/supervisord/supervisord/internal/state"
)

// lastDrain limits the drain of a service's last instance. New connections are refused
// meanwhile, so waiting for an idle connection would only prolong the outage.
const lastDrain = time.Second

// Leave blocks until an instance gets no new connections through its service's names and its
// open ones have closed, or until end.
func (n *Names) Leave(ctx context.Context, instance string, end time.Time) error {
	// A connection that was routed just before the change takes a moment to arrive.
	const every, enough = 100 * time.Millisecond, 2
	v, _ := n.look()
	i, known := v.Instances.Get(instance)
	l, runs := v.container(instance)
	if !known || !runs {
		return nil
	}
	defer func() {
		n.markLeft(i)
		// An instance that ran out of time may still be a target. Run reports errors.
		_ = n.routeService(ctx, i.Service)
	}()
	if len(n.snapshots(i.Service)) == 0 && (l.Balanced || plan.Balanced(v.For(i.Service).Spec, i.Service)) {
		// The load balancer may be starting, or the daemon has not found it yet. Run reports
		// the errors of this step and repeats it.
		_ = n.reconcile(ctx)
	}
	if len(n.snapshots(i.Service)) == 0 {
		return ctx.Err()
	}
	began := time.Now()
	for idle := 0; ; {
		idle++
		if n.inUse(ctx, i) {
			idle = 0
		} else {
			// The next check finds any connection that was routed before this mark.
			n.markLeft(i)
		}
		c, _ := n.Cluster.Current()
		if idle >= enough || !time.Now().Before(end) || (!hasSuccessor(c, i) && time.Since(began) >= lastDrain) {
			return ctx.Err()
		}
		if err := ctxtime.Sleep(ctx, every); err != nil {
			return err
		}
	}
}

// markLeft keeps a draining instance from becoming a target again. It would otherwise get a port
// back, just before it is stopped, if the last ready instance on that port starts draining too.
func (n *Names) markLeft(i state.Instance) {
	c, _ := n.Cluster.Current()
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.left, func(id string, _ uint64) bool {
		_, known := c.Instances.Get(id)
		return !known
	})
	n.left[i.ID] = i.PhaseIndex
}

// hasLeft reports whether an instance has finished its current drain. A spare drains repeatedly.
func (n *Names) hasLeft(i state.Instance) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	index, marked := n.left[i.ID]
	return marked && i.Phase == state.Draining && index == i.PhaseIndex
}

func hasSuccessor(c state.Cluster, old state.Instance) bool {
	for i := range c.Replicas(old.Service) {
		if i.Phase == state.Ready && i.ID != old.ID {
			return true
		}
	}
	return false
}

// inUse reports whether an instance has connections through its service's names or may get more.
func (n *Names) inUse(ctx context.Context, i state.Instance) bool {
	v, _ := n.look()
	l, runs := v.container(i.ID)
	if !runs {
		return false
	}
	if n.routeService(ctx, i.Service) != nil || (!l.Balanced && (n.redirect(ctx) != nil || n.redirects.lag(ctx, i.Service))) {
		return true
	}
	all := n.snapshots(i.Service)
	if slices.ContainsFunc(all, func(s snapshot) bool { return isTarget(s.config, l) }) {
		return true
	}
	from := append(addressesOf(all...), n.Relays.Addresses()...)
	if !l.Balanced {
		// Clients connected directly until they were redirected.
		from = append(from, v.clientAddresses(i.Service)...)
	}
	open, err := n.Inbound(l.PID, from)
	return err == nil && open > 0
}

func isTarget(c vip.Config, l Local) bool {
	is := func(t vip.Target) bool { return slices.Equal(t, l.Addresses) }
	return slices.ContainsFunc(c.TCP, is) || slices.ContainsFunc(c.Ports, func(p vip.Port) bool { return slices.ContainsFunc(p.Targets, is) })
}

// clientAddresses returns the addresses of the containers of all other services.
func (v view) clientAddresses(service string) (all []netip.Addr) {
	for _, l := range v.containers {
		if l.Service != service {
			all = append(all, l.Addresses...)
		}
	}
	return all
}

// Connections counts the open TCP connections from other services to this host's instances of
// the services that scale on connections. The result is keyed by instance ID.
func (n *Names) Connections() (map[string]int, error) {
	v, _ := n.look()
	counts := map[string]int{}
	for _, l := range v.containers {
		if s, _ := v.Service(l.Service); !s.ScalesOnConnections() {
			continue
		}
		from := slices.Concat(addressesOf(n.snapshots(l.Service)...), n.Relays.Addresses(), v.clientAddresses(l.Service))
		open, err := n.Inbound(l.PID, from)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, fmt.Errorf("count the connections of %s: %w", l.Instance, err)
		}
		if open > 0 {
			counts[l.Instance] = open
		}
	}
	return counts, nil
}
