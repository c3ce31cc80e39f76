// Package wording formats the cluster's records as human-readable sentences. It
// is the only source of these sentences: the API sends them, so the command
// line, the web UI and the logs all show the same text.
//
// It makes no decisions and uses only the facts passed to it.
package wording
