package lead

import (
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
)

// maxDormancy is the longest time between rounds that include the sleeping projects.
const maxDormancy = time.Minute

// settledRound describes a complete round that found nothing to do. The zero value covers no round.
type settledRound struct {
	index uint64
	until time.Time
}

func settledBy(v plan.View, r plan.Result) settledRound {
	if len(r.Steps) > 0 {
		return settledRound{}
	}
	until := v.Now.Add(maxDormancy)
	if !r.Next.IsZero() && r.Next.Before(until) {
		until = r.Next
	}
	return settledRound{v.Cluster.Index, until}
}

// covers reports whether a round may skip the dormant projects.
func (s settledRound) covers(v plan.View) bool {
	return v.Cluster.Index == s.index && v.Now.Before(s.until)
}
