package apitest

import (
	"context"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// SetShortfalls sets the results of Shortfalls and BrokenPages.
func (b *Backend) SetShortfalls(services, pages []api.Shortfall) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.shortfalls, b.brokenPages = services, pages
}

// Shortfalls implements api.ReadinessBackend.
func (b *Backend) Shortfalls(state.Cluster, time.Duration) []api.Shortfall {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.shortfalls
}

// BrokenPages implements api.ReadinessBackend.
func (b *Backend) BrokenPages(context.Context, state.Cluster, time.Duration) []api.Shortfall {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.brokenPages
}
