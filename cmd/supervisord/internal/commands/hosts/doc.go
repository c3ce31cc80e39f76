// Package hosts has the commands that install the daemon, run it, and manage the hosts of a cluster.
// systemd starts filter-ports.
package hosts
