package lead

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestDormantProjectsAreSkippedOnlyWhileNothingCanHaveChanged(t *testing.T) {
	first := plan.View{Now: time.Unix(1e9, 0), Cluster: state.Cluster{Index: 7}}
	for name, tc := range map[string]struct {
		result plan.Result
		index  uint64
		after  time.Duration
		skips  bool
	}{
		"the same state":         {index: 7, after: time.Second, skips: true},
		"another state":          {index: 8, after: time.Second},
		"a long time":            {index: 7, after: maxDormancy},
		"a scheduled round":      {result: plan.Result{Next: first.Now.Add(time.Second)}, index: 7, after: time.Second},
		"steps without a commit": {result: plan.Result{Steps: []plan.Step{{}}}, index: 7, after: time.Second},
	} {
		next := plan.View{Now: first.Now.Add(tc.after), Cluster: state.Cluster{Index: tc.index}}
		if got := settledBy(first, tc.result).covers(next); got != tc.skips {
			t.Errorf("%s: skipping is %t", name, got)
		}
	}
}
