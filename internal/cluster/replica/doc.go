// Package replica provides one host's access to the replicated state: its own
// copy, proposals to the current leader's Raft log, and whether the copy can be
// trusted.
//
// It never decides what to propose, and changes the state only through the Raft
// log.
package replica
