package history_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/observe/history"
)

func TestTimeToServe(t *testing.T) {
	began := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	for _, tc := range []struct {
		name string
		// placed and ready are in seconds since observation began. use has one
		// sample per second from then on.
		placed, ready int
		use           []float64
		want          time.Duration
	}{
		{"serves at once", 10, 11, []float64{.5, .5, .5, .5, .5, .5}, time.Second},
		{"slow until ready", 10, 40, []float64{.5, .5, .5, .5, .5, .5}, 30 * time.Second},
		{"burns CPU after it is ready", 10, 11, []float64{1, 1, 1, 1, .5, .5, .5, .5, .5, .5}, 5 * time.Second},
		{"a pause is not the end", 10, 11, []float64{1, .5, .5, .5, 1, .5, .5, .5, .5, .5, .5}, 6 * time.Second},
		{"still warming up", 10, 11, []float64{1, 1, 1, 1, 1, 1, 1}, 0},
		{"too short to say", 10, 11, []float64{.5, .5, .5}, 0},
		{"placed before the watch began", -5, 1, []float64{.5, .5, .5, .5, .5, .5}, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			at := func(s int) time.Time { return began.Add(time.Duration(s) * time.Second) }
			s := history.NewStarts(began)
			for n, use := range tc.use {
				s.Observe("web", at(tc.placed), at(tc.ready), autoscale.Sample{Instance: "web-1.1", At: at(tc.ready + n), Use: autoscale.Use{autoscale.CPU: use}})
			}
			if got := s.TimeToServe("web"); got != tc.want {
				t.Errorf("got %s, want %s", got, tc.want)
			}
		})
	}
}

func TestTimeToServeIsTheMedianOfTheLatestStarts(t *testing.T) {
	began := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	s := history.NewStarts(began)
	start := func(n int, took time.Duration) {
		placed := began.Add(time.Duration(n) * time.Hour)
		for since := range 6 {
			s.Observe("web", placed, placed.Add(took), autoscale.Sample{Instance: fmt.Sprint("web-", n), At: placed.Add(took + time.Duration(since)*time.Second)})
		}
	}
	// One slow start for an image pull is an outlier, but a slower new release
	// is not.
	for n, took := range []time.Duration{1, 90, 1} {
		start(n, took*time.Second)
	}
	if got := s.TimeToServe("web"); got != time.Second {
		t.Errorf("got %s, want 1s", got)
	}
	for n := range 9 {
		start(10+n, 20*time.Second)
	}
	if got := s.TimeToServe("web"); got != 20*time.Second {
		t.Errorf("got %s, want 20s", got)
	}
	s.Keep(func(string) bool { return false })
	if got := s.TimeToServe("web"); got != 20*time.Second {
		t.Errorf("without its instances: got %s, want 20s", got)
	}
	if got := s.TimeToServe("worker"); got != 0 {
		t.Errorf("of another service: %s", got)
	}
}

func TestOverloadIsNotWarmingUp(t *testing.T) {
	began := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	at := func(s int) time.Time { return began.Add(time.Duration(s) * time.Second) }
	for _, tc := range []struct {
		name string
		// The new instance is ready after 1s and busy until 20s. The warm
		// instance is busy until second warm. An earlier start took known
		// seconds.
		warm, known, want int
	}{
		{"both calm down together", 20, 0, 1},
		{"what is known stays", 20, 8, 8},
		{"the new one alone stays busy", 5, 8, 20},
	} {
		s := history.NewStarts(began)
		observe := func(id string, placed, now int, busy bool) {
			sample := autoscale.Sample{Instance: id, At: at(now)}
			if busy {
				sample.Use[autoscale.CPU] = 1
			}
			s.Observe("web", at(placed), at(placed+1), sample)
		}
		for n := 1; n < 30 && tc.known > 0; n++ {
			observe("earlier", 0, n, n < tc.known)
		}
		for n := 1; n < 30; n++ {
			observe("warm", -100, 100+n, n < tc.warm)
			observe("new", 100, 100+n, n < 20)
		}
		if got := s.TimeToServe("web"); got != time.Duration(tc.want)*time.Second {
			t.Errorf("%s: got %s, want %d s", tc.name, got, tc.want)
		}
	}
}
