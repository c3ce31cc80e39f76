package accesslog_test

import (
	"math"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// partWidth is the relative width of a part of a bucket.
const partWidth = .0443

func near(got, want time.Duration, tolerance float64) bool {
	return math.Abs(float64(got-want)) <= tolerance*float64(want)
}

// Percentiles and the total duration stay within one part of the exact values, for any
// distribution and however the attempts are spread over the counts that are merged.
func TestPercentilesAreAccurate(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var all []time.Duration
		var sum time.Duration
		var total accesslog.Counts
		for range rapid.IntRange(1, 20).Draw(t, "reports") {
			took := time.Duration(rapid.IntRange(2, 500_000).Draw(t, "ms")) * time.Millisecond
			var c accesslog.Counts
			for range rapid.IntRange(1, 50).Draw(t, "requests") {
				c.Add(accesslog.Attempt{Status: 200, Took: took})
				all, sum = append(all, took), sum+took
			}
			total.Merge(c)
		}
		slices.Sort(all)
		for _, share := range []float64{.5, .95, .99, 1} {
			want := all[int(math.Ceil(share*float64(len(all))))-1]
			if got := total.Percentile(share); !near(got, want, partWidth) {
				t.Fatalf("percentile %v is %s, want %s", share, got, want)
			}
		}
		if got := time.Duration(total.Seconds() * float64(time.Second)); !near(got, sum, partWidth/2) {
			t.Fatalf("the total duration is %s, want %s", got, sum)
		}
	})
}

// Earlier versions report and store only the buckets.
func TestPercentilesOfAttemptsWithoutParts(t *testing.T) {
	var current accesslog.Counts
	for range 100 {
		current.Add(accesslog.Attempt{Status: 200, Took: 400 * time.Millisecond})
	}
	earlier := accesslog.Counts{Buckets: current.Buckets}
	mixed := current
	mixed.Merge(earlier)
	for name, tc := range map[string]struct {
		counts accesslog.Counts
		share  float64
		want   time.Duration
	}{
		// The bucket is from 362 to 512 ms, and the part from 395 to 412 ms.
		"current":           {current, .5, 404 * time.Millisecond},
		"earlier":           {earlier, .5, 437 * time.Millisecond},
		"mixed, the median": {mixed, .5, 407 * time.Millisecond},
		"mixed, the tail":   {mixed, .95, 497 * time.Millisecond},
	} {
		if got := tc.counts.Percentile(tc.share); !near(got, tc.want, .003) {
			t.Errorf("%s: got %s, want %s", name, got, tc.want)
		}
	}
}

// Parts come from other hosts and from files, so they may contradict the buckets.
func TestPercentilesStayInTheirBucket(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := accesslog.Counts{Buckets: []uint64{18: 10}, Fine: rapid.SliceOf(rapid.Uint64()).Draw(t, "parts")}
		c.Fine.Add(18, rapid.IntRange(-1, accesslog.Parts).Draw(t, "part"), rapid.Uint64().Draw(t, "count"))
		if got := c.Percentile(rapid.Float64Range(.01, 1).Draw(t, "share")); got < accesslog.Bound(17) || got > accesslog.Bound(18) {
			t.Fatalf("got %s", got)
		}
	})
}
