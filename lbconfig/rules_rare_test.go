package lbconfig_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func holdsAtMost(seconds float64) func(run) bool {
	return func(r run) bool { return r.LongestWait <= seconds }
}

func completes(fraction float64) func(run) bool {
	return func(r run) bool { return r.goodput(r.Completed) >= fraction }
}

func avoidsNone(r run) bool { return len(r.Avoided) == 0 }

// TestRareWorkloads plays seeds that fail without a rule that the seeds of TestRules can do without. A change
// of the kinds in workloads.lua gives the seeds other meanings, so find new ones by removing these rules in turn.
func TestRareWorkloads(t *testing.T) {
	testenv.CI(t)
	luajit := testenv.Tool(t, "luajit")
	for _, tc := range []struct {
		seed      int
		mixedKind string
		rule      string
		isGood    func(run) bool
	}{
		{1046, "", "a request is compared with its route on a sibling", run.keepsInstances},
		{486, "", "a route that is late everywhere counts against no instance", avoidsNone},
		{600547, "", "requests that still hang do not ration an instance that has recovered", run.isNoWorse},
		{1378, "", "workers that are idle by chance end no limit", completes(0.8)},
		{1410, "", "slow routes are no witnesses of a crowd", run.isNoWorse},
		{1520, "", "a new route learns its latency while some requests are late", run.isNoWorse},
		{1871, "", "the limit of a crowd ends with its burst", run.isNoWorse},
		{588, "", "the limit of a crowd ends if it holds nothing", holdsAtMost(1)},
		{926, "", "a useless limit of a crowd is not repeated", holdsAtMost(2)},
		{300206, "", "a crowd is not the cause if the others were quick beside a larger one", run.isNoWorse},
		{1955, "", "declared workers that were not the limit are distrusted", run.isNoWorse},
		{921, "", "workers that do far more than declared are no limit", holdsAtMost(0)},
		{393, "", "declared workers need more work than they can do", holdsAtMost(0)},
		{295, "", "a full CPU needs more requests than usual", holdsAtMost(0)},
		{258, "", "no limit starts while the other requests are in time", run.isNoWorse},
		{2236, "", "a limit on trial has no leeway", run.isNoWorse},
		{427, "", "a trial assumes the worst of a request that it does not wait for", run.isNoWorse},
		{2429, "", "a trial fails if the throughput falls with the backlog", run.isNoWorse},
		{201556, "", "a trial passes if its requests are much quicker than the backlog", completes(0.9)},
		{201424, "", "clients that leave do not flood the instances", completes(0.9)},
		{2452, "", "a route that has grown learns its latency quickly", run.isNoWorse},
		{2924, "", "the end of a limit resets the count of clients that left", run.isNoWorse},
		{500278, "", "clients that leave start no second limit after a useless one", run.isNoWorse},
		{502720, "", "one patient client that leaves does not make the others wait", run.isNoWorse},
		{1, "full_with_polls", "a long poll frees its slot, and idle capacity raises the limit", completes(0.8)},
		{5, "full_with_hangs", "requests that hang free their slots", completes(0.8)},
		{6, "full_then_slow", "a limit that costs throughput ends", run.isNoWorse},
		{2, "full_then_polls", "a limit that holds nothing ends", run.isNoWorse},
		{2, "long_lock", "a limit ends if no request does", holdsAtMost(4)},
	} {
		runs, err := play(t.Context(), luajit, tc.seed, 1, 1, tc.mixedKind)
		if err != nil {
			t.Fatal(err)
		}
		if r := runs[0]; !r.isNoWorse() || !r.keepsInstances() || !tc.isGood(r) {
			t.Errorf("%s: %+v", tc.rule, r)
		}
	}
}
