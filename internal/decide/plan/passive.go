package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// TrafficWindow is the period that a View's Traffic covers.
const TrafficWindow = 10 * time.Second

const (
	// An instance works if it has at least passiveLeast requests, and an error rate of at most passiveOthers.
	passiveLeast  = 20
	passiveOthers = 0.1
	// replaceFailingAfter and replaceSlowAfter are how long an avoided instance must keep failing its
	// tests before it is replaced.
	replaceFailingAfter, replaceSlowAfter = 20 * time.Second, 45 * time.Second
	// passivePause is how long all of a service's instances must have served
	// before one is replaced for client errors. Since the replacement is new,
	// this is also the minimum time between such replacements.
	passivePause = time.Minute
	// passivePatience limits that wait, because a service that keeps scaling always has a new instance.
	passivePatience = 3 * time.Minute
)

// checkPassiveHealth records which of a service's instances nginx avoids, and replaces one that does not recover.
//
// The instance is drained rather than failed, because client traffic must never
// add to the service's backoff.
func (r *round) checkPassiveHealth(s state.Service) {
	if r.Avoided == nil {
		return
	}
	replaced := false
	for i := range r.Cluster.Of(s.Name) {
		if i.Phase != state.Ready {
			continue
		}
		a := r.Avoided[i.ID]
		if a.Lasted == 0 && i.Avoided == "" {
			// Only an instance that has failed a test is worth an event.
			continue
		}
		if a.Symptom != i.Avoided {
			r.do(state.ReportAvoidance{ID: i.ID, Symptom: a.Symptom}, "nginx has compared the instances")
		}
		if !replaced && r.isBeyondRecovery(s, i, a) && r.mayReplaceAvoided(s, a) {
			why := fmt.Sprintf("it %s and has not recovered within %s", a.Symptom.Phrase(), a.Lasted.Round(time.Second))
			replaced = r.do(state.Drain{ID: i.ID, Why: why, KeepReady: max(1, r.count(s).ready/2)}, "clients get errors")
		}
	}
}

// isBeyondRecovery reports whether an instance has been avoided for so long that it needs a replacement.
// The instances of a release or a canary are left to its verdict.
func (r *round) isBeyondRecovery(s state.Service, i state.Instance, a state.Avoidance) bool {
	if s.Ingress == nil || s.Ingress.Health.IgnoreErrors || r.Cluster.HoldsData(i) {
		return false
	}
	if i.Role != state.RoleServing || i.Unhealthy != "" || newInRelease(r.Cluster, s, i) {
		return false
	}
	// If the instance serves other hosts, or is needed although slow, a new one would be no better.
	if c := r.Traffic[i.ID]; c.Requests >= passiveLeast && c.ErrorRate() <= passiveOthers {
		return false
	}
	if a.Symptom == state.SymptomErrors && onlyCanaryWorks(r.Cluster, s) {
		return false
	}
	limit := replaceFailingAfter
	if a.Symptom == state.SymptomSlow {
		limit = replaceSlowAfter
	}
	return a.Lasted >= limit && (a.Symptom == state.SymptomErrors || !r.mayHaveUnseenLoad(s))
}

// onlyCanaryWorks reports whether nginx avoids all stable instances of a service in favor of a canary. Their
// definition is then at fault, and a replacement would have it too.
func onlyCanaryWorks(c state.Cluster, s state.Service) bool {
	works := func(i state.Instance) bool { return i.Phase == state.Ready && i.Avoided == "" }
	has := func(role state.Role) bool { return slices.ContainsFunc(slices.Collect(c.InRole(s.Name, role)), works) }
	return has(state.RoleCanary) && !has(state.RoleServing)
}

// mayHaveUnseenLoad reports whether a host with clients of a service is lost, or has returned too recently for its backlog to be
// gone. It may have lost only the leader, and then overloads the few instances that it reaches.
func (r *round) mayHaveUnseenLoad(s state.Service) bool {
	// A host that is simply dead must not keep hung instances forever.
	const patience = time.Hour
	for h := range r.Cluster.Hosts.Values() {
		hasClients := !r.Cluster.InPool(h.Name) || s.IsInternal()
		if h.IsLost() && hasClients && !r.elapsed(h.Lost, patience) {
			return true
		}
	}
	for e := range r.Cluster.Events.Values() {
		if e.Kind == state.EventHostBack && !r.elapsed(e.At, replaceSlowAfter) {
			return true
		}
	}
	return false
}

// mayReplaceAvoided limits the rate of replacements, since a new instance may have the same trouble.
func (r *round) mayReplaceAvoided(s state.Service, a state.Avoidance) bool {
	var newest time.Time
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Phase == state.Ready {
			newest = later(newest, i.PhaseAt)
		} else if i.Active() || r.Now.Sub(i.PhaseAt) < passivePause {
			return false
		}
	}
	return a.Lasted >= passivePatience || r.elapsed(newest, passivePause)
}
