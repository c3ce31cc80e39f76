package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// An instance that nginx avoids gets too few requests for a comparison of responses, so the avoidance
// itself is evidence against its release or canary.
const (
	// avoidedPersists is errorsPersist for an avoided instance, which nginx tests after about 10 seconds.
	avoidedPersists = 9 * time.Second
	// retestWithin is the time in which nginx tests an avoided instance again, if the site has requests.
	retestWithin = time.Minute
	// A release that goes in and out of avoidance is in doubt while flappingRate of its latest
	// flappingSample requests have failed.
	flappingSample, flappingRate = 40, 0.2
	// clearingSample is the number of responses that can clear a release although an instance is avoided.
	clearingSample = 20
)

// avoidedTrial is the evidence from the avoidance of a site's new instances.
type avoidedTrial struct {
	// avoided lists the new instances that nginx avoids, and proven those that have failed for long enough.
	avoided, proven []state.Instance
	// good is the number of new instances that demonstrably serve well.
	good int
}

// isolated reports whether the fault is with single instances, and not with their definition.
func (t avoidedTrial) isolated() bool { return t.good >= len(t.avoided) }

// tryAvoided collects the evidence on the ready instances of a definition that have a role. suspect is
// the site itself, or a sidecar whose current definition the instances must have.
func tryAvoided(d *draft, site, suspect state.Service, role state.Role) (t avoidedTrial) {
	for i := range d.Cluster.InRole(site.Name, role) {
		if i.Phase != state.Ready || i.Revision != site.Hash {
			continue
		}
		if suspect.Name != site.Name {
			if sidecar, _ := d.Cluster.SidecarIn(i, suspect.Name); sidecar.Phase != state.Ready || sidecar.Revision != suspect.Hash {
				continue
			}
		}
		if _, avoided := d.Avoided[i.ID]; avoided {
			if t.avoided = append(t.avoided, i); avoidanceProves(d, site, i) {
				t.proven = append(t.proven, i)
			}
		} else if servesWell(d, i) {
			t.good++
		}
	}
	return t
}

func servesWell(d *draft, i state.Instance) bool {
	c := d.Traffic[i.ID]
	return c.Requests >= passiveLeast && c.ErrorRate() <= passiveOthers
}

// avoidanceProves reports whether an instance has been avoided for longer than a cold start, an outage
// of a dependency or of its host, or a full CPU explains.
func avoidanceProves(d *draft, site state.Service, i state.Instance) bool {
	a := d.Avoided[i.ID]
	persists := avoidedPersists
	if a.Symptom == state.SymptomSlow {
		persists = slowPersists + site.Ingress.SlowStart
	}
	persists += d.Observation.missedSince(i.Host, later(since(i), d.Now.Add(-a.Lasted-retestWithin)))
	if a.Lasted < persists || lacksCPU(d, i) || d.Observation.hosts[i.Host].obstacle != "" {
		return false
	}
	undisturbed := releaseJudge{cluster: d.Cluster, now: d.Now}.undisturbedSince(releaseTrial{site: site})
	return !undisturbed.After(since(i)) || d.elapsed(undisturbed, retestWithin)
}

// lacksCPU reports whether the load on its host explains why an instance is avoided.
func lacksCPU(d *draft, i state.Instance) bool {
	return d.Avoided[i.ID].Symptom != state.SymptomErrors && d.Hosts[i.Host].Overloaded()
}

func describeAvoided(d *draft, i state.Instance) string {
	a := d.Avoided[i.ID]
	what := "failed"
	switch a.Symptom {
	case state.SymptomHangs:
		what = "got no response"
	case state.SymptomSlow:
		what = "took far too long"
	}
	if a.Lasted > 0 {
		what += " over " + state.Brief(a.Lasted)
	}
	return fmt.Sprintf("nginx avoids %s: %d requests %s, while other instances worked", i.Name, a.Hurt, what)
}

// judgeAvoided fails the release if nginx keeps avoiding the new instances of a site, and reports whether
// it did. It records doubts, and replaces an instance that fails alone.
func (r *round) judgeAvoided(j releaseJudge, site state.Service) bool {
	if site.Ingress == nil || site.Ingress.Health.IgnoreErrors || site.Stateful {
		return false
	}
	suspect, changed := j.suspectOfAvoidance(site)
	if !changed {
		return false
	}
	t := tryAvoided(r.draft, site, suspect, state.RoleServing)
	own := j.ownTrial(site)
	doubt, proof := j.tryFlapping(own)
	if len(t.proven) > 0 && !hasOutage(from(own.old, later(since(t.proven[0]), r.Now.Add(-retestWithin))), 0) {
		if proof = describeAvoided(r.draft, t.proven[0]); t.isolated() || (suspect.Name == site.Name && r.clearsRelease(own, t.proven[0])) {
			r.do(state.Fail{ID: t.proven[0].ID, Reason: proof, Blameless: true}, "clients get errors")
			return false
		}
	}
	if proof != "" {
		failForResponses(r.draft, suspect, site.Name+": "+proof)
		return true
	}
	if n := slices.IndexFunc(t.avoided, func(i state.Instance) bool { return r.awaitsRetest(site, i) }); n >= 0 {
		doubt = describeAvoided(r.draft, t.avoided[n])
	}
	if doubt != "" {
		r.doubts[site.Name] = site.Name + ": " + doubt
		r.doubts[suspect.Name] = r.doubts[site.Name]
	}
	return false
}

// clearsRelease reports whether the new instances have had no unusual errors since nginx began to avoid one of them.
// The site's usual errors can prolong an avoidance that a cold start has caused.
func (r *round) clearsRelease(t releaseTrial, i state.Instance) bool {
	a, y := r.Avoided[i.ID], errorSymptom()
	latest := from(t.fresh, r.Now.Add(-a.Lasted))
	is, was := y.sum(latest), y.sum(t.old)
	if a.Symptom != state.SymptomErrors || is.of < clearingSample || was.of < clearingSample {
		return false
	}
	return is.rate() < flappingRate && (is.rate() <= was.rate()+y.margin || significance(is, was) < lastingZ)
}

// suspectOfAvoidance returns the site if the release changes it, or else a stateless sidecar that it changes.
func (j releaseJudge) suspectOfAvoidance(site state.Service) (suspect state.Service, changed bool) {
	if isJudged(j.cluster, site, j.good) {
		return site, true
	}
	for _, s := range j.sidecarsOf(site.Name) {
		if isJudged(j.cluster, s, j.good) && !s.Stateful {
			return s, true
		}
	}
	return state.Service{}, false
}

// hasOutage reports whether the old instances have had a burst of errors well above their usual rate. The new
// instances may then have failed for the same reason.
func hasOutage(seconds []Second, usual float64) bool {
	const leastErrors, leastRate = 3, 0.3
	y := errorSymptom()
	unusual := max(leastRate, regressionFactor*usual)
	for n := range seconds {
		for _, length := range []int{lastSeconds, 2 * lastSeconds} {
			if f := y.sum(tail(seconds[:n+1], length)); f.bad >= leastErrors && f.rate() >= unusual {
				return true
			}
		}
	}
	return false
}

// awaitsRetest reports whether an avoided instance holds its release. As long as the site has requests,
// they either end the avoidance or prove the fault.
func (r *round) awaitsRetest(site state.Service, i state.Instance) bool {
	if !r.elapsed(later(since(i), r.Observation.resumed), cmp.Or(site.Update.Monitor, state.DefaultMonitor)+doubtFactor*errorsPersist) {
		return true
	}
	// An nginx that gets no more requests may go on avoiding an instance that has recovered.
	recovered := r.Avoided[i.ID].Symptom == state.SymptomErrors && servesWell(r.draft, i)
	last := tail(r.Responses[site.Name], 1)
	return !recovered && !lacksCPU(r.draft, i) && len(last) > 0 && !r.elapsed(last[0].At, retestWithin)
}

// tryFlapping judges the latest requests to the new instances, however long they took to arrive. A few
// good responses between two periods of avoidance end the doubt of releaseJudge.try, but not this one.
func (j releaseJudge) tryFlapping(t releaseTrial) (doubt, proof string) {
	y := errorSymptom()
	fresh := from(t.fresh, j.undisturbedSince(t))
	if len(t.old) == 0 || y.sum(from(fresh, j.now.Add(-doubtFactor*errorsPersist))).bad == 0 {
		return "", ""
	}
	n := 1
	for n < len(fresh) && y.sum(tail(fresh, n)).of < flappingSample {
		n++
	}
	latest := tail(fresh, n)
	if doubt = y.worse(t.old, latest, doubtZ); doubt == "" || y.sum(latest).rate() < flappingRate {
		return "", ""
	}
	_, newest := readyTimes(j.cluster, t.site)
	return doubt, y.proof(t.old, from(fresh, newest))
}

// judgeAvoidedCanary amends the verdict on a canary with its avoided instances, and replaces one that fails alone.
func judgeAvoidedCanary(d *draft, site state.Service, v Verdict) Verdict {
	t := tryAvoided(d, site, site, state.RoleCanary)
	switch {
	case v.Worse || len(t.avoided) == 0:
		return v
	case len(t.proven) == 0:
		return Verdict{Why: describeAvoided(d, t.avoided[0])}
	}
	why := describeAvoided(d, t.proven[0])
	if t.isolated() {
		// A failed instance would abort the canary.
		d.do(state.Drain{ID: t.proven[0].ID, Why: why}, "clients get errors")
		return Verdict{Why: why}
	}
	return Verdict{Known: true, Worse: true, Why: why}
}
