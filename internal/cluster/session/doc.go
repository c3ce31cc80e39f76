// Package session is the protocol for interacting with a command in a container
// from another process or host. It uses one full-duplex HTTP request whose
// request and response bodies are streams of frames. Files are copied to and
// from containers the same way.
//
// The package is independent of containers and of the cluster.
package session
