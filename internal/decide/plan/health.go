package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// health removes a service's failing instances.
func (r *round) health(s state.Service) {
	r.suspect(state.Suspect{Service: s.Name, Why: r.heal(s)})
	r.checkPassiveHealth(s)
	r.failUnhealthy(s.Name)
}

// heal decides what to do with the unhealthy instances of a service.
//
// Unhealthy instances are failed immediately, but one at a time: the next is failed only after
// the previous one has a healthy replacement. If more than half are unhealthy, the check or a
// shared dependency is more likely at fault, and removing them would cause an outage (Envoy calls
// this panic mode). Each then serves until its replacement is ready, and heal returns why the
// check is suspect.
//
// An instance that is too slow for its check but still responds to clients is overloaded. It also
// serves until its replacement is ready. If most instances are slow, none is replaced, because
// starting replacements would take capacity that is already short.
//
// A stateful instance is left running. A failed check does not tell a hung process
// from crash recovery or a long load, and a restart would start that work over.
func (r *round) heal(s state.Service) (suspicion string) {
	ready := 0
	busy := 0
	var unhealthy []state.Instance
	for i := range r.Cluster.Replicas(s.Name) {
		switch {
		case i.Phase != state.Ready:
			continue
		case i.Unhealthy != "" && !r.Cluster.HoldsData(i) && !r.statefulSidecarStarts(i):
			unhealthy = append(unhealthy, i)
			if r.busy(i) {
				busy++
			}
		}
		ready++
	}
	panics := 2*len(unhealthy) > ready
	if panics && len(unhealthy) > 1 && busy < len(unhealthy) {
		suspicion = fmt.Sprintf("%d of %d instances are unhealthy (%s: %s)",
			len(unhealthy), ready, unhealthy[0].Name, unhealthy[0].Unhealthy)
	}
	slices.SortFunc(unhealthy, func(a, b state.Instance) int {
		return cmp.Or(a.UnhealthySince.Compare(b.UnhealthySince), cmp.Compare(a.ID, b.ID))
	})
	for _, i := range unhealthy {
		if busy := r.busy(i); (panics || busy) && !newInRelease(r.Cluster, s, i) {
			r.panics[s.Name] = panics
			r.relieved[i.ID] = !(panics && busy)
			if busy {
				r.wake(r.Now.Add(TrafficWindow))
			}
			continue
		}
		if r.replacing(s) {
			return suspicion
		}
		// The command is rejected while another instance is starting.
		r.do(state.Fail{ID: i.ID, Reason: i.Unhealthy, Unhealthy: true}, "unhealthy")
	}
	return suspicion
}

// busy reports whether an instance responds to most clients although its check
// times out. For a hung instance, the check has been failing for longer than
// Traffic covers.
func (v View) busy(i state.Instance) bool {
	c := v.Traffic[i.ID]
	return i.Slow && 2*c.Unanswered < c.Requests
}

// replacementTimeout is how long to wait for a failed instance's replacement
// before failing the next unhealthy instance anyway. The unhealthy instance may
// hold the capacity that the replacement needs.
const replacementTimeout = 30 * time.Second

// replacing reports whether a recently failed instance is still awaiting its
// replacement.
func (r *round) replacing(s state.Service) bool {
	f, failed := r.Cluster.Failures.Get(s.Name)
	scale, _ := r.Cluster.Scales.Get(s.Name)
	if !failed || r.count(s).active >= scale.Wanted() {
		return false
	}
	until := f.Last.Add(replacementTimeout)
	if r.Now.Before(until) {
		r.wake(until)
		return true
	}
	return false
}

// newInRelease reports whether an instance belongs to a rollout in progress.
// Old instances then still exist, and the release is at fault.
func newInRelease(c state.Cluster, s state.Service, i state.Instance) bool {
	ro := c.Rollout
	return ro.Active() && !ro.Back && ro.Of(s.Name) && i.Revision == s.Hash
}

// suspect records when a health check starts and stops being suspect.
func (r *round) suspect(finding state.Suspect) {
	was, suspected := r.Cluster.Suspicions.Get(finding.Service)
	raised := !suspected && finding.Why != ""
	cleared := suspected && finding.Why == "" && r.disproved(was)
	if raised || cleared {
		r.do(finding, "the health check seems wrong")
	}
}

// disproved reports whether there is evidence against a suspicion. A lack of ready instances is no
// evidence. Only earlier versions suspect a single instance, which is now avoided instead.
func (r *round) disproved(s state.Suspicion) bool {
	healthy := 0
	unhealthy := 0
	for i := range r.Cluster.Replicas(s.Service) {
		switch {
		case i.Phase != state.Ready:
		case i.Unhealthy == "":
			healthy++
		default:
			unhealthy++
		}
	}
	scale, _ := r.Cluster.Scales.Get(s.Service)
	mostlyHealthy := healthy > 0 && healthy >= unhealthy
	return s.Instance != "" || scale.Wanted() == 0 || mostlyHealthy
}

// unhealthyReplaceReason returns the reason an unhealthy instance should be replaced start-first,
// or "" if it need not be.
func (r *round) unhealthyReplaceReason(i state.Instance) string {
	if i.Unhealthy == "" || !r.relieved[i.ID] {
		return ""
	}
	return "it is unhealthy: " + i.Unhealthy
}
