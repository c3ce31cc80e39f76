package demo

import (
	"context"
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
)

func TestSizeFor(t *testing.T) {
	for capacity, want := range map[float64]Size{
		0:    {CPUs: 0.05, Low: 2, High: 18},
		40:   {CPUs: 0.05, Low: 2, High: 18},
		110:  {CPUs: 0.1, Low: 4, High: 36},
		170:  {CPUs: 0.15, Low: 6, High: 54},
		271:  {CPUs: 0.25, Low: 10, High: 90},
		5000: {CPUs: 0.25, Low: 10, High: 90},
	} {
		if got := SizeFor(capacity); got != want {
			t.Errorf("SizeFor(%v) = %+v, want %+v", capacity, got, want)
		}
	}
}

func TestEverySizeFitsTheHostAndCrossesBothThresholds(t *testing.T) {
	for capacity := 55.0; capacity < 400; capacity++ {
		s := SizeFor(capacity)
		// A request takes 5ms of CPU, and the demo starts with two instances.
		low, high := s.Low*0.005/(2*s.CPUs), s.High*0.005/(2*s.CPUs)
		if s.High > math.Ceil(capacity/3) || low > 0.15 || high < 0.85 || high > 0.95 {
			t.Errorf("SizeFor(%v) = %+v, with a utilization from %.2f to %.2f", capacity, s, low, high)
		}
	}
}

func TestCapacityCountsOnlySuccessfulResponses(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	if got, err := Capacity(t.Context(), server.URL, "", 50*time.Millisecond); got != 0 || err != nil {
		t.Errorf("got %v, %v", got, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Capacity(ctx, server.URL, "", time.Hour); !errors.Is(err, context.Canceled) {
		t.Errorf("after an interrupt: %v", err)
	}
}
