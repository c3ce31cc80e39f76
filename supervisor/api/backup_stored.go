package api

import (
	"context"
	"net/http"
	"net/url"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// LocationBackend reads backup targets.
type LocationBackend interface {
	// ListLocation returns the backups in a target, TARGET/CLUSTER or TARGET/CLUSTER/SERVICE.
	ListLocation(ctx context.Context, location string) (exchange.StoredBackups, error)
}

func (s *server) storedBackups(r *http.Request) (any, error) {
	if s.backend.LocationBackend == nil {
		return nil, &Error{Status: http.StatusNotFound, Message: "this server cannot list backup targets"}
	}
	return s.backend.ListLocation(r.Context(), r.URL.Query().Get("location"))
}

// StoredBackups returns the backups in a location, including those of other clusters.
func (c *Client) StoredBackups(ctx context.Context, location string) (exchange.StoredBackups, error) {
	return get[exchange.StoredBackups](ctx, c, "v1/backups/stored", url.Values{"location": {location}})
}
