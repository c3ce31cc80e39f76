// Package databases monitors database load. A [Watcher] samples the databases
// on this host, and the leader's [Board] collects the samples of all hosts.
//
// The package never modifies a database. Package health checks whether a
// database responds at all.
package databases
