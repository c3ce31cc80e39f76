package traffic_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

func TestFailureRateCountsTimeoutsIfMostRequestsFail(t *testing.T) {
	for name, tc := range map[string]struct {
		ok, errors, abandoned int
		waited                time.Duration
		want                  float64
	}{
		"hung":                {abandoned: 100, waited: 5 * time.Second, want: 10},
		"hung for an hour":    {abandoned: 100, waited: time.Hour, want: 10},
		"errors and timeouts": {ok: 40, errors: 30, abandoned: 30, waited: 5 * time.Second, want: 6},
		"long polling":        {ok: 60, errors: 10, abandoned: 30, waited: time.Minute, want: 1},
		"search as you type":  {ok: 10, abandoned: 90, waited: 200 * time.Millisecond},
		"one closed tab":      {abandoned: 2, waited: time.Minute},
		"idle":                {},
	} {
		var counts accesslog.Counts
		for status, n := range map[int]int{200: tc.ok, 500: tc.errors, 0: tc.abandoned} {
			for range n {
				counts.Add(accesslog.Attempt{Status: status, Took: tc.waited})
			}
		}
		const seconds = 10
		if got := traffic.FailureRate(float64(counts.Sent())/seconds, float64(tc.errors)/seconds, counts); got != tc.want {
			t.Errorf("%s: %v failures per second, want %v", name, got, tc.want)
		}
	}
}
