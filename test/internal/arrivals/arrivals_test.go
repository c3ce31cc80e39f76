package arrivals

import (
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestArrivalsFollowTheSchedule(t *testing.T) {
	schedule := Schedule{{30, time.Minute}, {0, time.Minute}, {500, time.Minute}}
	var counts [3]float64
	for at := range schedule.times(rand.New(rand.NewPCG(1, 0))) {
		counts[at/time.Minute]++
	}
	for n, step := range schedule {
		if want := step.Rate * 60; math.Abs(counts[n]-want) > 4*math.Sqrt(want) {
			t.Errorf("step %d has %v requests, want about %v", n, counts[n], want)
		}
	}
}

func TestEachOutcomeIsRecorded(t *testing.T) {
	for want, handler := range map[string]http.HandlerFunc{
		"":        func(http.ResponseWriter, *http.Request) {},
		"404":     http.NotFound,
		"broken":  func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
		"timeout": func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() },
	} {
		server := httptest.NewServer(handler)
		load := Load{
			Addresses: []string{server.Listener.Addr().String()}, Schedule: Schedule{{1000, 10 * time.Millisecond}},
			Timeout: time.Minute, Next: func(*rand.Rand) Request { return Request{Path: "/"} },
		}
		if want == "timeout" {
			load.Timeout = 20 * time.Millisecond
		}
		results := load.Run(t.Context())
		server.Close()
		if len(results) == 0 {
			t.Fatal("no request was sent")
		}
		for _, r := range results {
			if got := r.Harm(time.Hour); got != want {
				t.Errorf("%+v: got %q, want %q", r, got, want)
			}
		}
	}
}
