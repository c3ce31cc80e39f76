package maintenance

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// Proposer commits commands.
type Proposer interface {
	Propose(ctx context.Context, cmds ...state.Command) error
}

// Cluster is this host's copy of the state.
type Cluster interface {
	follow.Lagging
	follow.Timed
	Proposer
}

// Leader starts and advances rounds while this host is the leader.
type Leader struct {
	Cluster Cluster
	// Look returns the state with the hosts' latest health.
	Look func() problems.View
	// Log is the local Raft log, which never forwards proposals.
	Log    Proposer
	Logger *slog.Logger
}

// reportTime is the time in which a new leader hears from all hosts. A deadline that has passed without a
// leader is not enforced before.
const reportTime = 5 * time.Second

// Lead runs until ctx is canceled, which happens when leadership is lost.
func (l Leader) Lead(ctx context.Context) error {
	began := time.Now()
	return follow.Watch(ctx, l.Cluster, func(ctx context.Context, c state.Cluster) (next follow.Next) {
		if m := c.Maintenance; c.Spec.Maintenance != nil || m.Phase != "" || !m.Next.IsZero() {
			next = follow.Tick(time.Second)
			if time.Since(began) >= reportTime {
				l.step(ctx, c)
			}
		}
		return next
	})
}

func (l Leader) step(ctx context.Context, c state.Cluster) {
	v := problems.View{Cluster: c, Now: l.Cluster.Now()}
	if c.Maintenance.Phase != "" {
		v = l.Look()
	}
	cmds := Decide(v)
	if len(cmds) == 0 {
		return
	}
	// A rejected command was decided on an earlier state.
	if err := l.Log.Propose(ctx, cmds...); err != nil && ctx.Err() == nil && !errors.Is(err, state.ErrRefused) {
		l.Logger.WarnContext(ctx, "cannot advance the maintenance, retrying", "err", err)
	}
}
