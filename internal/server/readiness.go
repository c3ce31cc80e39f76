package server

import (
	"context"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// ReadinessBackend checks a project, for a caller that has been waiting for some time.
type ReadinessBackend interface {
	// Shortfalls returns the services that lack instances, or whose job has not completed.
	Shortfalls(c state.Cluster, waited time.Duration) []api.Shortfall
	// BrokenPages requests the front page of each site, and returns those that fail.
	BrokenPages(ctx context.Context, c state.Cluster, waited time.Duration) []api.Shortfall
}

func (s *server) readinessRoutes() []route {
	query := []param{{"waited", paramString, "How long the caller has been waiting, such as 30s. It decides which shortfalls are final"}}
	return []route{
		{pattern: "GET /v1/readiness", needs: needsRead, scope: scopeProject, projectToken: needsRead,
			summary: "List the services that lack instances, or whose job has not completed",
			query:   query, response: api.Readiness{},
			answer: s.readiness(func(_ context.Context, c state.Cluster, waited time.Duration) []api.Shortfall {
				return s.backend.Shortfalls(c, waited)
			})},
		{pattern: "GET /v1/readiness/pages", needs: needsDeploy, scope: scopeProject, projectToken: needsDeploy,
			summary: "Request the front page of each site, and list those that fail",
			query:   query, response: api.Readiness{},
			answer: s.readiness(func(ctx context.Context, c state.Cluster, waited time.Duration) []api.Shortfall {
				return s.backend.BrokenPages(ctx, c, waited)
			})},
	}
}

func (s *server) readiness(check func(context.Context, state.Cluster, time.Duration) []api.Shortfall) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		text := r.URL.Query().Get("waited")
		waited, err := time.ParseDuration(text)
		if text != "" && (err != nil || waited < 0) {
			return nil, invalid("waited %q: expected a duration such as 30s", text)
		}
		v := s.view(r)
		body := api.Readiness{Shortfalls: []api.Shortfall{}}
		for _, found := range check(r.Context(), v.Cluster, waited) {
			found.Reason = v.about(found.Service, found.Reason)
			body.Shortfalls = append(body.Shortfalls, found)
		}
		return body, nil
	}
}
