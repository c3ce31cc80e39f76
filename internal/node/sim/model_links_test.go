package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/state"
)

// simNetworks returns a service's networks, with its name as the alias. web and
// worker share none.
func simNetworks(service string) []state.Attachment {
	var all []state.Attachment
	for _, name := range map[string][]string{"web": {"data"}, "db": {"data", "work"}, "worker": {"work"}}[service] {
		all = append(all, state.Attachment{Network: name, Aliases: []string{service}})
	}
	return all
}

// simRelays holds the relays of a host, which outlive its daemon.
type simRelays struct {
	host *simHost

	mu         sync.Mutex
	containers map[string]network.Container
	configs    map[string]relay.Config
	started    int
}

var (
	_ network.Engine  = (*simRelays)(nil)
	_ network.Control = (*simRelays)(nil)
)

// call simulates the latency and failures of a Docker call.
func (r *simRelays) call(ctx context.Context, what string, do func()) error {
	d := r.host.sim.dice
	latency := d.Between(r.host.name+"/relays/"+what, time.Millisecond, 200*time.Millisecond)
	if what == "list" && r.host.sim.cfg.world != nil {
		// The balancer of service names lists with a mutex held. Virtual time stands still while
		// another goroutine waits for a mutex, so a delay would never end.
		latency = 0
	}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(latency):
	}
	if r.host.faults.calls.Load() && d.Chance(r.host.name+"/relays/"+what, 0.05) {
		return errInjected
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	do()
	return nil
}

func (r *simRelays) hasGateway() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, k := range r.containers {
		if k.Service == "" && k.Running {
			return true
		}
	}
	return false
}

// List implements network.Engine.
func (r *simRelays) List(ctx context.Context) (all []network.Container, err error) {
	err = r.call(ctx, "list", func() {
		for _, name := range slices.Sorted(maps.Keys(r.containers)) {
			all = append(all, r.containers[name])
		}
	})
	return all, err
}

// Start implements network.Engine.
func (r *simRelays) Start(ctx context.Context, one network.Relay) error {
	return r.call(ctx, "start", func() {
		k := network.Container{ID: one.Name, Name: one.Name, Service: one.Service, Definition: one.Definition, Running: true, Unnamed: one.Unnamed}
		r.started++
		k.Addresses = []string{fmt.Sprintf("172.18.%d.%d", r.started>>8&0xff, r.started&0xff)}
		r.containers[one.Name] = k
		r.attach(one.Name, one.Networks)
	})
}

// Join implements network.Engine.
func (r *simRelays) Join(ctx context.Context, id string, networks []state.Attachment) error {
	return r.call(ctx, "join", func() { r.attach(id, networks) })
}

func (r *simRelays) attach(id string, networks []state.Attachment) {
	k := r.containers[id]
	for _, a := range networks {
		if r.host.sim.cfg.world == nil && k.Service != "" && !shares(simNetworks(k.Service), a.Network) {
			r.host.sim.violated("11 isolation: %s gets the name of %s on network %s", r.host.name, k.Service, a.Network)
		}
		k.Networks = append(slices.Clone(k.Networks), a.Network)
	}
	r.containers[id] = k
}

func shares(networks []state.Attachment, name string) bool {
	return slices.ContainsFunc(networks, func(a state.Attachment) bool { return a.Network == name })
}

// Remove implements network.Engine.
func (r *simRelays) Remove(ctx context.Context, id string) error {
	return r.call(ctx, "remove", func() { delete(r.containers, id) })
}

// Configure implements network.Control.
func (r *simRelays) Configure(definition string, c relay.Config) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.configs[definition] = c
	return nil
}

// Configured implements network.Control.
func (r *simRelays) Configured(definition string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, is := r.configs[definition]
	return is
}

// Forget implements network.Control.
func (r *simRelays) Forget(definition string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.configs, definition)
	return nil
}

// Ask implements network.Control.
func (r *simRelays) Ask(_ context.Context, definition string) (s relay.Status, err error) {
	_, config, runs := r.find(func(k network.Container) bool { return k.Definition == definition })
	if !runs {
		return s, errors.New("it does not run")
	}
	for _, e := range config.Endpoints {
		s.Endpoints = append(s.Endpoints, relay.EndpointStatus{Instance: e.Instance, Problem: r.reach(e)})
	}
	for _, i := range config.Instances {
		s.Endpoints = append(s.Endpoints, relay.EndpointStatus{Instance: i.ID})
	}
	return s, nil
}

// Refuse implements network.Engine.
func (r *simRelays) Refuse(ctx context.Context, _ string) error {
	return r.call(ctx, "refuse", func() {})
}

func (r *simRelays) find(is func(network.Container) bool) (network.Container, relay.Config, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, k := range r.containers {
		if is(k) {
			return k, r.configs[k.Definition], true
		}
	}
	return network.Container{}, relay.Config{}, false
}

// reach returns the reason why a local proxy on this host cannot reach an
// instance, or "" if it can.
func (r *simRelays) reach(e relay.Endpoint) string {
	for _, other := range r.host.sim.allHosts() {
		if e.Gateway != other.address+":7947" {
			continue
		}
		if r.host.sim.net.broken(r.host, other) || r.host.sim.net.broken(other, r.host) {
			return "the network is cut"
		}
		_, config, runs := other.relays.find(func(k network.Container) bool { return k.Service == "" })
		switch {
		case !runs:
			return "the gateway of " + other.name + " does not run"
		case e.Server != other.name:
			return "it is another server"
		case slices.Contains(config.Denied, r.host.name):
			return "this host was removed"
		case other.removed.Load():
			return "that host was removed"
		case !slices.ContainsFunc(config.Instances, func(i relay.Instance) bool { return i.ID == e.Instance && other.runs(i) }):
			return "the gateway of " + other.name + " does not know " + e.Instance
		}
		return ""
	}
	return "there is no host at " + e.Gateway
}

// runs reports whether an instance is running at the address that the gateway
// has for it.
func (h *simHost) runs(i relay.Instance) bool {
	for _, k := range h.engine.Own() {
		if k.Instance == i.ID {
			return k.Running && k.IP == i.IP
		}
	}
	return false
}

// removeHost removes a stopped host from the cluster. Its containers keep
// running but must become unreachable.
func (s *sim) removeHost() {
	l := s.leader()
	if s.broken() || l == nil || len(s.hosts) < 2 {
		return
	}
	c, _ := l.process.Load().node.Cluster.Current()
	for _, h := range s.hosts[1:] {
		if h == l || c.Homes.Len() == 0 || c.HomeOf(c.Spec.Services["db"]) == h.name {
			continue
		}
		h.end(agenttest.ErrKilled)
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := l.process.Load().node.Cluster.Propose(ctx, state.RemoveHost{Name: h.name, Force: true}); err != nil {
			s.tracef("remove %s: %v", h.name, err)
			h.start()
			return
		}
		h.removed.Store(true)
		s.settle("after " + h.name + " was removed")
		return
	}
}

// unsettled describes a service name that resolves incorrectly for this host's
// instances. It checks what actually runs, not what the plan derives from the
// state.
func (r *simRelays) unsettled(c state.Cluster) string {
	for _, other := range r.host.sim.hosts {
		_, config, gate := r.find(func(k network.Container) bool { return k.Service == "" })
		if gate && other.removed.Load() && !slices.Contains(config.Denied, other.name) {
			return "the gateway still serves " + other.name
		}
	}
	// A parked instance serves nothing, so a local proxy may take its place.
	here, serves := map[string]bool{}, map[string]bool{}
	for _, k := range r.host.engine.Own() {
		here[k.Service] = true
		serves[k.Service] = serves[k.Service] || !k.Paused
	}
	for service := range c.Spec.Services {
		networks := simNetworks(service)
		needed := false
		for other := range here {
			needed = needed || (other != service && slices.ContainsFunc(simNetworks(other), func(a state.Attachment) bool { return shares(networks, a.Network) }))
		}
		exists, elsewhere := false, false
		for i := range c.Of(service) {
			exists, elsewhere = true, elsewhere || (i.Host != r.host.name && i.Role == state.RoleServing)
		}
		// Other hosts get their share of the connections to everything but the database.
		shared := elsewhere && service != "db"
		standIn, config, runs := r.find(func(k network.Container) bool { return k.Service == service })
		switch {
		case runs && ((serves[service] && !shared) || !needed || !exists):
			return fmt.Sprintf("a stand-in for %s is left", service)
		case !runs && needed && shared:
			return fmt.Sprintf("%s gets no connections on other hosts", service)
		case !runs && needed && exists && !here[service]:
			return fmt.Sprintf("nothing has the name %s", service)
		case runs && len(standIn.Networks) != len(networks):
			return fmt.Sprintf("the stand-in for %s is on %v", service, standIn.Networks)
		case !runs:
			continue
		}
		if len(config.Endpoints) == 0 {
			return fmt.Sprintf("the name %s leads nowhere", service)
		}
		for _, e := range config.Endpoints {
			if why := r.reach(e); why != "" {
				return fmt.Sprintf("the name %s leads to %s: %s", service, e.Instance, why)
			}
		}
	}
	return ""
}
