package agenttest

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Projects returns the sorted names of the side projects that have been prepared and not removed.
func (e *Engine) Projects() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Sorted(maps.Keys(e.projects))
}

// RemoveProject removes the networks of a side project.
func (e *Engine) RemoveProject(ctx context.Context, _ state.Cluster, p state.Project) error {
	return e.call(ctx, Call{"remove project", ""}, 10*time.Millisecond, 200*time.Millisecond, func() error {
		e.mu.Lock()
		defer e.mu.Unlock()
		delete(e.projects, p.Name)
		return nil
	})
}
