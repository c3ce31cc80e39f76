// Package membership manages which hosts belong to the cluster. It creates and
// joins clusters, maintains this host's certificate and Raft membership, leaves
// a cluster, and recovers one that has lost its quorum.
//
// It never places or moves instances, and never issues a certificate to a host
// without a valid token.
package membership
