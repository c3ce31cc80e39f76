// Package server serves the daemon's HTTP API, its Prometheus metrics and its web UI. It shares the
// request and response types of package api with the client, so the two cannot drift apart.
//
// The server reads the cluster state and the host's measurements from a
// Backend, and proposes commands to it. Responses are JSON, including errors
// ([api.Error]), unless a route declares another media type, as the metrics, logs,
// event streams and the web UI do.
//
// # Access control
//
// Each route requires a role: read, rehearse, deploy or admin. A user of the
// Unix socket, which root and the socket's group can open, has the admin role,
// unless the request has a project token or a token with the rehearse role.
// Over TCP, the role comes from an API token, the token file or a browser
// session. Without one, a caller can view the status, events and metrics,
// unless the daemon requires a token. Logs need the read role, because
// applications may write anything to them.
//
// A web page from another origin can neither read nor make changes: the server
// rejects cross-origin requests that make changes and, to prevent DNS
// rebinding, any Host header that is not an IP address, localhost, the name of
// a cluster host or a configured name.
//
// Known secrets are redacted from responses. Only the admin role gets the
// compose file and unredacted logs.
package server
