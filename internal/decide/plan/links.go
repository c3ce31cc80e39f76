package plan

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// Link is a service that a host reaches through a local proxy, because
// instances on the host use the service's name and the service has no ready
// instance there, soon will not, or is balanced across hosts.
//
// Links are derived from the state rather than stored in it, so every host can
// always compute its own, even without a leader.
type Link struct {
	Service string
	// Networks lists the service's networks with its aliases.
	Networks []state.Attachment
	// Instances lists the remote instances that the names lead to.
	Instances []state.Instance
	// Held reports whether the service was stopped and will start again soon,
	// so that clients should wait.
	Held bool
	// Shared reports whether the service also has a ready instance on the host. The link
	// then only carries the other hosts' share of the connections; see Balanced.
	Shared bool
	// Pair is set for the two links of a service with a standby, and names that service. Local
	// lists their instances on the host. Fallback is the ID of an instance that is used only
	// if no other can be reached.
	Pair     string
	Local    []state.Instance
	Fallback string
}

// Links returns each host's links, keyed by host name and in a stable order.
func Links(c state.Cluster) map[string][]Link {
	c = c.Main()
	links := map[string][]Link{}
	pairLinks(c, links)
	if c.Hosts.Len() < 2 {
		return links
	}
	hosts := residents(c)
	for name, s := range namedServices(c) {
		networks := named(s)
		if len(networks) == 0 || !callable(s) || paired(c, s) {
			continue
		}
		at := whereabouts(c, s)
		held := isRestarting(c, s, at)
		spread := len(at.on) > 1 && Balanced(c.For(name).Spec, name)
		for host, here := range hosts {
			shared := spread && at.ready[host] && !leaves(c, name, host)
			// If the service is about to leave this host, its name must keep
			// resolving.
			resolvesLocally := !leaves(c, name, host) && ((at.ready[host] && !shared) || !at.elsewhere(host))
			if resolvesLocally || !here.uses(c, name, networks) {
				continue
			}
			behind := slices.DeleteFunc(slices.Clone(at.best), func(i state.Instance) bool { return i.Host == host })
			links[host] = append(links[host], Link{Service: name, Networks: networks, Instances: behind, Held: held, Shared: shared})
		}
	}
	return links
}

// Held reports whether any host holds a service's clients until the service is
// back.
func Held(c state.Cluster, service string) bool {
	for _, all := range Links(c) {
		if slices.ContainsFunc(all, func(l Link) bool { return l.Service == service && l.Held }) {
			return true
		}
	}
	return false
}

// leaves reports whether a service's data is being moved away from a host.
func leaves(c state.Cluster, service, host string) bool {
	t, moving := c.MoveOf(service)
	return moving && t.Source == host
}

// isRestarting reports whether a stateful service is down for a deliberate restart
// or move. After a failure, its return time is unknown.
func isRestarting(c state.Cluster, s state.Service, at places) bool {
	if at.home == "" || len(at.ready) > 0 {
		return false
	}
	if t, vacant := state.Vacated(c, s.Name); vacant {
		return t.Kind != state.TaskRecover
	}
	scale, _ := c.Scales.Get(s.Name)
	_, failed := c.Failures.Get(s.Name)
	return scale.Wanted() > 0 && !failed
}

// Linked returns a host's instances that other hosts reach through its gateway,
// sorted by ID.
func Linked(links map[string][]Link, host string) []state.Instance {
	found := map[string]state.Instance{}
	for _, all := range links {
		for _, l := range all {
			for _, i := range l.Instances {
				if i.Host == host {
					found[i.ID] = i
				}
			}
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b state.Instance) int { return cmp.Compare(a.ID, b.ID) })
}

// Gated returns the sorted names of the services that other hosts reach through
// a host's gateway, including stateful services that will start there again. If
// the gateway were removed with the instance, clients would have to wait for a
// new gateway.
func Gated(c state.Cluster, links map[string][]Link, host string) []string {
	found := map[string]bool{}
	for _, i := range Linked(links, host) {
		found[i.Service] = true
	}
	for other, all := range links {
		for _, l := range all {
			t, moving := c.MoveOf(l.Service)
			if !moving {
				t, _ = c.Tasks.Get(l.Service)
			}
			p, _ := c.Pairs.Get(l.Service)
			comes := (t.Kind.Relocates() && t.Host == host) || p.Standby.Host == host
			if other != host && (comes || c.HomeOf(serviceOf(c, l.Service)) == host) {
				found[l.Service] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// Needs reports whether other should be reachable when an instance of service
// starts. That is the case if they share a network and other does not itself
// depend on service. Databases wait only for their declared dependencies.
func Needs(spec state.Spec, service, other string) bool {
	s := spec.Services[service]
	o := spec.Services[other]
	depends := func(on string) func(state.Dependency) bool {
		return func(d state.Dependency) bool { return d.Service == on }
	}
	if slices.ContainsFunc(s.DependsOn, depends(other)) {
		return true
	}
	networks := named(o)
	return s.Database == nil && !slices.ContainsFunc(o.DependsOn, depends(service)) && slices.ContainsFunc(named(s), func(a state.Attachment) bool {
		return slices.ContainsFunc(networks, func(b state.Attachment) bool { return a.Network == b.Network })
	})
}

// Gateway returns the address of a host's gateway: the address of its
// instances, with the port after its daemon's. It returns false if the host
// cannot have a gateway.
func Gateway(h state.Host) (netip.AddrPort, bool) {
	peer, err := netip.ParseAddrPort(h.Peer)
	if err != nil || peer.Port() == 0 || peer.Port()+1 == 0 {
		return netip.AddrPort{}, false
	}
	address, err := netip.ParseAddr(h.Address)
	return netip.AddrPortFrom(address, peer.Port()+1), err == nil && !address.IsLoopback()
}

// named returns the networks on which a service has aliases.
func named(s state.Service) []state.Attachment {
	return slices.DeleteFunc(slices.Clone(s.Container.Networks), func(a state.Attachment) bool { return len(a.Aliases) == 0 })
}

// resident is the set of services that have containers on a host.
type resident map[string]bool

func residents(c state.Cluster) map[string]resident {
	hosts := map[string]resident{}
	for i := range c.Instances.Values() {
		if i.Phase == state.Done {
			continue
		}
		if hosts[i.Host] == nil {
			hosts[i.Host] = resident{}
		}
		hosts[i.Host][i.Service] = true
	}
	// A service's links must exist on its destination host before its data
	// arrives.
	for t := range c.Tasks.Values() {
		if t.Kind.Relocates() {
			if hosts[t.Host] == nil {
				hosts[t.Host] = resident{}
			}
			for _, name := range t.Services() {
				hosts[t.Host][name] = true
			}
		}
	}
	return hosts
}

// uses reports whether another service on the host is attached to one of the
// service's networks.
func (r resident) uses(c state.Cluster, service string, networks []state.Attachment) bool {
	for other := range r {
		shares := func(a state.Attachment) bool {
			return slices.ContainsFunc(networks, func(n state.Attachment) bool { return n.Network == a.Network })
		}
		if other != service && slices.ContainsFunc(named(state.DependencyDefinition(c, other)), shares) {
			return true
		}
	}
	return false
}

// places describes where a service runs.
type places struct {
	// home is the host with the service's data. on is the set of hosts with any
	// instance, and ready is the set with a ready instance.
	home      string
	on, ready map[string]bool
	// best lists the instances that connections should go to.
	best []state.Instance
}

func whereabouts(c state.Cluster, s state.Service) places {
	at := places{home: c.HomeOf(s), on: map[string]bool{}, ready: map[string]bool{}}
	var healthy []state.Instance
	for i := range c.Replicas(s.Name) {
		at.on[i.Host] = true
		if i.Phase != state.Ready || c.IdlesUntilSwap(i) {
			continue
		}
		at.ready[i.Host] = true
		h, known := c.Hosts.Get(i.Host)
		if _, reachable := Gateway(h); !known || !reachable {
			continue
		}
		at.best = append(at.best, i)
		if !h.IsLost() && i.Unhealthy == "" {
			healthy = append(healthy, i)
		}
	}
	// If all look unhealthy, use them all, since one may still work.
	if len(healthy) > 0 {
		at.best = healthy
	}
	return at
}

// elsewhere reports whether the service runs, or will run again, on another
// host.
func (p places) elsewhere(host string) bool {
	if p.home != "" {
		return p.home != host
	}
	for other := range p.on {
		if other != host {
			return true
		}
	}
	return false
}
