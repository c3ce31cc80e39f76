package api

import (
	"context"
	"net/url"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
)

// Shortfall is the reason why a service does not do what its definition asks for.
type Shortfall = plan.Shortfall

// Readiness is the response to GET /v1/readiness and GET /v1/readiness/pages.
type Readiness struct {
	// Shortfalls is sorted by service. A service that is stopped or asleep has none.
	Shortfalls []Shortfall `json:"shortfalls"`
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
