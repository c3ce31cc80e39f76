package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// counted returns request counts with the given numbers of errors and slow
// requests.
func counted(requests, errors, slow int) accesslog.Counts {
	var c accesslog.Counts
	for n := range requests {
		a := accesslog.Attempt{Status: 200, Took: 20 * time.Millisecond}
		if n < errors {
			a.Status = 503
		}
		if n >= requests-slow {
			a.Took = time.Second
		}
		c.Add(a)
	}
	return c
}

func TestCanaryVerdict(t *testing.T) {
	for _, tc := range []struct {
		name         string
		stable       accesslog.Counts
		canary       accesslog.Counts
		known, worse bool
		why          string
	}{
		{"nothing yet", counted(0, 0, 0), counted(0, 0, 0), false, false,
			"too few requests to compare: 0 to the canary and 0 to the other instances; each side needs 50"},
		{"too few, all wrong", counted(400, 0, 0), counted(49, 49, 0), false, false,
			"too few requests to compare: 49 to the canary and 400 to the other instances; each side needs 50"},
		{"errors while it is cold", accesslog.Counts{Requests: 450}, accesslog.Counts{Requests: 50, Errors: 5}, true, true,
			"10% of 50 requests to the canary failed, 0% of 450 to the others"},
		{"no errors while it is cold", accesslog.Counts{Requests: 450}, accesslog.Counts{Requests: 50}, false, false,
			"0% of 50 requests to the canary failed, 0% of 450 to the others; too few timed requests to compare latency: 0 to the canary and 0 to the other instances; each side needs 50"},
		{"as good", counted(900, 2, 20), counted(100, 0, 2), true, false,
			"0% of 100 requests to the canary failed, 0.222% of 900 to the others; 2% of its requests take longer than 32ms, 2.22% of the others'"},
		{"two errors may be chance", counted(450, 0, 0), counted(50, 2, 0), true, false,
			"4% of 50 requests to the canary failed, 0% of 450 to the others; 0% of its requests take longer than 32ms, 0% of the others'"},
		{"more errors", counted(450, 0, 0), counted(50, 5, 0), true, true,
			"10% of 50 requests to the canary failed, 0% of 450 to the others"},
		{"errors that all have", counted(450, 90, 0), counted(50, 10, 0), true, false,
			"20% of 50 requests to the canary failed, 20% of 450 to the others; 0% of its requests take longer than 32ms, 0% of the others'"},
		{"many requests show a small difference, which is too small to matter", counted(90_000, 90, 0), counted(10_000, 60, 0), true, false,
			"0.6% of 10000 requests to the canary failed, 0.1% of 90000 to the others; 0% of its requests take longer than 32ms, 0% of the others'"},
		{"slower", counted(900, 0, 9), counted(100, 0, 40), true, true,
			"the canary is slower: 40% of its requests take longer than 32ms, 1% of the others'"},
		{"a little slower", counted(900, 0, 9), counted(100, 0, 8), true, false,
			"0% of 100 requests to the canary failed, 0% of 900 to the others; 8% of its requests take longer than 32ms, 1% of the others'"},
		{"better", counted(900, 90, 300), counted(100, 0, 0), true, false,
			"0% of 100 requests to the canary failed, 10% of 900 to the others; 0% of its requests take longer than 1.4s, 0% of the others'"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := plan.Judge(plan.Trial{Stable: tc.stable, Canary: tc.canary})
			if got != (plan.Verdict{Known: tc.known, Worse: tc.worse, Why: tc.why}) {
				t.Errorf("got %+v", got)
			}
		})
	}
}

func TestCanaryVerdictToleratesSmallSlowdown(t *testing.T) {
	taking := func(ms time.Duration) (c accesslog.Counts) {
		for range 1000 {
			c.Add(accesslog.Attempt{Status: 200, Took: ms * time.Millisecond})
		}
		return c
	}
	for _, tc := range []struct {
		stable, canary time.Duration // ms
		worse          bool
	}{
		{1, 4, false}, {8, 9, false}, {127, 130, false},
		{1, 10, true}, {8, 20, true}, {127, 190, true},
	} {
		if got := plan.Judge(plan.Trial{Stable: taking(tc.stable), Canary: taking(tc.canary)}); !got.Known || got.Worse != tc.worse {
			t.Errorf("%d ms beside %d ms: %+v", tc.canary, tc.stable, got)
		}
	}
}

func TestCanaryVerdictCountsAbandonedRequests(t *testing.T) {
	mixed := func(answered, abandoned int, after time.Duration) accesslog.Counts {
		c := counted(answered, 0, 0)
		for range abandoned {
			c.Add(accesslog.Attempt{Took: after})
		}
		return c
	}
	for _, tc := range []struct {
		name           string
		stable, canary accesslog.Counts
		known, worse   bool
	}{
		{"the canary answers nothing", counted(900, 0, 0), mixed(0, 100, time.Second), true, true},
		{"a third of its requests hang", counted(900, 0, 0), mixed(66, 34, time.Second), true, true},
		{"long polls at both", mixed(600, 300, time.Minute), mixed(66, 34, time.Minute), true, false},
		{"some clients leave at once", counted(900, 0, 0), mixed(66, 34, time.Millisecond), true, false},
		{"all clients leave at once", counted(900, 0, 0), mixed(0, 100, time.Millisecond), false, false},
		{"the canary fixes the hang", mixed(0, 900, time.Second), counted(100, 0, 0), true, false},
	} {
		if got := plan.Judge(plan.Trial{Stable: tc.stable, Canary: tc.canary}); got.Known != tc.known || got.Worse != tc.worse {
			t.Errorf("%s: %+v", tc.name, got)
		}
	}
}

// At the stable error rate of 0.5%, one good canary in 500 has three errors in 50 requests.
func TestCanaryVerdictDoesNotOverstateFewErrors(t *testing.T) {
	if v := plan.Judge(plan.Trial{Stable: counted(5000, 25, 0), Canary: counted(50, 3, 0)}); v.Worse {
		t.Errorf("got %+v", v)
	}
}
