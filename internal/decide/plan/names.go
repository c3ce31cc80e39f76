package plan

import (
	"path"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// Balanced reports whether a service's DNS names belong to a load balancer on each host.
// Otherwise they resolve to the instances.
func Balanced(spec state.Spec, service string) bool {
	s := spec.Services[service]
	networks := named(s)
	if len(networks) == 0 || !callable(s) || s.EndpointMode == state.EndpointDNSRR {
		return false
	}
	for _, a := range networks {
		// Docker lists a container under its host name, whatever its aliases are.
		if a.IPv4 != "" || a.IPv6 != "" || slices.Contains(a.Aliases, s.Container.Settings.Hostname) {
			return false
		}
	}
	if wantsAddress(s) {
		return true
	}
	if s.Database != nil || isDataStore(s.Container.Image) {
		return false
	}
	clients := false
	for _, a := range networks {
		shared, managed := networkUse(spec, service, a.Network)
		if managed {
			return false
		}
		clients = clients || shared
	}
	return clients
}

// callable reports whether other services may connect to a service by name. Such a connection cannot
// wake a service that scales to zero, and starting helper containers for it would delay every wake.
func callable(s state.Service) bool {
	return !s.Once() && (s.Idle == 0 || wantsAddress(s))
}

// wantsAddress reports whether a service's settings call for a stable address.
func wantsAddress(s state.Service) bool { return s.EndpointMode == state.EndpointVIP || s.IsInternal() }

// networkUse reports whether anything but a service may be on a network, and whether the
// operator manages the network's addresses. A load balancer could then take an address that
// is meant for something else, and would hide a client address that is trusted.
func networkUse(spec state.Spec, service, network string) (shared, managed bool) {
	for _, n := range spec.Networks {
		if n.Name == network {
			shared = n.External
			managed = n.Driver != "" && n.Driver != "bridge"
		}
	}
	for name, other := range spec.Services {
		for _, a := range other.Container.Networks {
			if a.Network == network && name != service {
				shared = true
				managed = managed || a.IPv4 != "" || a.IPv6 != ""
			}
		}
	}
	return shared, managed
}

// isDataStore reports whether an image is a well-known database or message broker. Their
// clients hold long connections and choose among members themselves, and members check each
// other's addresses.
func isDataStore(image string) bool {
	name, _, _ := strings.Cut(image, "@")
	name, _, _ = strings.Cut(path.Base(name), ":")
	return slices.Contains([]string{
		"cassandra", "clickhouse", "clickhouse-server", "cockroach", "consul", "couchdb", "cp-kafka", "cp-zookeeper",
		"elasticsearch", "etcd", "influxdb", "kafka", "memcached", "mongo", "mongodb", "nats", "neo4j", "opensearch",
		"rabbitmq", "redpanda", "scylla", "zookeeper",
	}, name)
}

// handovers returns, for each service whose host names the release gives to another
// service, the number of ready instances that must keep serving in its place.
func handovers(c state.Cluster) map[string]int {
	keep := map[string]int{}
	for _, name := range c.Rollout.Services {
		s := c.Spec.Services[name]
		scale, _ := c.Scales.Get(name)
		missing := scale.Wanted()
		for i := range c.Replicas(name) {
			if i.Unhealthy == "" && i.Address != "" && i.RoutedIn(c) {
				missing--
			}
		}
		for _, old := range c.Predecessors(s) {
			if !blocksSuccessor(c, old, s) {
				keep[old.Name] = max(keep[old.Name], missing)
			}
		}
	}
	return keep
}

// blocksSuccessor reports whether a service must stop, or be updated, before its
// successor can start.
func blocksSuccessor(c state.Cluster, old, next state.Service) bool {
	cannotOverlap := next.Update.StopFirst || (old.Alone() && next.Alone())
	if cannotOverlap || slices.Contains(dependencies(c.Spec, next.Name), old.Name) {
		return true
	}
	// A stateful service does not start while a removed service uses its storage.
	if _, remains := c.Spec.Services[old.Name]; !remains {
		for _, name := range append(dependencies(c.Spec, next.Name), next.Name) {
			s := c.Spec.Services[name]
			if s.Stateful && slices.ContainsFunc(old.Container.Mounts, func(m state.Mount) bool { return c.Spec.Needs(s, m) }) {
				return true
			}
		}
	}
	// A removed dependency stops only after old, and its own successor may need its data.
	for i := range owned(c, c.Instances) {
		_, defined := c.Spec.Services[i.Service]
		isService := func(d state.Dependency) bool { return d.Service == i.Service }
		if !defined && c.HoldsData(i) && slices.ContainsFunc(old.DependsOn, isService) {
			return true
		}
	}
	return false
}

// handsOver reports whether a service that remains in the file must keep its old
// instances, because they still serve host names that have moved to another service.
func (r *round) handsOver(s state.Service) bool {
	if r.keep[s.Name] <= 0 {
		return false
	}
	n := r.count(s)
	return n.ready > 0 && n.outdated == n.active
}
