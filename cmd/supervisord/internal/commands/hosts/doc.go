// Package hosts has the commands that install the daemon, run it, and manage the hosts of a cluster.
// Programs start relay and filter-ports, not users.
package hosts
