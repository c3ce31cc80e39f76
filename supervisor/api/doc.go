// Package api is the Go client of the daemon's HTTP API, with the types of its requests and responses.
//
// [NewClient] connects to a daemon's Unix socket or TCP address. If the daemon rejects a request, the
// method returns an [*Error], which matches [ErrNotFound] or another of the Err values.
package api
