// Package specsync keeps the operator's compose file on this host in sync with
// the cluster's spec. Local edits are committed to the cluster, and the
// cluster's text is written to the local file.
//
// It leaves parsing to package compose. It never loses an edit: an edit that
// conflicts is saved next to the file.
package specsync
