package plan

import (
	"cmp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// releaseTrial compares a site's responses with and without a release.
type releaseTrial struct {
	site state.Service
	// suspects are the changed services that a regression is attributed to. The first
	// one's update_config applies.
	suspects []state.Service
	// old and fresh are the responses without and with the release, oldest first.
	old, fresh []Second
}

// releaseJudge sets up and evaluates the trials of a release. It proposes nothing.
type releaseJudge struct {
	cluster state.Cluster
	now     time.Time
	// resumed is when the leader last lost or regained sight of a host.
	resumed time.Time
	// good is the spec of the last good revision.
	good       state.Spec
	responses  map[string][]Second
	excess     map[string]float64
	sidecarsOf func(owner string) []state.Service
	// doubts is the round's map, to which try adds.
	doubts map[string]string
}

// doubtFactor limits how long a doubt holds a rollout, as a multiple of the time that a
// regression must persist.
const doubtFactor = 3

// judgeRelease fails the release if clients get significantly worse responses from it,
// and reports whether it did. While there is only a doubt, the rollout is held.
func (r *round) judgeRelease() bool {
	ro := r.Cluster.Rollout
	good, known := r.Cluster.Releases.Get(state.ReleaseKey(ro.Good))
	if ro.Back || !known {
		return false
	}
	j := releaseJudge{cluster: r.Cluster, now: r.Now, good: good.Spec, responses: r.Responses, sidecarsOf: r.sidecarsOf, doubts: r.doubts}
	j.excess = r.Excess
	j.resumed = later(r.Observation.resumed, r.Observation.interrupted)
	for _, name := range sortedNames(r.Cluster.Spec.Services) {
		site := r.Cluster.Spec.Services[name]
		if r.judgeAvoided(j, site) {
			return true
		}
		if site.Ingress == nil || site.Ingress.Health.IgnoreErrors || len(r.Responses[name]) == 0 {
			continue
		}
		for _, t := range []releaseTrial{j.ownTrial(site), j.dependencyTrial(site)} {
			why := cmp.Or(j.try(t), j.tryWithoutBaseline(t))
			if why == "" {
				continue
			}
			if t.suspects[0].Stateful && r.doubts[name] != "" {
				// The site's own new instances are in doubt too, and they can go back.
				continue
			}
			failForResponses(r.draft, t.suspects[0], why)
			return true
		}
	}
	return false
}

// failForResponses fails a release because of what clients get from a service.
func failForResponses(d *draft, s state.Service, why string) {
	const overrule = "; if that is expected, deploy with --accept-errors"
	if !s.Stateful {
		rollBackOrPause(d, s, why+overrule)
		return
	}
	// The new version may be upgrading its data, which the old one could not read.
	why += "; " + s.Name + " is stateful, so it is not rolled back automatically" + overrule
	d.do(state.PauseRollout{Revision: d.Cluster.Rollout.Revision, Why: why}, "failed")
}

// isJudged reports whether the responses of a long-running service that the release changes can fail the release.
func isJudged(c state.Cluster, s state.Service, good state.Spec) bool {
	isChanged := c.Rollout.Of(s.Name) && s.Hash != good.Services[s.Name].Hash
	return isChanged && !s.Once() && !s.Update.Tolerates(1, 1) && !c.AcceptsErrors()
}

// ownTrial compares a site's new instances with its old instances, or with the instances
// of the service whose host names it takes over.
func (j releaseJudge) ownTrial(site state.Service) releaseTrial {
	if !isJudged(j.cluster, site, j.good) {
		return releaseTrial{}
	}
	t := releaseTrial{site: site, suspects: []state.Service{site}}
	for _, s := range j.responses[site.Name] {
		switch s.Definition {
		case site.Hash:
			t.fresh = append(t.fresh, s)
		case j.good.Services[site.Name].Hash, state.RevisionAdopted:
			t.old = append(t.old, s)
		}
	}
	t.fresh = from(t.fresh, j.cluster.Rollout.Began)
	if before := j.cluster.Predecessors(site); len(t.old) == 0 && len(before) > 0 {
		t.old = j.responses[before[0].Name]
	}
	return t
}

// dependencyTrial compares a site's responses before and after new instances of the services
// behind it, or of its sidecars, became ready. It covers an application behind its own proxy or a VPN.
func (j releaseJudge) dependencyTrial(site state.Service) releaseTrial {
	t := releaseTrial{site: site}
	var first time.Time
	used := slices.Clone(j.sidecarsOf(site.Name))
	for _, name := range behind(j.cluster.Spec, site.Name) {
		used = append(append(used, j.cluster.Spec.Services[name]), j.sidecarsOf(name)...)
	}
	for _, s := range used {
		if oldest, _ := readyTimes(j.cluster, s); isJudged(j.cluster, s, j.good) && !oldest.IsZero() {
			t.suspects = append(t.suspects, s)
			if first.IsZero() || oldest.Before(first) {
				first = oldest
			}
		}
	}
	slices.SortStableFunc(t.suspects, func(a, b state.Service) int { return cmpBool(!a.Stateful, !b.Stateful) })
	all := j.responses[site.Name]
	t.old = all[:len(all)-len(from(all, j.cluster.Rollout.Began))]
	t.fresh = from(all, first)
	if len(t.suspects) > 0 && t.suspects[0].Stateful && site.Hash != j.good.Services[site.Name].Hash {
		// The site's old instances may be unable to use the new database, as after a change of its
		// password. A pause would leave them serving, and the release replaces them.
		t.fresh = slices.DeleteFunc(slices.Clone(t.fresh), func(s Second) bool { return s.Definition != site.Hash })
	}
	return t
}

// try returns the proof of a regression, or "" if there is none. It records a doubt.
func (j releaseJudge) try(t releaseTrial) string {
	if len(t.suspects) == 0 || len(t.old) == 0 || len(t.fresh) == 0 {
		return ""
	}
	if j.now.Sub(t.fresh[len(t.fresh)-1].At) > TrafficWindow {
		return ""
	}
	newest, inUse, monitor := trialTimes(j.cluster, t.suspects)
	// Latency counts only at a comparable load.
	warming := from(t.fresh, newest)
	offered := requestRate(warming) + j.excess[t.site.Name]
	if before := t.old[:len(t.old)-len(from(t.old, j.cluster.Rollout.Began))]; offered > moreLoad*requestRate(before) {
		warming = nil
	}
	for _, test := range []struct {
		symptom
		fresh []Second
	}{{errorSymptom(), t.fresh}, {slowSymptom(t.old, t.site.Ingress.SlowStart), warming}} {
		if test.doubt(t.old, test.fresh) == "" {
			continue
		}
		fresh := from(test.fresh, j.undisturbedSince(t))
		doubt := test.doubt(t.old, fresh)
		if doubt == "" {
			continue
		}
		if j.now.Before(later(inUse, j.resumed).Add(monitor + doubtFactor*test.persists)) {
			for _, s := range t.suspects {
				j.doubts[s.Name] = t.site.Name + ": " + doubt
				if owner := s.SidecarOf(); owner != "" {
					// A sidecar is rolled out by replacing its owner.
					j.doubts[owner] = j.doubts[s.Name]
				}
			}
		}
		// A series of cold starts must not add up to a persistent regression.
		if proof := test.proof(t.old, from(fresh, newest)); proof != "" {
			return t.site.Name + ": " + proof
		}
	}
	return ""
}

// trialTimes returns when the suspects' newest instance became ready, since when their new instances get all requests,
// and their longest monitor period.
func trialTimes(c state.Cluster, suspects []state.Service) (newest, inUse time.Time, monitor time.Duration) {
	newest = c.Rollout.Began
	for _, s := range suspects {
		_, at := readyTimes(c, s)
		newest = later(newest, at)
		inUse = later(inUse, callersMovedAt(c, s))
		monitor = max(monitor, cmp.Or(s.Update.Monitor, state.DefaultMonitor))
	}
	return newest, later(newest, inUse), monitor
}

// undisturbedSince returns the time since which the site's dependencies and the
// databases, other than the suspects, have all been working. It is in the future while
// one is down.
func (j releaseJudge) undisturbedSince(t releaseTrial) (since time.Time) {
	used := map[string]bool{}
	for _, name := range dependencies(j.cluster.Spec, t.site.Name) {
		used[name] = true
	}
	if len(t.suspects) > 0 && t.suspects[0].Name != t.site.Name {
		// The site is only thought to call the suspects, so any other backend explains its errors as well.
		for _, name := range behind(j.cluster.Spec, t.site.Name) {
			used[name] = true
		}
	}
	for name, s := range j.cluster.Spec.Services {
		suspect := slices.ContainsFunc(t.suspects, func(s state.Service) bool { return s.Name == name })
		mayBeUsed := used[name] || s.Database != nil
		used[name] = mayBeUsed && !suspect && !s.Once() && !j.cluster.Completed(name)
		if scale, _ := j.cluster.Scales.Get(name); used[name] && scale.Wanted() > 0 && j.cluster.Working(name) == 0 {
			return j.now.Add(time.Second)
		}
	}
	for e := range j.cluster.Events.Values() {
		if used[e.Service] && (e.Kind == state.EventInstanceReady || e.Kind == state.EventInstanceHealthy) {
			since = later(since, e.At)
		}
	}
	return since
}

// readyTimes returns when the first and the last ready instance of a service's current
// definition began to serve it. Both are zero if there is no such instance.
func readyTimes(c state.Cluster, s state.Service) (first, last time.Time) {
	for i := range c.Replicas(s.Name) {
		if i.Phase != state.Ready || i.Revision != s.Hash {
			continue
		}
		if last = later(last, since(i)); first.IsZero() || since(i).Before(first) {
			first = since(i)
		}
	}
	return first, last
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
