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
