package peer

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
)

const pathMigrations = "/rpc/v1/migrations"

// Migrations rehearses migrations on this host.
type Migrations interface {
	// Serve carries out an order, and writes its progress and its result.
	Serve(ctx context.Context, order json.RawMessage, to io.Writer) error
}

func serveMigrations(mux *http.ServeMux, m Migrations) {
	if m != nil {
		stream(mux, pathMigrations, func(r *http.Request, order json.RawMessage, to, _ io.Writer) error {
			return m.Serve(r.Context(), order, to)
		})
	}
}

// RehearseMigrations calls [Migrations.Serve] on the host at address.
func (c *Client) RehearseMigrations(ctx context.Context, address string, order json.RawMessage, to io.Writer) error {
	return c.stream(ctx, address, pathMigrations, order, to, io.Discard)
}
