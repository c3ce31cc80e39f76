package series_test

import (
	"maps"
	"math"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/observe/series"
)

func policy() autoscale.Policy {
	return autoscale.Policy{Min: 2, Max: 8, Bands: autoscale.Bands{autoscale.CPU: {Above: .7, Below: .3}, autoscale.LatencyP95: autoscale.UpTo(.3)}}
}

func TestEditReturnsOnlyWhatChanges(t *testing.T) {
	p, text, err := series.EditPolicy(policy(), map[string]float64{"min": 2, "max": 10, "cpu.scale_out_above": .57, "latency.p95": .25})
	want := map[string]string{"max": "10", "cpu.scale_out_above": "57%", "cpu.scale_in_below": "30%", "latency.p95": "250ms"}
	if err != nil || !maps.Equal(text, want) {
		t.Errorf("got %v, %v; want %v", text, err, want)
	}
	if p.Max != 10 || p.Bands[autoscale.CPU] != (autoscale.Band{Above: .57, Below: .3}) || p.Bands[autoscale.LatencyP95] != autoscale.UpTo(.25) {
		t.Errorf("got %+v", p)
	}
}

func TestEditRejectsInvalidValues(t *testing.T) {
	for want, values := range map[string]map[string]float64{
		"unknown key":              {"": 1},
		"must be a number above 0": {"max": math.NaN()},
		"must be an integer":       {"min": 1.5},
		"must be at least min":     {"max": 1},
		"must be less than":        {"cpu.scale_in_below": .9},
		"does not scale on memory": {"memory.scale_out_above": .9},
	} {
		if _, _, err := series.EditPolicy(policy(), values); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %q", values, err, want)
		}
	}
}

func TestDefaultValuesReplaceAutomaticSizing(t *testing.T) {
	values := map[string]float64{"cpu.scale_out_above": .8, "cpu.scale_in_below": .5}
	p, text, err := series.EditPolicy(autoscale.Policy{Min: 1, Max: 4}, values)
	if err != nil || p.Automatic() || len(text) != 2 {
		t.Errorf("got %+v, %v, %v", p, text, err)
	}
}

func TestEditServiceTurnsSleepOnAndOff(t *testing.T) {
	for _, tc := range []struct {
		sleeps bool
		least  float64
		want   string
	}{{false, 0, "0"}, {false, 1, ""}, {true, 0, ""}, {true, 1, "1"}} {
		p, text, err := series.EditService(autoscale.Policy{Min: 1, Max: 4}, tc.sleeps, map[string]float64{"min": tc.least})
		if err != nil || p.Min != 1 || text["min"] != tc.want {
			t.Errorf("%+v: got min %d, keys %v, error %v", tc, p.Min, text, err)
		}
	}
}
