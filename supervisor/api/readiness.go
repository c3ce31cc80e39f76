package api

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// Shortfall is the reason why a service does not do what its definition asks for.
type Shortfall = plan.Shortfall

// Readiness is the response to GET /v1/readiness and GET /v1/readiness/pages.
type Readiness struct {
	// Shortfalls is sorted by service. A service that is stopped or asleep has none.
	Shortfalls []Shortfall `json:"shortfalls"`
}

// ReadinessBackend checks a project, for a caller that has been waiting for some time.
type ReadinessBackend interface {
	// Shortfalls returns the services that lack instances, or whose job has not completed.
	Shortfalls(c state.Cluster, waited time.Duration) []Shortfall
	// BrokenPages requests the front page of each site, and returns those that fail.
	BrokenPages(ctx context.Context, c state.Cluster, waited time.Duration) []Shortfall
}

func (s *server) readinessRoutes() []route {
	query := []param{{"waited", paramString, "How long the caller has been waiting, such as 30s. It decides which shortfalls are final"}}
	return []route{
		{pattern: "GET /v1/readiness", needs: needsRead, scope: scopeProject, projectToken: needsRead,
			summary: "List the services that lack instances, or whose job has not completed",
			query:   query, response: Readiness{},
			answer: s.readiness(func(_ context.Context, c state.Cluster, waited time.Duration) []Shortfall {
				return s.backend.Shortfalls(c, waited)
			})},
		{pattern: "GET /v1/readiness/pages", needs: needsDeploy, scope: scopeProject, projectToken: needsDeploy,
			summary: "Request the front page of each site, and list those that fail",
			query:   query, response: Readiness{},
			answer: s.readiness(func(ctx context.Context, c state.Cluster, waited time.Duration) []Shortfall {
				return s.backend.BrokenPages(ctx, c, waited)
			})},
	}
}

func (s *server) readiness(check func(context.Context, state.Cluster, time.Duration) []Shortfall) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		text := r.URL.Query().Get("waited")
		waited, err := time.ParseDuration(text)
		if text != "" && (err != nil || waited < 0) {
			return nil, invalid("waited %q: expected a duration such as 30s", text)
		}
		v := s.view(r)
		body := Readiness{Shortfalls: []Shortfall{}}
		for _, found := range check(r.Context(), v.Cluster, waited) {
			found.Reason = v.about(found.Service, found.Reason)
			body.Shortfalls = append(body.Shortfalls, found)
		}
		return body, nil
	}
}

// Readiness returns the services that lack instances, or whose job has not completed. waited is how long the
// caller has been waiting for them.
func (c *Client) Readiness(ctx context.Context, waited time.Duration) (Readiness, error) {
	return get[Readiness](ctx, c, "v1/readiness", url.Values{"waited": {waited.String()}})
}

// BrokenPages is like Readiness for the sites whose front page fails. It blocks until they have responded.
func (c *Client) BrokenPages(ctx context.Context, waited time.Duration) (Readiness, error) {
	waiting, end := withoutResponseTimeout(c)
	defer end()
	return get[Readiness](ctx, waiting, "v1/readiness/pages", url.Values{"waited": {waited.String()}})
}
