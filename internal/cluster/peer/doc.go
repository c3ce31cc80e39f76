// Package peer implements the calls between a cluster's daemons other than Raft: HTTP on connections
// that the caller establishes and authenticates.
//
// calls.go declares each call once, as a typed constant. Its Serve method adds it to a [Server], and its
// Call method makes it through a [Client]. The package makes no decisions and stores nothing.
package peer
