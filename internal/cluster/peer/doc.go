// Package peer implements the calls between a cluster's daemons other than
// Raft: JSON over HTTP, on connections that the caller establishes and
// authenticates.
//
// The package makes no decisions and stores nothing. [Handler] serves the calls
// and a [Client] makes them.
package peer
