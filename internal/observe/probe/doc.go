// Package probe checks once whether a server is healthy, using an HTTP path, a
// TCP port, or a database's own protocol. It keeps no state between calls and
// opens a new connection for each. It needs no credentials, because a database
// that rejects the login has shown that it accepts connections.
//
// The package does not retry or interpret failures; that is up to the caller.
package probe
