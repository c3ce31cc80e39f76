package server

import (
	"context"
	"net/http"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/supervisor/api"
)

// LocationBackend reads backup targets.
type LocationBackend interface {
	// ListLocation returns the backups in a target, TARGET/CLUSTER or TARGET/CLUSTER/SERVICE.
	ListLocation(ctx context.Context, location string) (exchange.StoredBackups, error)
}

func (s *server) storedBackups(r *http.Request) (any, error) {
	if s.backend.LocationBackend == nil {
		return nil, &api.Error{Status: http.StatusNotFound, Message: "this server cannot list backup targets"}
	}
	return s.backend.ListLocation(r.Context(), r.URL.Query().Get("location"))
}
