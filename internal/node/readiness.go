package node

import (
	"context"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/ingress/frontpage"
	"github.com/supervisord/supervisord/internal/state"
)

// assembleFrontPages returns lead.Options.FrontPages.
func (n *Node) assembleFrontPages(p Parts) func() map[string]plan.FrontPage {
	if n.visit = p.Visit; p.Visit == nil {
		return nil
	}
	trials := &frontpage.Trials{Cluster: n.Cluster, Visit: p.Visit, Changed: func() { n.Leader.Wake() }, Log: p.Logger.With("part", "leader")}
	n.Loops.Add("front pages", follow.Leader, trials.Lead)
	return trials.Pages
}

// Shortfalls implements api.ReadinessBackend.
func (n *Node) Shortfalls(c state.Cluster, waited time.Duration) []plan.Shortfall {
	now := n.Cluster.Now()
	return plan.Shortfalls(c, n.Round().Pending, now.Add(-waited), now)
}

// BrokenPages implements api.ReadinessBackend.
func (n *Node) BrokenPages(ctx context.Context, c state.Cluster, waited time.Duration) []plan.Shortfall {
	if n.visit == nil {
		return nil
	}
	return frontpage.Broken(ctx, n.visit, c, n.Round().Samples, waited)
}
