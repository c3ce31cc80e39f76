package autoscale

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
)

// Four workers wait 180 ms for a database, so 84 requests per second fill 3.8 instances, whose CPU is nearly idle.
func TestWaitingRequestsAddInstancesBelowTheThresholds(t *testing.T) {
	for _, holds := range []bool{false, true} {
		s := site{workers: 4, takes: always(0.18), spread: 0.1, cost: 0.002, start: 2, count: 2, accepts: holds, holds: holds}
		s.policy = Policy{Min: 2, Max: 12, Bands: Bands{CPU: {Above: 0.7, Below: 0.3}, Memory: {Above: 0.8, Below: 0.5}}}
		s.rate = during(120, 1200, 84, 14)
		r := s.run(2000)
		if late := r.lateFrom(150); late > 0.01 || slices.Min(r.counts[150:1200]) < 4 || r.last.To != 2 {
			t.Fatalf("%.1f%% late, at least %d under load, and finally %d", 100*late, slices.Min(r.counts[150:1200]), r.last.To)
		}
		if got := r.changes[0].Sentence("it"); !strings.Contains(got, "requests are waiting") {
			t.Errorf("the first change is explained as %q", got)
		}
	}
}

func TestSteadyLoadDoesNotWaitUnderThresholds(t *testing.T) {
	const settled, ends = 180, 780
	eachSite(t, 0.03, func(seed uint64) (*siteRun, string) {
		s, filled := steadySite(seed)
		s.policy.Bands = Bands{CPU: {Above: 0.7, Below: 0.3}, Memory: {Above: 0.8, Below: 0.5}}
		r := s.run(ends)
		if late, last := r.lateFrom(settled), r.counts[ends-1]; late > 0.01 || float64(last) > math.Ceil(filled/0.3)+2 {
			return r, fmt.Sprintf("the load fills %.1f; finally %d, and %.1f%% late", filled, last, 100*late)
		}
		return r, ""
	})
}
