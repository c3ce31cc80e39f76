package lead

import (
	"context"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
)

// sideRollbacks commits the rollbacks of side projects in the background, because their image checks
// would delay the rounds of all projects.
type sideRollbacks struct {
	commit func(context.Context, []plan.Step) bool
	// running is the set of projects whose rollback is being committed.
	running sync.Map
	group   sync.WaitGroup
}

// start starts the side projects' rollbacks among the steps, and returns the other steps.
func (b *sideRollbacks) start(ctx context.Context, steps []plan.Step) (others []plan.Step) {
	for _, s := range steps {
		project, _, back := s.RollBack()
		if !back || project == "" {
			others = append(others, s)
			continue
		}
		if _, running := b.running.LoadOrStore(project, true); running {
			continue
		}
		b.group.Go(func() {
			defer b.running.Delete(project)
			if !b.commit(ctx, []plan.Step{s}) {
				select {
				case <-ctx.Done():
				case <-time.After(refusedDelay):
				}
			}
		})
	}
	return others
}
