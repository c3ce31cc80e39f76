package plan

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

const (
	// baselinePeriod is the time before a release whose responses it is compared with.
	baselinePeriod = time.Minute
	// assumedDefinition marks responses that stand in for a baseline. With regressionFactor, assumedErrors
	// in assumedRequests fail a release if more than a third of its requests fail.
	assumedDefinition              = "(assumed)"
	assumedErrors, assumedRequests = 50, 300
)

// tryWithoutBaseline is try for a leader that has missed the responses of the previous revision, as after
// an election. If too few are left, it assumes that the revision was poor, so that only a far worse release fails.
func (j releaseJudge) tryWithoutBaseline(t releaseTrial) string {
	missed := j.resumed.After(j.cluster.Rollout.Began.Add(-baselinePeriod))
	if len(t.suspects) == 0 || !missed {
		return ""
	}
	// The missing responses of an old instance on a failed host must not excuse the errors of the new instances.
	t.old = onlyAnswered(t.old)
	t.fresh = onlyAnswered(t.fresh)
	if errorSymptom().sum(t.old).of >= judgeLeast {
		return j.try(t)
	}
	if j.good.Services[t.site.Name].Ingress == nil && len(j.cluster.Predecessors(t.site)) == 0 {
		// A new site has no baseline under any leader.
		return ""
	}
	assumed := Second{Definition: assumedDefinition, Requests: assumedRequests, Errors: assumedErrors}
	t.old = slices.Concat([]Second{assumed}, t.old)
	return j.try(t)
}

// onlyAnswered returns the numbers of requests and errors without the requests that got no response.
func onlyAnswered(all []Second) (answered []Second) {
	for _, s := range all {
		if s.Requests > s.Unanswered {
			counts := accesslog.Counts{Requests: s.Requests - s.Unanswered, Errors: s.Errors - s.Unanswered}
			answered = append(answered, Second{At: s.At, Definition: s.Definition, Counts: counts})
		}
	}
	return answered
}
