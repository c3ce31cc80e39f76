// Package relay carries TCP connections between hosts, so that a service is
// reachable by name from every host.
//
// A local proxy takes a service's names on a host that has no instance of it.
// It listens on the instances' ports and forwards each connection to the
// gateway of a host that has an instance, and the gateway connects to the
// instance. Traffic between proxy and gateway uses mutual TLS 1.3 with the
// cluster's certificates.
//
// Both run in dedicated containers and are configured through a file, so that
// their connections outlive the daemon. The package is independent of the
// cluster state and never decides which instances a name leads to.
package relay
