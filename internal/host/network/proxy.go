package network

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/state"
)

// Proxy is the status of a service's local proxy.
type Proxy struct {
	// Container is zero, and Ports is empty, while the proxy is not running.
	Container
	Ports []int
	// Instances counts the ready instances on other hosts, and Reachable counts the ones
	// that the proxy can reach.
	Instances, Reachable int
}

// Proxy returns the status of a service's local proxy, or false if this host needs none.
func (n *Network) Proxy(ctx context.Context, service string) (Proxy, bool) {
	c, _ := n.Cluster.Current()
	links := n.links.of(c)[n.Host]
	k := slices.IndexFunc(links, func(l plan.Link) bool { return l.Service == service })
	if k < 0 {
		return Proxy{}, false
	}
	p := Proxy{Instances: len(links[k].Instances)}
	definition := n.localProxy(c, links[k]).Definition
	n.listOnce(ctx)
	container, runs := n.running(definition)
	if !runs {
		return p, true
	}
	s, err := n.statusOf(ctx, container)
	if err != nil {
		// Traffic reports a proxy that does not respond.
		return p, true
	}
	p.Container = container
	p.Ports = s.Ports
	for _, e := range s.Endpoints {
		// The proxy also lists local instances, and may lag behind the state.
		if e.Problem == "" && slices.ContainsFunc(links[k].Instances, func(i state.Instance) bool { return i.ID == e.Instance }) {
			p.Reachable++
		}
	}
	return p, true
}

const (
	// listTimeout is short because updates of the load balancers wait for the listing.
	listTimeout = 10 * time.Second
	// busyFor is how long a proxy whose status queries time out is assumed to serve.
	busyFor = 10 * time.Second
)

// lastStatus is the last response of a local proxy.
type lastStatus struct {
	relay.Status
	at time.Time
}

// listOnce lists the relays unless they have been listed. A daemon that has just started would
// otherwise remove working proxies from the load balancers.
func (n *Network) listOnce(ctx context.Context) {
	n.mu.Lock()
	listed := n.listed
	n.mu.Unlock()
	if listed {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	// Run repeats the query and reports its errors.
	there, err := n.Engine.List(ctx)
	n.mu.Lock()
	defer n.mu.Unlock()
	if err == nil && !n.listed {
		n.relays = there
		n.listed = true
	}
}

// statusOf returns the status of a local proxy. If the query times out, it returns a recent
// status, because a busy proxy still serves.
func (n *Network) statusOf(ctx context.Context, k Container) (relay.Status, error) {
	s, err := n.Control.Ask(ctx, k.Definition)
	n.mu.Lock()
	defer n.mu.Unlock()
	if last := n.statuses[k.ID]; time.Since(last.at) < busyFor && errors.Is(err, os.ErrDeadlineExceeded) {
		return last.Status, nil
	}
	maps.DeleteFunc(n.statuses, func(id string, _ lastStatus) bool {
		return !slices.ContainsFunc(n.relays, func(k Container) bool { return k.ID == id })
	})
	if err == nil {
		n.statuses[k.ID] = lastStatus{s, time.Now()}
	}
	return s, err
}

// running returns a relay that was running at the last Docker query.
func (n *Network) running(definition string) (Container, bool) {
	for _, k := range n.Relays() {
		if k.Definition == definition && k.Running {
			return k, true
		}
	}
	return Container{}, false
}

// Relays returns this host's relays as of the last Docker query. The caller must not modify them.
func (n *Network) Relays() []Container {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.relays
}

// unnamed reports whether a link's local proxy must leave the service's names to a load
// balancer or to the instances on this host.
func (n *Network) unnamed(ctx context.Context, l plan.Link) bool {
	return l.Shared || (n.Balanced != nil && n.Balanced(ctx, l.Service, l.Networks))
}
