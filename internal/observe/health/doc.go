// Package health reports whether everything that this host depends on is
// working: the system, Docker, nginx, the cluster's quorum, databases and
// certificates.
//
// It never changes anything, and never takes an instance out of service.
package health
