// Package customers serves the domains of an application's customers. A [Keeper] on the leader orders their
// certificates, and a [Server] on each host passes them to nginx.
package customers
