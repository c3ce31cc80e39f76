package peer

import (
	"context"
	"log/slog"
	"net/http"
)

const pathLongRequests = "/rpc/v1/long-requests"

// LongRequests counts the requests for which this host's nginx has waited for about the default drain time,
// by the address of their instance.
type LongRequests interface {
	Count() (map[string]int, error)
}

func serveLongRequests(mux *http.ServeMux, log *slog.Logger, l LongRequests) {
	if l != nil {
		serve(mux, log, pathLongRequests, func(*http.Request, struct{}) (map[string]int, error) { return l.Count() })
	}
}

// LongRequests calls [LongRequests.Count] on the host at address.
func (c *Client) LongRequests(ctx context.Context, address string) (map[string]int, error) {
	return call[map[string]int](ctx, c, address, pathLongRequests, struct{}{})
}
