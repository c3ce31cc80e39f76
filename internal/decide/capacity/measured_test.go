package capacity

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

// The instances are nearly idle, so the simulation finds no late work.
func TestMeasuredLatencyOverridesTheSimulation(t *testing.T) {
	policy := autoscale.Policy{Min: 4, Max: 8}
	calm := Load{Step: 10 * time.Second, Moments: slices.Repeat([]Moment{{CPU: .4, Requests: 20, Instances: 4}}, 20)}
	median := slices.Repeat([]float64{.02}, 20)
	calm.Percentiles = []Percentile{{Rank: .5, Seconds: median}, {Rank: .99, Seconds: slices.Repeat([]float64{math.NaN()}, 20)}}
	starved, workers := calm, calm
	starved.Percentiles = []Percentile{{Rank: .5, Seconds: append(slices.Repeat([]float64{12}, 12), median[12:]...)}}
	workers.FullAt = .12
	for _, tc := range []struct {
		load  Load
		doubt string
	}{{calm, ""}, {starved, "at least 30.0% of the recorded requests were late"}, {workers, "uses 0.12 cores"}} {
		c, err := Compare(t.Context(), policy, policy, tc.load, tc.load)
		if err != nil {
			t.Fatal(err)
		}
		advice, err := Recommend(t.Context(), policy, Limits{CPU: 1}, tc.load)
		if err != nil {
			t.Fatal(err)
		}
		changes := slices.ContainsFunc(advice, func(a Advice) bool { return !a.Keep })
		if tc.doubt == "" {
			if !strings.HasPrefix(c.Confidence(), "good") || !changes {
				t.Errorf("%s; %+v", c.Confidence(), advice)
			}
			continue
		}
		if !strings.HasPrefix(c.Confidence(), "poor") || !strings.Contains(c.Confidence(), tc.doubt) || changes || !strings.Contains(advice[0].Reason, tc.doubt) {
			t.Errorf("expected %q: %s; %+v", tc.doubt, c.Confidence(), advice)
		}
	}
}
