// Package network makes services on other hosts reachable by name from this
// host, and this host's services reachable from the others.
//
// It runs a local proxy for each service that is needed here but runs only
// elsewhere, and one gateway while other hosts need a service on this host.
// Both are containers that carry connections independently of the daemon; see
// package relay.
//
// It does not decide which proxies a host needs, which package plan derives
// from the state, and it never touches the containers of instances.
package network
