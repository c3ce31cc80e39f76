package peer

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

type keyBody struct {
	ID string `json:"id"`
}

type rehearseBody struct {
	Names []string `json:"names"`
}

// serveCerts registers the certificate-related calls.
func serveCerts(mux *http.ServeMux, log *slog.Logger, c Certs) {
	if c == nil {
		return
	}
	serve(mux, log, pathKey, func(r *http.Request, body keyBody) ([]byte, error) { return c.Key(r.Context(), body.ID) })
	serve(mux, log, pathRehearse, func(r *http.Request, body rehearseBody) (exchange.Rehearsal, error) {
		return c.Rehearse(r.Context(), body.Names)
	})
}

// Key calls [Certs.Key] on the host at address.
func (c *Client) Key(ctx context.Context, address, id string) ([]byte, error) {
	return call[[]byte](ctx, c, address, pathKey, keyBody{id})
}

// Rehearse calls [Certs.Rehearse] on the host at address.
func (c *Client) Rehearse(ctx context.Context, address string, names []string) (exchange.Rehearsal, error) {
	return call[exchange.Rehearsal](ctx, c, address, pathRehearse, rehearseBody{names})
}
