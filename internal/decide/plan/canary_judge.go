package plan

import (
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// Trial holds the request counts from all hosts' nginx for a service since its
// canary began serving, separately for the canary and the stable instances.
// Latencies are counted only after the canary has warmed up.
type Trial struct {
	Stable accesslog.Counts `json:"stable"`
	Canary accesslog.Counts `json:"canary"`
}

// Verdict is the result of comparing a canary with the stable instances.
type Verdict struct {
	// Known reports whether there were enough requests to judge. Worse reports
	// whether the canary has significantly more errors or is significantly
	// slower.
	Known bool `json:"known"`
	Worse bool `json:"worse"`
	// Why explains the verdict in a sentence with the numbers.
	Why string `json:"why"`
}

const (
	// judgeLeast is the minimum number of requests for both the canary and the
	// stable instances.
	judgeLeast = 50
	// judgeErrors is the minimum number of canary errors.
	judgeErrors = 3
	// judgeMoreErrors and judgeMoreSlow are the minimum differences in the
	// fractions of errors and of slow requests.
	judgeMoreErrors = 0.01
	judgeMoreSlow   = 0.10
	// A request is slow if it exceeds the stable instances' judgeQuantile
	// latency by both a factor of judgeFactor and judgeMargin. Without the
	// margin, a difference that no client notices would push most requests past
	// the quantile if all take about the same time.
	judgeQuantile = 0.95
	judgeFactor   = 1.25
	judgeMargin   = 5 * time.Millisecond
	// judgeZ is the minimum difference in standard deviations. It is high
	// because the canary is evaluated every second, which gives chance many
	// tries. One evaluation in 30,000 reaches it by chance.
	judgeZ = 4
)

// Judge compares a canary with the stable instances by their fractions of
// errors and of slow requests. A difference counts if it is both large enough
// to matter and statistically significant, by the same test as in a rollout.
func Judge(t Trial) Verdict {
	c := t.Canary
	s := t.Stable
	if c.Sent() < judgeLeast || s.Sent() < judgeLeast {
		return Verdict{Why: fmt.Sprintf("too few requests to compare: %d to the canary and %d to the other instances; each side needs %d", c.Sent(), s.Sent(), judgeLeast)}
	}
	errors := fmt.Sprintf("%s of %d requests to the canary failed, %s of %d to the others",
		percent(c.ErrorRate()), c.Requests, percent(s.ErrorRate()), s.Requests)
	if c.Errors >= judgeErrors && c.ErrorRate()-s.ErrorRate() > judgeMoreErrors &&
		significance(fraction{c.Errors, c.Requests}, fraction{s.Errors, s.Requests}) > judgeZ {
		return Verdict{Known: true, Worse: true, Why: errors}
	}
	within, n := slowFrom(s.Percentile(judgeQuantile), judgeFactor, judgeMargin)
	slowC, timedC := slowOf(c, n)
	slowS, timedS := slowOf(s, n)
	if timedC < judgeLeast || timedS < judgeLeast {
		return Verdict{Why: fmt.Sprintf("%s; too few timed requests to compare latency: %d to the canary and %d to the other instances; each side needs %d", errors, timedC, timedS, judgeLeast)}
	}
	shareC := float64(slowC) / float64(timedC)
	shareS := float64(slowS) / float64(timedS)
	slow := fmt.Sprintf("%s of its requests take longer than %s, %s of the others'", percent(shareC), state.Brief(within), percent(shareS))
	if shareC-shareS > judgeMoreSlow && significance(fraction{slowC, timedC}, fraction{slowS, timedS}) > judgeZ {
		return Verdict{Known: true, Worse: true, Why: "the canary is slower: " + slow}
	}
	return Verdict{Known: true, Why: errors + "; " + slow}
}

// slowFrom returns the latency above which a request is slow, and the bucket with that upper
// bound. It exceeds the usual latency of the old instances by both a factor and a margin.
func slowFrom(usual time.Duration, factor float64, margin time.Duration) (within time.Duration, bucket int) {
	least := max(time.Duration(factor*float64(usual)), usual+margin)
	for accesslog.Bound(bucket) < least {
		bucket++
	}
	return accesslog.Bound(bucket), bucket
}

// slowOf returns the number of requests slower than a bucket, and the number
// for which that is known. A request that the client abandoned after that time
// counts as slow. One abandoned earlier is not counted.
func slowOf(c accesslog.Counts, bucket int) (slow, of uint64) {
	abandoned := accesslog.Counts{Buckets: c.Abandoned}.Slower(bucket)
	return c.Slower(bucket) + abandoned, c.Timed() + abandoned
}

func percent(share float64) string { return fmt.Sprintf("%.3g%%", 100*share) }
