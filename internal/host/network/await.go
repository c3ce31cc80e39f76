package network

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// awaitLinks is how long the first instance waits for a remote service that is down.
	awaitLinks = 10 * time.Second
	// awaitRelays is the longer wait for a service that is up. Only relays are missing then,
	// which a busy host is slow to start.
	awaitRelays = 45 * time.Second
)

// Await blocks until the remote services that a service needs are reachable by
// name, so that a starting instance finds them. The error lists the services
// that are still unreachable. The instance may start without them, and later
// instances do not wait for them again.
func (n *Network) Await(ctx context.Context, service string) error {
	const every = 20 * time.Millisecond
	for start := time.Now(); ; {
		missing, limit := n.missing(ctx, service)
		if len(missing) == 0 {
			return nil
		}
		if time.Since(start) > limit {
			n.mu.Lock()
			defer n.mu.Unlock()
			services := make([]string, 0, len(missing))
			for _, r := range missing {
				n.awaited[r.Definition] = true
				services = append(services, r.Service)
			}
			return fmt.Errorf("%s: services on other hosts cannot be reached yet", strings.Join(services, ", "))
		}
		if err := ctxtime.Sleep(ctx, every); err != nil {
			return err
		}
	}
}

// missing returns the local proxies that a service needs and that cannot reach
// an instance yet, and how long to wait for them.
func (n *Network) missing(ctx context.Context, service string) (missing []Relay, limit time.Duration) {
	c, _ := n.Cluster.Current()
	limit = awaitLinks
	for _, l := range n.links.of(c)[n.Host] {
		if l.Shared || !plan.Needs(c.For(service).Spec, service, cmp.Or(l.Pair, l.Service)) {
			continue
		}
		r := n.localProxy(c, l)
		if n.usable(ctx, r.Definition) {
			continue
		}
		missing = append(missing, r)
		if len(l.Local) > 0 || slices.ContainsFunc(l.Instances, func(i state.Instance) bool { return !c.OnLostHost(i) }) {
			limit = awaitRelays
		}
	}
	return missing, limit
}

// usable reports whether instances can start without waiting for a local proxy.
func (n *Network) usable(ctx context.Context, definition string) bool {
	n.mu.Lock()
	awaited := n.awaited[definition]
	n.mu.Unlock()
	if awaited {
		return true
	}
	s, err := n.Control.Ask(ctx, definition)
	if err != nil || !reaches(s.Endpoints) {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	// A load balancer can only use a proxy whose address is known.
	listed := slices.ContainsFunc(n.relays, func(k Container) bool { return k.Definition == definition && k.Running })
	if listed {
		n.awaited[definition] = true
	}
	return listed
}

// reaches reports whether any endpoint is reachable.
func reaches(endpoints []relay.EndpointStatus) bool {
	return slices.ContainsFunc(endpoints, func(e relay.EndpointStatus) bool { return e.Problem == "" })
}

// withdraw makes instances wait for a relay that is about to be removed or replaced.
func (n *Network) withdraw(k Container) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.awaited, k.Definition)
	delete(n.silent, k.Definition)
	n.relays = slices.DeleteFunc(slices.Clone(n.relays), func(o Container) bool { return o.ID == k.ID })
}
