// Package daemon runs a node on a real host, with sockets, files, Docker, nginx and systemd.
//
// [New] opens everything that can fail and passes it to node.Assemble. [Daemon.Run] runs the
// node's loops, and the loops that the simulation lacks.
package daemon
