package plan

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

// A release that has changed a stateful service often cannot be rolled back, because the earlier definition
// could not use the data. It pauses instead, and the stateless services that it has broken go back alone.
// The others stay, because their old instances may be unable to use the stateful service's new definition.

// judgePaused records the stateless services whose clients get worse responses from a paused release
// than from the last good revision.
func (r *round) judgePaused() {
	c := r.Cluster
	if !c.Rollout.Paused || c.Rollout.Back {
		return
	}
	changesData := slices.ContainsFunc(c.Rollout.Services, func(name string) bool { return c.Spec.Services[name].Stateful })
	if target, obstacle := automaticTarget(c); !changesData || obstacle != "" || target != c.Rollout.Good {
		return
	}
	good, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	release, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Revision))
	j := releaseJudge{cluster: c, now: r.Now, good: good.Spec, responses: r.Responses, sidecarsOf: r.sidecarsOf}
	for name, site := range c.Spec.Services {
		if site.Ingress == nil || site.Ingress.Health.IgnoreErrors {
			continue
		}
		hasBrokenRoute := false
		for _, f := range r.FailingRoutes {
			hasBrokenRoute = hasBrokenRoute || (f.Service == name && f.OnTrial(c.Rollout) && f.Isolated && f.Certain)
		}
		for _, t := range []releaseTrial{j.ownTrial(site), j.dependencyTrial(site)} {
			if !t.hasOnlyStatelessSuspects() || t.oldFailsMore() {
				continue
			}
			if hasBrokenRoute || j.regressed(t, release.Ended) {
				for _, s := range t.suspects {
					r.broken[s.Name] = s.SidecarOf() == "" && !r.hasStatefulSidecar(s)
				}
			}
		}
	}
}

func (t releaseTrial) hasOnlyStatelessSuspects() bool {
	return len(t.suspects) > 0 && !slices.ContainsFunc(t.suspects, func(s state.Service) bool { return s.Stateful })
}

// oldFailsMore reports whether the latest responses without the release have more errors than those with it.
func (t releaseTrial) oldFailsMore() bool {
	y := errorSymptom()
	return y.sum(tail(t.old, lastSeconds)).rate() > y.sum(tail(t.fresh, lastSeconds)).rate()+y.margin
}

// regressed reports whether a trial has gone against a paused release. The release has already failed, so a
// doubt is enough if it outlasts the first seconds of the pause. Later responses count only alongside those of old
// instances, because a pause can last for days, and an outage during it is no evidence.
func (j releaseJudge) regressed(t releaseTrial, paused time.Time) bool {
	if len(t.old) == 0 {
		return false
	}
	settled := paused.Add(errorsPersist)
	fresh := from(t.fresh, j.cluster.Rollout.Resumed)
	early := upTo(fresh, settled)
	latest := from(early, paused.Add(time.Nanosecond))
	if len(latest) == 0 {
		latest = early
	}
	alongside := upTo(from(fresh, paused), t.old[len(t.old)-1].At)
	for _, y := range []symptom{errorSymptom(), slowSymptom(t.old, t.site.Ingress.SlowStart)} {
		isProven := y.proof(t.old, upTo(fresh, paused)) != "" || y.worse(from(t.old, paused), alongside, provenZ) != ""
		isInDoubt := y.doubt(t.old, early) != "" || y.worse(t.old, latest, doubtZ) != ""
		if isProven || (isInDoubt && !j.now.Before(settled)) {
			return true
		}
	}
	return false
}

// upTo returns the seconds that are not after at.
func upTo(seconds []Second, at time.Time) []Second {
	return seconds[:len(seconds)-len(from(seconds, at.Add(time.Nanosecond)))]
}

// goesBack reports whether an instance of a paused release must be replaced by def, the earlier definition
// of its service.
func (r *round) goesBack(def state.Service, i state.Instance) bool {
	if !r.broken[def.Name] || i.Revision == def.Hash {
		return false
	}
	active := r.Cluster.Spec.Services[def.Name]
	return i.Revision == active.Hash && active.Update.OnFailure != state.OnFailurePause
}
