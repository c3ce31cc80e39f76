package plan

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// routePatience is how long each failure of a route holds a rollout for the next one, up to doubtFactor times.
const routePatience = 5 * time.Second

// judgeRoutes fails the release if it has broken a route, and reports whether it did. The first
// failures only hold the rollout.
func (r *round) judgeRoutes() bool {
	ro := r.Cluster.Rollout
	for _, f := range r.FailingRoutes {
		if ro.Back || !r.Cluster.Owns(f.Service) || !f.OnTrial(ro) || !f.Isolated {
			continue
		}
		suspects := routeSuspects(r.Cluster, f.Service)
		if len(suspects) == 0 {
			continue
		}
		newest, inUse, monitor := trialTimes(r.Cluster, suspects)
		why := f.Service + ": " + f.String()
		// A series of cold starts must not add up to a broken route.
		if f.Certain && f.Last.Sub(newest) >= errorsPersist {
			if strings.Contains(f.Route, "*") {
				why += "; supervisord logs nginx --service " + f.Service + " --level error shows the paths"
			}
			failForResponses(r.draft, suspects[0], why)
			return true
		}
		patience := time.Duration(min(f.After.Failed, doubtFactor)) * routePatience
		if r.elapsed(f.Last, patience) || r.elapsed(inUse, monitor+doubtFactor*errorsPersist) {
			continue
		}
		for _, s := range suspects {
			r.doubts[s.Name] = cmp.Or(r.doubts[s.Name], why)
		}
	}
	return false
}

// routeSuspects returns the services behind a site that the release changes, stateful services first.
func routeSuspects(c state.Cluster, site string) (suspects []state.Service) {
	good, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	for _, name := range append([]string{site}, behind(c.Spec, site)...) {
		if s := c.Spec.Services[name]; isJudged(c, s, good.Spec) {
			suspects = append(suspects, s)
		}
	}
	slices.SortStableFunc(suspects, func(a, b state.Service) int { return cmpBool(!a.Stateful, !b.Stateful) })
	return suspects
}
