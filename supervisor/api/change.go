package api

import (
	"context"
	"net/http"
	"net/url"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// Operator is the body of POST /v1/services/{name}/stop, start and restart.
type Operator struct {
	// By describes who made the request.
	By string `json:"by"`
}

// Operated is the response to those calls.
type Operated struct {
	Service Service `json:"service"`
	// LastEvent is the sequence number of the last event before the operation.
	LastEvent uint64 `json:"last_event"`
}

// Operation is an operator action on a service.
type Operation string

// Operation values.
const (
	Stop    Operation = "stop"
	Start   Operation = "start"
	Restart Operation = "restart"
	// Accept continues with data that has gone back in time.
	Accept Operation = "accept"
)

// Operate requests an operation on a service and returns once the cluster has
// accepted it. Its errors are the same as for Scale.
func Operate(ctx context.Context, c *Client, o Operation, service, by string) (Operated, error) {
	return c.send[Operated](ctx, http.MethodPost, "v1/services/"+url.PathEscape(service)+"/"+string(o), Operator{By: by})
}

// JobOrder is the body of POST /v1/services/{name}/run.
type JobOrder struct {
	// Args replaces the service's command. If it is omitted, the service's own
	// command is used.
	Args []string `json:"args,omitempty"`
	By   string   `json:"by,omitempty"`
}

// JobBegun is the response to POST /v1/services/{name}/run.
type JobBegun struct {
	Service Service `json:"service"`
	// LastEvent is the sequence number of the last event before the operation.
	LastEvent uint64 `json:"last_event"`
}

// Purge is the body of POST /v1/services/{name}/purge.
type Purge struct {
	// Path selects the responses for one path with any query or, if it ends
	// with a slash, for everything below it. If it is empty, all of the
	// service's responses are selected.
	Path string `json:"path"`
}

// Purged is the response to POST /v1/services/{name}/purge.
type Purged struct {
	Hosts []exchange.Purged `json:"hosts"`
}

// Caches provides the client calls for the response cache.
type Caches struct{ Client *Client }

// Purge removes cached responses of a service. Its errors are the same as for
// Scale.
func (c Caches) Purge(ctx context.Context, service, path string) (Purged, error) {
	return c.Client.postWithoutTimeout[Purged](ctx, "v1/services/"+url.PathEscape(service)+"/purge", Purge{path})
}
