package server

import (
	"context"
	"net/http"

	"github.com/supervisord/supervisord/supervisor/api"
)

// HelperBackend manages this host's helper containers.
type HelperBackend interface {
	// RenewHelpers returns once the replacements have started.
	RenewHelpers(ctx context.Context) (api.HelperRenewal, error)
}

func (s *server) renewHelpers(r *http.Request) (any, error) {
	if s.backend.HelperBackend == nil {
		return api.HelperRenewal{}, nil
	}
	renewal, err := s.backend.RenewHelpers(r.Context())
	if err != nil {
		return nil, &api.Error{
			Status:  http.StatusServiceUnavailable,
			Message: "cannot replace the outdated helper containers: " + err.Error(),
			Hint:    "check Docker on this host, and try again",
		}
	}
	return renewal, nil
}
