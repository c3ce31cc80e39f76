package telemetry

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

func TestHowOftenRequestsInFlightAreCounted(t *testing.T) {
	none := map[string]accesslog.Counts{}
	for name, tc := range map[string]struct {
		traffic map[string]accesslog.Counts
		bands   autoscale.Bands
		want    int
	}{
		"no requests":      {traffic: none, want: 10},
		"requests":         {traffic: map[string]accesslog.Counts{"web-1.5": {Requests: 1}}, want: 20},
		"no access log":    {want: 20},
		"scaled by them":   {traffic: none, bands: autoscale.Bands{autoscale.InFlight: {Above: 20}}, want: 60},
		"scaled by a rate": {traffic: none, bands: autoscale.Bands{autoscale.Requests: {Above: 50}}, want: 60},
	} {
		counted, now, c := 0, time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), state.New()
		c.Spec.Services = map[string]state.Service{"web": {Name: "web", Autoscale: &autoscale.Policy{Bands: tc.bands}}}
		o := NewObserver(Options{InFlight: func(bool) (map[string]int, error) { counted++; return nil, nil }})
		for range 60 {
			now = now.Add(time.Second)
			o.inFlight(t.Context(), now, c, exchange.Report{Traffic: tc.traffic})
		}
		if counted != tc.want {
			t.Errorf("%s: %d times in a minute, want %d", name, counted, tc.want)
		}
	}
}
