package network

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/state"
)

// localProxy returns the local proxy for a link.
func (n *Network) localProxy(c state.Cluster, l plan.Link) Relay {
	networks := slices.DeleteFunc(slices.Clone(l.Networks), func(a state.Attachment) bool { return n.lacks(c, l.Service, a.Network) })
	for k := range networks {
		// Fixed addresses belong to the instance, not to its proxy.
		networks[k].IPv4 = ""
		networks[k].IPv6 = ""
	}
	r := Relay{Service: l.Service, Identity: n.Identity, Networks: networks, Definition: definition(c, l.Service, networks)}
	r.Name = "supervisord-link-" + l.Service + "-" + r.Definition
	r.Direct = state.DependencyDefinition(c, l.Service).Database != nil
	return r
}

// lacks reports whether this is a pool host that does without one of a service's networks.
func (n *Network) lacks(c state.Cluster, service, network string) bool {
	if !c.InPool(n.Host) {
		return false
	}
	has := func(spec state.Spec) bool {
		for _, other := range spec.Networks {
			if other.Name == network {
				return true
			}
		}
		return false
	}
	attached := func(i state.Instance) bool {
		networks := state.DependencyDefinition(c, i.Service).Container.Networks
		return slices.ContainsFunc(networks, func(a state.Attachment) bool { return a.Network == network })
	}
	spec := c.For(service).Spec
	return has(spec) && !has(c.ResourcesOn(n.Host, spec)) && !slices.ContainsFunc(c.OnHost(n.Host), attached)
}

// definition returns a hash of the relay's settings that cannot change while it
// runs.
func definition(c state.Cluster, service string, networks []state.Attachment) string {
	h := sha256.New()
	fmt.Fprintf(h, "%d %q %q", relay.Version, c.ID, service)
	for _, a := range networks {
		fmt.Fprintf(h, " %q %q", a.Network, a.Aliases)
	}
	return hex.EncodeToString(h.Sum(nil)[:6])
}

// GatewayDefinition returns the definition of every host's gateway.
func GatewayDefinition(c state.Cluster) string { return definition(c, "", nil) }

// gateway returns this host's gateway, which can join networks while it runs.
func (n *Network) gateway(c state.Cluster) Relay {
	r := Relay{Definition: GatewayDefinition(c), Identity: n.Identity}
	r.Name = "supervisord-gateway-" + r.Definition
	return r
}

// configure writes the relays' configuration: the instances' addresses and
// ports, and the removed hosts.
func (n *Network) configure(_ context.Context, c state.Cluster) error {
	links := n.links.of(c)
	var errs []error
	for _, l := range links[n.Host] {
		config := relay.Config{Endpoints: endpoints(c, l), Instances: n.reachable(ready(c, l.Service, n.Host)), RemoteFirst: l.Shared}
		if l.Pair != "" {
			config.Instances = n.reachable(l.Local)
			config.Fallback = l.Fallback
			config.Exclusive = true
			// The read-only name needs the proxy to choose between two servers.
			config.Direct = l.Pair == l.Service
		}
		if l.Held {
			config.Hold = holdFor
		}
		errs = append(errs, n.Control.Configure(n.localProxy(c, l).Definition, config))
	}
	linked := plan.Linked(links, n.Host)
	for _, i := range n.tunneled(c) {
		if !slices.ContainsFunc(linked, func(l state.Instance) bool { return l.ID == i.ID }) {
			linked = append(linked, i)
		}
	}
	gateway := n.gateway(c).Definition
	if len(linked) == 0 && !n.Control.Configured(gateway) {
		// No gateway runs here, and none is needed.
		return errors.Join(errs...)
	}
	return errors.Join(append(errs, n.Control.Configure(gateway, n.gatewayConfig(c, linked)))...)
}

func (n *Network) tunneled(c state.Cluster) []state.Instance {
	if n.Tunneled == nil {
		return nil
	}
	return n.Tunneled(c)
}

// holdFor is how long clients are held for a service that will soon be back.
// Callers further upstream, such as nginx, also time out after a minute.
const holdFor = time.Minute

// ready returns a service's ready instances on a host.
func ready(c state.Cluster, service, host string) (all []state.Instance) {
	for i := range c.Replicas(service) {
		if i.Host == host && i.Phase == state.Ready && !c.IdlesUntilSwap(i) {
			all = append(all, i)
		}
	}
	return all
}

func endpoints(c state.Cluster, l plan.Link) []relay.Endpoint {
	var all []relay.Endpoint
	for _, i := range l.Instances {
		h, _ := c.Hosts.Get(i.Host)
		if gateway, ok := plan.Gateway(h); ok {
			all = append(all, relay.Endpoint{Instance: i.ID, Gateway: gateway.String(), Server: h.Server})
		}
	}
	return all
}

func (n *Network) gatewayConfig(c state.Cluster, linked []state.Instance) relay.Config {
	var out relay.Config
	for d := range c.Denied.Values() {
		out.Denied = append(out.Denied, d.Server)
	}
	for cert := range c.HostCertificates.Values() {
		if cert.IsRevoked() {
			out.Denied = append(out.Denied, cert.Serial)
		}
	}
	out.Instances = n.reachable(linked)
	return out
}

// reachable returns the given instances that are running on this host, with
// their addresses and ports.
func (n *Network) reachable(instances []state.Instance) (all []relay.Instance) {
	if len(instances) == 0 {
		return nil
	}
	containers := n.Containers()
	for _, i := range instances {
		k := slices.IndexFunc(containers, func(l Local) bool { return l.Instance == i.ID })
		if k < 0 || containers[k].IP == "" {
			continue
		}
		ports, err := n.Ports(containers[k].PID)
		if err != nil {
			// The container has just exited. The next pass will notice.
			continue
		}
		all = append(all, relay.Instance{ID: i.ID, IP: containers[k].IP, Ports: ports})
	}
	return all
}

// reconcile starts the needed relays and removes the others.
func (n *Network) reconcile(ctx context.Context, c state.Cluster) error {
	if !n.reconciling.TryAcquire(1) {
		// c would be out of date after a wait for Renew.
		return errBusy
	}
	defer n.reconciling.Release(1)
	return n.reconcileLocked(ctx, c)
}

func (n *Network) reconcileLocked(ctx context.Context, c state.Cluster) error {
	links := n.links.of(c)
	var wanted []Relay
	for _, l := range links[n.Host] {
		r := n.localProxy(c, l)
		if r.Unnamed = n.unnamed(ctx, l); r.Unnamed {
			for k := range r.Networks {
				r.Networks[k].Aliases = nil
			}
		}
		wanted = append(wanted, r)
	}
	gated := plan.Gated(c, links, n.Host)
	for _, i := range n.tunneled(c) {
		gated = append(gated, i.Service)
	}
	if len(gated) > 0 {
		gateway, err := n.gatewayFor(c, gated)
		if err != nil {
			return err
		}
		wanted = append(wanted, gateway)
	}
	// Query Docker if the needed set has changed, and periodically while there
	// are relays. An aligned wait may end up to a second early.
	all := fmt.Sprint(wanted)
	if all == n.done && (len(wanted) == 0 || time.Since(n.doneAt) < reconcileEvery-time.Second) {
		return nil
	}
	// A pass that fails may have removed some of the previous relays.
	n.done = ""
	if err := n.run(ctx, c, wanted, gated); err != nil {
		return err
	}
	n.done = all
	n.doneAt = time.Now()
	return nil
}

// run makes the relays match wanted. gated lists the services behind the gateway.
func (n *Network) run(ctx context.Context, c state.Cluster, wanted []Relay, gated []string) error {
	there, err := n.Engine.List(ctx)
	if err != nil {
		return err
	}
	n.noteRelays(there)
	var errs []error
	for _, k := range there {
		if slices.ContainsFunc(wanted, func(r Relay) bool { return r.Definition == k.Definition }) {
			delete(n.unused, k.ID)
			continue
		}
		// Retire before starting new relays, because an old gateway holds the
		// port.
		errs = append(errs, n.retire(ctx, c, k))
	}
	wanted, err = n.prepare(ctx, c, wanted, gated)
	errs = append(errs, err)
	started := make([]error, len(wanted))
	var g errgroup.Group
	for k, r := range wanted {
		g.Go(func() error {
			started[k] = n.ensureRelay(ctx, c, r, there)
			return nil
		})
	}
	errs = append(errs, g.Wait())
	if len(wanted) > 0 {
		// Load balancers need the addresses of the relays that have just started.
		if there, err = n.Engine.List(ctx); err == nil {
			n.noteRelays(there)
		}
		errs = append(errs, err)
	}
	return errors.Join(append(errs, started...)...)
}

// ensureRelay ensures that a relay is running and attached to all its networks.
func (n *Network) ensureRelay(ctx context.Context, c state.Cluster, r Relay, there []Container) error {
	k := slices.IndexFunc(there, func(k Container) bool { return k.Definition == r.Definition })
	if k < 0 || !there[k].serves(r) || n.unresponsive(ctx, r) {
		if k >= 0 {
			n.withdraw(there[k])
		}
		// Start would kill the proxy. The database would not notice the loss of the connections
		// that the kernel forwards, and their transactions would keep their locks.
		if k >= 0 && there[k].Running && r.Direct {
			if err := n.Engine.Remove(ctx, there[k].ID); err != nil {
				return fmt.Errorf("remove %s: %w", r.Name, err)
			}
		}
		n.Log.InfoContext(ctx, "starting a relay", "container", r.Name, "service", r.Service, "address", r.Publish)
		if err := n.start(ctx, c, r); err != nil {
			return fmt.Errorf("start %s: %w", r.Name, err)
		}
		return nil
	}
	more := slices.DeleteFunc(slices.Clone(r.Networks), func(a state.Attachment) bool { return slices.Contains(there[k].Networks, a.Network) })
	var errs []error
	for _, a := range more {
		// One project's network must not keep the gateway from joining the others.
		errs = append(errs, n.Engine.Join(ctx, there[k].ID, []state.Attachment{a}))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("attach %s to more networks: %w", r.Name, err)
	}
	return nil
}

// serves reports whether the container is running with the names and the address of r.
func (k Container) serves(r Relay) bool {
	lacksNames := k.Unnamed && !r.Unnamed
	moved := k.Publish != "" && k.Publish != r.Publish
	return k.Running && !lacksNames && !moved
}

// silentFor is how long a running relay may fail to return its status. A relay on a busy host
// still serves, and replacing the relay would cut its connections.
const silentFor = 30 * time.Second

// unresponsive reports whether a relay has not returned its status for silentFor, for example
// because its directory was removed.
func (n *Network) unresponsive(ctx context.Context, r Relay) bool {
	_, err := n.Control.Ask(ctx, r.Definition)
	n.mu.Lock()
	defer n.mu.Unlock()
	since, silent := n.silent[r.Definition]
	switch {
	case err == nil:
		delete(n.silent, r.Definition)
	case !silent:
		n.silent[r.Definition] = time.Now()
	}
	return err != nil && silent && time.Since(since) >= silentFor
}

// gatewayFor returns the gateway attached to all networks of the given
// services.
func (n *Network) gatewayFor(c state.Cluster, services []string) (Relay, error) {
	r := n.gateway(c)
	self, _ := c.Hosts.Get(n.Host)
	at, ok := plan.Gateway(self)
	if !ok {
		return r, fmt.Errorf("this host has no address for a gateway: its daemon is at %q, its instances are at %q", self.Peer, self.Address)
	}
	r.Publish = at.String()
	for _, name := range services {
		for _, a := range state.DependencyDefinition(c, name).Container.Networks {
			if len(a.Aliases) > 0 && !slices.ContainsFunc(r.Networks, func(b state.Attachment) bool { return b.Network == a.Network }) {
				r.Networks = append(r.Networks, state.Attachment{Network: a.Network})
			}
		}
	}
	return r, nil
}

// retire removes a relay that is no longer needed, once it has no connections
// or its service's drain timeout has expired.
func (n *Network) retire(ctx context.Context, c state.Cluster, k Container) error {
	since, waits := n.unused[k.ID]
	if !waits {
		since = time.Now()
		n.unused[k.ID] = since
	}
	serves := ready(c, k.Service, n.Host)
	if here := n.reachable(serves); len(here) > 0 {
		// Send the clients waiting at the relay to the instance that now runs
		// on this host.
		if err := n.Control.Configure(k.Definition, relay.Config{Instances: here}); err != nil {
			return err
		}
	}
	service, _ := c.Service(k.Service)
	// The name of a database that has moved here resolves before the database
	// listens. Keep the relay, so that clients that try all addresses can wait
	// there.
	comes := len(serves) == 0 && c.HomeOf(service) == n.Host && time.Since(since) < holdFor
	s, err := n.Control.Ask(ctx, k.Definition)
	carries := s.Open+s.Waiting > 0 && time.Since(since) < cmp.Or(service.Drain, state.DefaultDrain)
	if k.Running && err == nil && (comes || carries) {
		return errBusy
	}
	// An instance that was placed during this pass may already rely on the relay.
	n.withdraw(k)
	latest, _ := n.Cluster.Current()
	for _, l := range n.links.of(latest)[n.Host] {
		if n.localProxy(latest, l).Definition == k.Definition {
			return errBusy
		}
	}
	n.Log.InfoContext(ctx, "removing an unused relay", "container", k.Name, "connections", s.Open)
	if err := n.Engine.Remove(ctx, k.ID); err != nil {
		return fmt.Errorf("remove %s: %w", k.Name, err)
	}
	delete(n.unused, k.ID)
	return n.Control.Forget(k.Definition)
}

var errBusy = errors.New("a relay is still in use")
