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

// TestRareWorkloads plays seeds that fail without a rule that the seeds of TestRules can do without. A change
// of the random draws in workloads.lua gives the seeds other meanings, so find new ones by removing these rules in turn.
func TestRareWorkloads(t *testing.T) {
	testenv.CI(t)
	luajit := testenv.Tool(t, "luajit")
	for _, tc := range []struct {
		seed   int
		kind   string
		rule   string
		isGood func(run) bool
	}{
		{34, "long", "a request is compared with its route on a sibling", run.keepsInstances},
		{1, "small_batch", "callers that bypass nginx make no request wait", holdsAtMost(0)},
		{2, "internal_calls", "requests that cannot wait take no slots", holdsAtMost(3)},
		{1, "failing_pages", "the limit of a crowd ends without other requests that measure it", holdsAtMost(5)},
		{9, "one_key", "an instance that gets all requests may use the whole limit", holdsAtMost(4)},
		{5, "full_with_polls", "long polls neither take slots nor raise the limit", completes(0.8)},
		{5, "full_with_hangs", "requests that hang free their slots", completes(0.6)},
		{1, "full_then_slow", "a limit that costs throughput ends", run.isNoWorse},
		{2, "full_then_polls", "a limit that holds nothing ends", run.isNoWorse},
		{700027, "", "a delay says nothing once the other requests pause", holdsAtMost(3)},
		{700310, "", "a delay that stays without heavy requests remains excused", run.isNoWorse},
		{800636, "", "a delay that is certain to have another cause holds no request", run.isNoWorse},
		{800199, "", "a delay without heavy requests is excused within seconds", holdsAtMost(12)},
		{2, "long_lock", "a surge without responses starts no trial", holdsAtMost(0)},
	} {
		runs, err := play(t.Context(), luajit, tc.seed, 1, 1, tc.kind)
		if err != nil {
			t.Fatal(err)
		}
		if r := runs[0]; !r.isNoWorse() || !r.keepsInstances() || !tc.isGood(r) {
			t.Errorf("%s: %+v", tc.rule, r)
		}
	}
}
